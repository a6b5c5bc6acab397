#!/bin/bash
# Usage: with-setup.sh [--for npm|plugin|release | --cross] COMMAND...
#        with-setup.sh [--for ...] --missing
#
# Installs missing Debian and npm packages, builds the native code, and execs COMMAND with the pinned Node in PATH.
# By default it prepares for the tests, which fetch QEMU, kernels and disks when they need them.
#
#   --cross        also installs the compiler for the other architecture
#   --for npm      installs only the npm packages, and takes your Node where the pinned one is missing, as on macOS
#   --for plugin   adds the tools for the plugin's archives, and compiles nothing
#   --for release  adds the tools for images and host packages, and compiles only the agent
#   --missing      prints the missing Debian packages, and changes nothing
#
# Requires npm. If a Debian package is missing, it also requires apt and root.
set -euo pipefail

cd "$(dirname "${BASH_SOURCE[0]}")/../.."

readonly NEEDED_DISK_MIB=6144
readonly CACHE=${XDG_CACHE_HOME:-$HOME/.cache}/runtime-enforcer
readonly NODE_MODULES_STAMP=node_modules/.package-lock.json

step() { printf '· %s\n' "$*" >&2; }

fail() { # fail WHAT REMEDY
  printf 'setup failed: %s\nto fix it: %s\n' "$1" "$2" >&2
  exit 1
}

# In the builder container, ARCHIVE_ARCHITECTURE names the architecture of images that are not pushed. If that is the
# container's own architecture, the build needs neither the cross compiler nor skopeo.
builds_only_native_archives() {
  case "${ARCHIVE_ARCHITECTURE:-} $(uname -m)" in
    'amd64 x86_64' | 'arm64 aarch64') return 0 ;;
    *) return 1 ;;
  esac
}

# Prints how many compilers may run at once: one for each processor, but only one for each GiB of available memory.
# The virtual machine of Docker or Podman can have many processors and little memory, and would kill a compiler.
count_jobs() {
  awk -v processors="$(nproc)" '$1 == "MemAvailable:" { gib = int($2 / 1048576) }
    END { print (gib < 1 ? 1 : gib < processors ? gib : processors) }' /proc/meminfo
}

# Prints one line `FILE PACKAGE` for each Debian package that is needed. A package counts as installed if its file
# exists.
needed_packages() {
  [ "$purpose" != npm ] || return 0
  cat << 'END'
/usr/bin/flock util-linux
/usr/bin/strip binutils
/usr/bin/zip zip
END
  [ "$purpose" != plugin ] || return 0
  cat << 'END'
/usr/bin/clang clang
/usr/bin/llvm-strip llvm
/usr/include/bpf/libbpf.h libbpf-dev
/usr/include/libelf.h libelf-dev
/usr/include/zlib.h zlib1g-dev
/usr/bin/g++ g++
/usr/bin/gcc gcc
/usr/bin/make make
/usr/share/keyrings/debian-archive-keyring.gpg debian-archive-keyring
/usr/bin/unzip unzip
END
  if [ "$cross" = yes ]; then
    if ! builds_only_native_archives; then
      case $(uname -m) in
        x86_64) echo /usr/bin/aarch64-linux-gnu-g++ g++-aarch64-linux-gnu ;;
        *) echo /usr/bin/x86_64-linux-gnu-g++ g++-x86-64-linux-gnu ;;
      esac
      echo /usr/bin/skopeo skopeo
    fi
    echo /usr/sbin/update-ca-certificates ca-certificates
  fi
  [ "$purpose" != release ] || return 0
  cat << 'END'
/usr/bin/clang-format clang-format
/usr/bin/git git
/usr/bin/busybox busybox-static
/usr/bin/mmdebstrap mmdebstrap
/usr/sbin/mke2fs e2fsprogs
/usr/sbin/mkfs.xfs xfsprogs
/usr/sbin/depmod kmod
/usr/bin/xz xz-utils
/usr/bin/zstd zstd
/usr/bin/setpriv util-linux
/usr/bin/ip iproute2
/usr/bin/python3 python3
/usr/bin/ruby ruby
/usr/bin/php php-cli
END
}

missing_packages() {
  local file package
  while read -r file package; do
    # On a system without a merged /usr, a file such as /usr/bin/ip is at /bin/ip, so look there too.
    [ -e "$file" ] || [ -e "${file#/usr}" ] || printf '%s ' "$package"
  done < <(needed_packages)
}

