name: nightly

on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  suite:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        # By name, a suite includes its slow tests.
        suites:
          - api kubectl plugin-output controller chart telemetry
          - features
          - compat archives git
          - packages registry images collector
          - engines
          - ui demo native nri
          - kernel
          - runtime cluster-agent host-package
          - truth
          - arm64
          - hardened
          - drafts applications
          - walk-through
          - alerts
          - add-ons
          - newest
          - installation
          - faults
          - kind
          - conformance
          - release
    container:
      image: node:26-bookworm
      # The tests create namespaces, mounts and BPF maps.
      options: --privileged
    steps:
      - uses: actions/checkout@v7
        with:
          # Tests build earlier releases from the history, and the version check reads the tags.
          fetch-depth: 0
          persist-credentials: false
      - run: .github/setup.sh ${{ matrix.suites }}
      - run: npm test -- ${{ matrix.suites }}
        env:
          RUNTIME_ENFORCER_UPGRADES: all
