#!/bin/sh
# Installs, upgrades or removes the agent in @PREFIX@, with the scripts of the Debian package.
set -eu
umask 022
cd "$(dirname "$0")"

fail() {
  echo "$1" >&2
  exit 1
}

remove_files() {
  rm -rf @PREFIX@/lib/runtime-enforcer @PREFIX@/share/doc/runtime-enforcer-agent
  rm -f @PREFIX@/bin/runtime-enforcer-agent @PREFIX@/lib/systemd/system/runtime-enforcer-agent.service
}

[ "$(id -u)" = 0 ] || fail 'run this script as root'
[ ! -e /usr/lib/runtime-enforcer ] || fail 'the Debian package runtime-enforcer-agent is installed; purge it first'

case "${1:-}" in
  install)
    .@PREFIX@/lib/runtime-enforcer/node -e 'require(".@PREFIX@/lib/runtime-enforcer/enforcer_native.node")' ||
      fail 'the agent cannot run on this host; check the architecture, and install libatomic, libbpf 1 and libstdc++'
    remove_files
    cp -R .@PREFIX@/. @PREFIX@/
    mkdir -p /etc/runtime-enforcer/policies
    [ -e /etc/runtime-enforcer/agent.conf ] || cp etc/runtime-enforcer/agent.conf /etc/runtime-enforcer/
    scripts/postinst configure
    ;;
  remove | purge)
    [ ! -e @PREFIX@/bin/runtime-enforcer-agent ] || scripts/prerm remove
    remove_files
    scripts/postrm "$1"
    if [ "$1" = purge ]; then
      rm -f /etc/runtime-enforcer/agent.conf
      # Remove the directories only if they are empty, so that the user's policy files stay.
      rmdir /etc/runtime-enforcer/policies /etc/runtime-enforcer 2> /dev/null || true
    fi
    ;;
  *) fail "usage: $0 install|remove|purge" ;;
esac