check_disk() {
  local free
  free=$(df -Pm "$CACHE" | awk 'NR == 2 { print $4 }')
  # Low disk space is no problem if the cache already has disk images for the tests' virtual machines.
  if [ "$free" -lt "$NEEDED_DISK_MIB" ] && ! compgen -G "$CACHE/disk-*" > /dev/null; then
    fail "$CACHE has $free MiB left, the kernels and guests need $NEEDED_DISK_MIB" \
      "free some space, or move the cache: export XDG_CACHE_HOME=/somewhere"
  fi
}

install_packages() {
  local missing
  missing=$(missing_packages)
  missing=${missing% }
  [ -n "$missing" ] || return 0
  command -v apt-get > /dev/null ||
    fail "apt-get is missing, and these packages are required: $missing" "install these packages by hand"
  [ "$(id -u)" = 0 ] || fail "only root can install packages" "sudo apt-get install -y $missing"
  step "installing Debian packages: $missing"
  # shellcheck disable=SC2086 # a list of words
  try_install $missing 2> /dev/null && return 0
  step "fetching Debian's package lists"
  apt-get -qq update || fail "Debian's package lists cannot be fetched" "apt-get update"
  # shellcheck disable=SC2086 # a list of words
  try_install $missing || fail "packages cannot be installed" "apt-get install -y $missing"
}

# Fetches apt's package lists if there are none, as in many container images. The tests find the Debian mirror there.
fetch_package_lists() {
  [ -z "${RUNTIME_ENFORCER_DEBIAN_MIRROR:-}" ] && [ "$(id -u)" = 0 ] && command -v apt-get > /dev/null || return 0
  [ -z "$(apt-get indextargets)" ] || return 0
  step "fetching Debian's package lists"
  apt-get -qq update || fail "Debian's package lists cannot be fetched" "apt-get update"
}

try_install() {
  DEBIAN_FRONTEND=noninteractive apt-get -qq install -y --no-remove --no-install-recommends "$@" > "$CACHE/apt.log" 2>&1 && return 0
  tail -n 5 "$CACHE/apt.log" >&2
  return 1
}

# Succeeds if the pinned Node is installed or not needed. Images and test VMs get the Node version that runs the build,
# so every purpose except `npm` needs the pinned one.
has_needed_node() { [ "$purpose" = npm ] || [ -x node_modules/node/bin/node ]; }

install_node_modules() {
  [ "$NODE_MODULES_STAMP" -nt package-lock.json ] && has_needed_node && return 0
  command -v npm > /dev/null || fail "npm is missing" "install Node 26.10 or later"
  step "installing npm packages"
  npm ci --include=optional --no-progress --loglevel=error > "$CACHE/npm.log" 2>&1 || {
    tail -n 20 "$CACHE/npm.log" >&2
    fail "npm packages cannot be installed" "npm ci"
  }
  has_needed_node ||
    fail "npm did not install the pinned Node" "npm ci --ignore-scripts=false --foreground-scripts"
  touch "$NODE_MODULES_STAMP"
}

build() { # build DIRECTORY WHAT [TARGET...]
  local directory=$1 what=$2
  shift 2
  [ -f "$directory/Makefile" ] || fail "$directory/Makefile is missing" "git restore $directory"
  make --question --no-print-directory -s -C "$directory" "$@" > /dev/null 2>&1 && return 0
  step "building $what"
  make --no-print-directory --jobs="$(count_jobs)" -s -C "$directory" "$@" || fail "$what cannot be built" "make -C $directory $*"
}

# Locks the checkout, so that two commands which start at the same time do not build the same files.
lock_checkout() {
  command -v flock > /dev/null || return 0
  exec 9< .
  flock --nonblock 9 && return 0
  step "waiting for another command that sets up this checkout"
  flock 9
}

unlock_checkout() { exec 9<&-; }

purpose=tests
cross=no
case "${1:-}" in
  --cross)
    cross=yes
    shift
    ;;
  --for)
    purpose=$2
    [ "$purpose" != release ] || cross=yes
    shift 2
    ;;
esac
[ $# -gt 0 ] || fail "no command given" "$0 COMMAND..."
if [ "$1" = --missing ]; then
  missing_packages
  exit
fi
lock_checkout
mkdir -p "$CACHE"
[ "$purpose" != tests ] || check_disk
case $purpose in tests | release) fetch_package_lists ;; esac
install_packages
install_node_modules
export PATH="$PWD/node_modules/.bin:$PATH"
case $purpose in
  npm)
    node=$(node tools/release/npm/npm-hooks.mjs find-node) || fail "Node is too old" "install Node 26.10 or later"
    PATH="${node%/*}:$PATH"
    ;;
  tests)
    build bpf "the kernel program" all variants
    build agent/native "the native addon" all tests
    build test/harness/guest-programs "the programs for guests"
    ;;
  release)
    build bpf "the kernel program" all
    build agent/native "the native addon" all
    ;;
esac
unlock_checkout
exec "$@"
