name: release

on:
  push:
    tags: ['v[0-9]+.[0-9]+.[0-9]+']

permissions:
  contents: read

jobs:
  checks:
    uses: ./.github/workflows/checks.yml

  build:
    needs: checks
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container: node:24-bookworm
    permissions:
      contents: read
      packages: write
      # cosign signs with the identity of this workflow.
      id-token: write
    steps:
      - uses: actions/checkout@v5
        with:
          # Tests build earlier releases from the history, and the version check reads the tags.
          fetch-depth: 0
          persist-credentials: false
      - run: git config --global --add safe.directory '*'
      - uses: sigstore/cosign-installer@v4.0.0
        with:
          cosign-release: v3.0.4
      - shell: bash
        env:
          DOCKER_AUTH_CONFIG: '{"auths": {"ghcr.io": {"username": "${{ github.actor }}", "password": "${{ github.token }}"}}}'
          URL: ${{ github.server_url }}/${{ github.repository }}
        run: >-
          npm run release --
          --registry "ghcr.io/${GITHUB_REPOSITORY,,}"
          --release-url "$URL/releases/download"
          --runbook-url "$URL/blob/$GITHUB_REF_NAME/docs/runbooks.md"
          --maintainer "$GITHUB_REPOSITORY_OWNER <$GITHUB_REPOSITORY_OWNER@users.noreply.github.com>"
      - uses: actions/upload-artifact@v4
        with:
          name: release
          path: dist/release

  publish:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v5
        with:
          name: release
      - env:
          GH_TOKEN: ${{ github.token }}
        run: gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --verify-tag --generate-notes ./*
