#!/bin/bash
# Implements `npm run images`. It builds directly on this host if the host runs Debian and has, or can install, the
# tools. Otherwise it builds in a container.
set -euo pipefail

cd "$(dirname "${BASH_SOURCE[0]}")/../../.."

readonly SETUP=tools/host/with-setup.sh

# Prints why this host cannot build the images itself, or nothing if it can.
obstacle() {
  local missing
  if [ "$(uname -s)" != Linux ] || ! command -v apt-get > /dev/null; then
    echo 'it is not Debian'
  elif [ -z "${RUNTIME_ENFORCER_DEBIAN_MIRROR:-}" ] && ! grep -qx ID=debian /etc/os-release; then
    echo 'it is not Debian, and RUNTIME_ENFORCER_DEBIAN_MIRROR is not set'
  elif [ "$(id -u)" != 0 ]; then
    missing=$($SETUP --for release --missing)
    [ -z "$missing" ] || echo "only root can install ${missing% }"
  fi
}

if [ -z "${RUNTIME_ENFORCER_ENGINE:-}" ]; then
  reason=$(obstacle)
  [ -n "$reason" ] || exec $SETUP --for release node tools/release/images/main.ts "$@"
  failures=
  for engine in docker podman; do
    command -v $engine > /dev/null || continue
    if failure=$($engine info 2>&1 > /dev/null); then
      export RUNTIME_ENFORCER_ENGINE=$engine
      break
    fi
    failures+="$engine info: $failure"$'\n'
  done
  if [ -z "${RUNTIME_ENFORCER_ENGINE:-}" ]; then
    echo "images: neither Docker nor Podman answers, and this host cannot build without them: $reason" >&2
    printf %s "$failures" >&2
    echo 'to fix it: install or start Docker or Podman, and make sure that your user may use it' >&2
    exit 1
  fi
fi
exec $SETUP --for npm node tools/release/images/in-container.ts "$@"
