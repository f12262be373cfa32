#!/bin/sh
# npm runs this after it has installed a clone's dependencies. With --global and a git URL, it installs none of them first.
if ! command -v esbuild >/dev/null; then
  echo 'roomfence: npm installed no build tools, as happens with --global and a git URL. Run npm pack URL, and then npm install --global ./roomfence-*.tgz' >&2
  exit 1
fi
exec npm run --silent build -- package
