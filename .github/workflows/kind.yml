name: kind

on:
  push:
    branches: [main]
  pull_request:
  # kind's default Kubernetes and the public images change without a commit.
  schedule:
    - cron: '47 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  demo:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - uses: actions/setup-go@v7
        with:
          go-version: stable
          cache: false
      - run: go install sigs.k8s.io/kind@latest
      - uses: azure/setup-kubectl@v5
      - uses: azure/setup-helm@v5
      - run: npm run demo:kind
      - name: Repeat the demo
        run: npm run demo:kind
      - name: Play the README's examples
        run: tools/host/with-setup.sh --for npm node test/e2e/kind/readme-examples.ts
      - name: Check that the user has no kubeconfig
        run: test ! -e ~/.kube/config
