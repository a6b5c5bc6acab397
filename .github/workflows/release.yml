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
    container: node:26-bookworm
    permissions:
      contents: read
      packages: write
      # cosign signs with the identity of this workflow.
      id-token: write
    steps:
      - uses: actions/checkout@v7
        with:
          # Tests build earlier releases from the history, and the version check reads the tags.
          fetch-depth: 0
          persist-credentials: false
      - run: git config --global --add safe.directory '*'
      # cosign-installer needs envsubst.
      - run: apt-get update && apt-get install -y --no-install-recommends gettext-base
      - uses: sigstore/cosign-installer@v4.1.4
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
      - uses: actions/upload-artifact@v7
        with:
          name: release
          path: dist/release

  attest:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: read
      id-token: write
      attestations: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: release
      - name: List the files, the images and the chart with their digests
        run: sed -E 's/^(.+)@sha256:(.+)$/\2  \1/' digests.txt | cat SHA256SUMS - > subjects.txt
        shell: bash
      - uses: actions/attest@v4
        with:
          subject-checksums: subjects.txt

  publish:
    needs: attest
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: release
      - env:
          GH_TOKEN: ${{ github.token }}
        run: gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --verify-tag --generate-notes ./*

  # A new package on ghcr.io is private, and the jobs above do not notice that, because they have a login.
  pull:
    needs: publish
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions: {}
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: release
      - name: Pull each image and the chart without a login
        shell: bash
        run: |
          pull() {
            if [[ $1 == */charts/runtime-enforcer@* ]]; then
              helm pull "oci://${1%@*}" --version "${GITHUB_REF_NAME#v}" --destination "$(mktemp -d)"
            else
              skopeo copy --all --src-no-creds "docker://$1" "dir:$(mktemp -d)"
            fi
          }
          mapfile -t references < digests.txt
          status=0
          for reference in "${references[@]}"; do
            if ! pull "$reference"; then
              echo "::error::cannot pull ${reference%@*} without a login; make the package public, and run this job again"
              status=1
            fi
          done
          exit "$status"
