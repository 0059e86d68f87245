# The slow checks: weekly, and on demand before a release.
name: Release
on:
  workflow_dispatch:
  schedule:
    - cron: "17 3 * * 1"

permissions:
  contents: read

jobs:
  check:
    name: ${{ matrix.command }}
    strategy:
      fail-fast: false
      matrix:
        command: [release, long]
    runs-on: ubuntu-24.04
    container:
      image: rust:1.100-bookworm
      # For systemd-nspawn.
      options: --privileged
    timeout-minutes: 300
    env:
      LONG_MINUTES: 240
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
      # The checkout belongs to another user than the container's.
      - run: git config --global --add safe.directory '*'
      # Debian's Node is older than the JavaScript package allows.
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: rustup component add clippy rustfmt
      # Several steps take Python or a tool from conda-forge.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: .ci/${{ matrix.command }}
