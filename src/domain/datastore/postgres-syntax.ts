/** Parses PostgreSQL's connection strings. Pure. */

// Translates libpq's two forms of connection string into the URL that the `pg` package reads. Errors never quote the text, which has a password. Pure.

const URI = /^(?:postgres|postgresql):\/\/(?:([^:/]*)(?::([^/]*))?@)?([^/?]*)(?:\/([^?]*))?(?:\?(.*))?$/s
const PAIR = /\s*(\w+)\s*=\s*(?:'((?:\\.|[^\\'])*)'|(?!')((?:\\.|[^\\\s])*))/gsy

function decoded(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    // `pg` accepts a percent sign that starts no escape.
    return text
  }
}

function fromUri([, user = '', password = '', address = '', dbname = '', query]: readonly (string | undefined)[]): URLSearchParams {
  const [, host = '', port = ''] = /^\[?(.*?)\]?(?::(\d*))?$/.exec(address) ?? []
  const parameters = new URLSearchParams(query)
  for (const [name, value] of Object.entries({ user, password, host, port, dbname }))
    if (value !== '' && !parameters.has(name)) parameters.set(name, decoded(value))
  return parameters
}

function fromPairs(text: string): URLSearchParams {
  if (text === '' || text.replaceAll(PAIR, '') !== '')
    throw new Error('the connection string is neither postgres://USER:PASSWORD@HOST:PORT/DATABASE nor a list of keyword=value')
  const parameters = new URLSearchParams()
  for (const [, name = '', quoted, plain = ''] of text.matchAll(PAIR)) parameters.set(name, (quoted ?? plain).replaceAll(/\\(.)/gs, '$1'))
  return parameters
}

/** @returns the URL, and one without TLS if `sslmode` permits that for a server without it */
export function connectionUrls(text: string): { readonly url: string; readonly withoutTls?: string } {
  const uri = URI.exec(text)
  // Forms that only `pg` knows.
  if (!uri && /^(?:\/|\w+:)/.test(text)) return { url: text }
  const parameters = uri ? fromUri(uri) : fromPairs(text)
  const host = parameters.get('hostaddr') ?? parameters.get('host') ?? 'localhost'
  if (host.includes(',')) throw new Error('the connection string names several hosts: name only the instance on this node')
  const indirect = ['service', 'passfile'].find((name) => parameters.has(name))
  if (indirect !== undefined && !parameters.has('password'))
    throw new Error(`the connection string uses ${indirect}, which the agent does not read: put host, user and password into it`)
  parameters.set('host', host)
  const sslmode = parameters.get('sslmode') ?? ''
  const urlWith = (more: Readonly<Record<string, string>>): string =>
    `postgres:///${encodeURI(parameters.get('dbname') ?? '')}?${new URLSearchParams({ ...Object.fromEntries(parameters), ...more }).toString()}`
  if (sslmode === 'prefer' || sslmode === 'allow')
    return { url: urlWith({ sslmode: 'no-verify' }), withoutTls: urlWith({ sslmode: 'disable' }) }
  return {
    url: urlWith(sslmode === 'require' || (sslmode === 'verify-ca' && parameters.has('sslrootcert')) ? { uselibpqcompat: 'true' } : {}),
  }
}
