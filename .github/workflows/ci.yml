# Runs .ci/run for every change. For a tag, it also builds, signs and publishes the release; see RELEASING.md.
name: CI

on:
  pull_request:
  push:
    branches: [main]
    tags: ["v*"]

permissions:
  contents: read

concurrency:
  group: ${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

defaults:
  run:
    shell: bash

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      # Debian 12, whose glibc is the oldest that the artifacts support.
      image: &image rust:1.95-bookworm
      # The tests create namespaces and mounts, and wait until killed processes have been reaped.
      options: --privileged --init
    steps:
      - uses: &checkout actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          # Earlier releases are built from the history.
          fetch-depth: 0
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
          generate-run-shell: false
          post-cleanup: none
      - name: Prepare the container
        # Git refuses a checkout that belongs to another user.
        run: |
          chown -R root: .
          rustup component add clippy rustfmt
      - run: .ci/run

  # Dependencies run code in this job, so it has no secret and cannot write to the repository.
  build:
    if: github.ref_type == 'tag'
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container:
      image: *image
    steps:
      - uses: *checkout
        with:
          fetch-depth: 0
          persist-credentials: false
      - name: Prepare the container
        run: |
          chown -R root: .
          apt-get update
          apt-get install -y --no-install-recommends ca-certificates python3-pip rpm
          cargo install --locked mdbook --version 0.5.2
      - name: Check the tag and build the artifacts
        env:
          MAINTAINER: ${{ vars.MAINTAINER }}
        run: >-
          deploy/package/build.py --tag "$GITHUB_REF_NAME"
          --homepage "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" --maintainer "$MAINTAINER"
      - uses: &upload actions/upload-artifact@043fb46d1a93c77aae656e7c1c64a875d1fc6a0a # v7.0.1
        with:
          name: artifacts
          path: target/dist/
          if-no-files-found: error

  sign:
    needs: [test, build]
    runs-on: ${{ vars.SIGNING_RUNNER || 'ubuntu-24.04' }}
    timeout-minutes: 10
    environment: release
    steps:
      - uses: *checkout
        with:
          persist-credentials: false
      - uses: &download actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: artifacts
          path: dist
      # The runner empties RUNNER_TEMP after the job. printf is built into the shell, so no process gets the token.
      - name: Write the credentials to files
        env:
          TOKEN: ${{ secrets.SIGNING_TOKEN }}
          CA_CERT: ${{ vars.SIGNING_CA_CERT }}
          PUBLIC_KEY: ${{ vars.SIGNING_PUBLIC_KEY }}
        run: |
          umask 077
          printf '%s\n' "${TOKEN:?set the secret SIGNING_TOKEN}" >"$RUNNER_TEMP/token"
          printf '%s\n' "${CA_CERT:?set the variable SIGNING_CA_CERT}" >"$RUNNER_TEMP/ca.pem"
          printf '%s\n' "${PUBLIC_KEY:?set the variable SIGNING_PUBLIC_KEY}" >"$RUNNER_TEMP/releases.pem"
      - name: Sign the checksums
        env:
          CONCLAVE_ADDR: ${{ vars.SIGNING_ADDR }}
          CONCLAVE_CA_CERT: ${{ runner.temp }}/ca.pem
          CONCLAVE_TOKEN_FILE: ${{ runner.temp }}/token
          KEY: ${{ vars.SIGNING_KEY || 'releases' }}
        run: |
          tar -xzf dist/conclave-*.tar.gz --strip-components 1 -C "$RUNNER_TEMP"
          PATH="$RUNNER_TEMP/bin:$PATH" deploy/package/sign.py dist --key "$KEY" --public-key "$RUNNER_TEMP/releases.pem"
      - uses: *upload
        with:
          name: signature
          path: dist/SHA256SUMS.sig
          if-no-files-found: error

  # The only job that can write to the repository. It runs none of the project's code.
  publish:
    needs: sign
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: *download
        with:
          path: dist
          merge-multiple: true
      - name: Create the release with its artifacts
        env:
          GH_TOKEN: ${{ github.token }}
          FILES: ${{ github.server_url }}/${{ github.repository }}/blob/${{ github.ref_name }}
        run: >-
          gh release create "$GITHUB_REF_NAME" dist/* --repo "$GITHUB_REPOSITORY" --verify-tag
          --title "Conclave ${GITHUB_REF_NAME#v}"
          --notes "Read the [changelog]($FILES/CHANGELOG.md), and [verify]($FILES/docs/operations/packages.md#verify-a-download) what you download."
