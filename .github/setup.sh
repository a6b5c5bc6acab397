#!/bin/bash
# Prepares the Debian container of a workflow's job, as root. `npm test` installs the rest itself.
set -euo pipefail

# With it, Kubernetes, runc and cosign come from conda-forge, and are not built from source.
readonly MICROMAMBA=https://conda.anaconda.org/conda-forge/linux-64/micromamba-2.9.0-0.tar.bz2
readonly MICROMAMBA_SHA256=8761c382127e6363bd9e0a2451aa3ef90d071a79133f736e2f759a3bf13040dd

packages=(bzip2 ca-certificates curl git)
# The arguments are the suites of the job.
[[ " $* " != *' applications '* ]] || packages+=(maven python3-pip)
[[ " $* " != *' add-ons '* && " $* " != *' newest '* ]] || packages+=(python3-pip)
# Java's package fails without this directory, which slim images lack.
mkdir -p /usr/share/man/man1
apt-get -qq update
DEBIAN_FRONTEND=noninteractive apt-get -qq install -y --no-install-recommends "${packages[@]}" > /dev/null

archive=$(mktemp)
curl --fail --silent --show-error --location --retry 3 --output "$archive" "$MICROMAMBA"
sha256sum --check --quiet <<< "$MICROMAMBA_SHA256  $archive"
tar -xjf "$archive" -C /usr/local bin/micromamba
rm "$archive"

# The checkout belongs to the runner's user.
git config --global --add safe.directory '*'
