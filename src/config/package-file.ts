/** Locates a file of the npm package. Both this module and the package's bundle (dist/package) are two folders below its root. */
export const packageFile = (path: string): URL => new URL(`../../${path}`, import.meta.url)
