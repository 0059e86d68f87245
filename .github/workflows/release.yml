# The slow checks: weekly, and on demand before a release. Each step of `.ci/release` is a job, so that they run side by side.
name: Release
on:
  workflow_dispatch:
  schedule:
    - cron: "17 3 * * 1"

permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      commands: ${{ steps.list.outputs.commands }}
    steps:
      - uses: actions/checkout@v7
      - id: list
        run: |
          names=$(.ci/release --help 2>&1 | sed -n 's/^steps: //p')
          test -n "$names"
          commands=$(jq -Rc 'split(" ") - ["systemd"] | map("release " + .) + ["long"]' <<<"$names")
          echo "commands=$commands" >>"$GITHUB_OUTPUT"

  check:
    name: ${{ matrix.command }}
    needs: list
    strategy:
      fail-fast: false
      matrix:
        command: ${{ fromJSON(needs.list.outputs.commands) }}
    runs-on: ubuntu-24.04
    container: rust:1.100-bookworm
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

  # systemd-nspawn needs privileges that a job's container lacks, so this runs on the virtual machine.
  systemd:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - run: rustup toolchain install 1.100 --profile minimal
      - run: rustup default 1.100
      - run: .ci/release systemd
