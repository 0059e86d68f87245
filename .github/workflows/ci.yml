name: CI
on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  run:
    runs-on: ubuntu-24.04
    container: rust:1.100-bookworm
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      # The checkout belongs to another user than the container's.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - uses: Swatinem/rust-cache@v2
      - run: rustup component add clippy rustfmt
      - run: .ci/run

  compatibility:
    runs-on: ubuntu-24.04
    container: rust:1.100-bookworm
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - uses: Swatinem/rust-cache@v2
      - run: rustup component add clippy
      - run: .ci/release semver
      - run: .ci/release programs
        if: ${{ !cancelled() }}
      - run: .ci/release interop
        if: ${{ !cancelled() }}

  # The README's two commands and the tests of processes and files, with each system's default settings of Git.
  systems:
    strategy:
      fail-fast: false
      matrix:
        system: [ubuntu-24.04, macos-15, windows-2025]
    runs-on: ${{ matrix.system }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - run: rustup toolchain install 1.100 --profile minimal
      - run: rustup default 1.100
      - uses: Swatinem/rust-cache@v2
      - run: cargo run -p nacp-cli -- demo
      - run: cargo test --workspace
      - run: cargo test --workspace --test cli --test service --test compat --test compat_cli --test layering --test pages
      - run: cargo test --workspace --test deployed --test guide --test hub --test jobs --test reconnects --test users
      - run: cargo test --workspace --config .ci/optimize.toml --lib -- --ignored --skip saved_stores_migration
