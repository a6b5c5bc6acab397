name: checks

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
        with:
          # Tests build earlier releases from the history, and the version check reads the tags.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: npm ci
      - run: npm run check

  # The README's installation on an arm64 host. Ubuntu is not Debian, so the images are built in a container, as on a Mac.
  arm64:
    needs: check
    runs-on: ubuntu-24.04-arm
    timeout-minutes: 40
    services:
      registry:
        image: registry:2
        ports:
          - 5000:5000
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: npm install -g --install-links .
      - run: kubectl-runtime_enforcer version --client
      - run: npm run images -- --push localhost:5000/runtime-enforcer --plain-http
      - name: Start the images, and load the addon
        run: |
          version=$(node -p "require('./package.json').version")
          images=localhost:5000/runtime-enforcer
          for program in agent controller; do
            test "$(docker run --rm "$images/$program:$version" --version)" = "$version"
          done
          docker run --rm --entrypoint /usr/local/bin/node "$images/agent:$version" \
            -e "require('/opt/runtime-enforcer/enforcer_native.node')"

  test:
    needs: check
    runs-on: ubuntu-24.04
    timeout-minutes: 120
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
      - run: .github/setup.sh
      # The nightly jobs have no cache, so they meet Debian's newest kernels and runtimes.
      - uses: actions/cache@v6
        with:
          path: ~/.cache/runtime-enforcer
          key: tools-${{ hashFiles('package-lock.json', 'tools/host/*', 'test/harness/vm/assets-*.ts') }}
      - run: npm test
      - run: npm test -- rest
