# The slow checks: weekly, and on demand before a release. Each step of `.ci/release` is a job, so a failure skips no other.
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
      steps: ${{ steps.list.outputs.steps }}
    steps:
      - uses: actions/checkout@v7
      # `install_packaged` installs the archives of `package`, so they share a job.
      - id: list
        run: |
          names=$(.ci/release --help 2>&1 | sed -n 's/^steps: //p')
          test -n "$names"
          steps=$(jq -Rc 'split(" ") - ["systemd", "package", "install_packaged"] + ["package install_packaged"]' <<<"$names")
          echo "steps=$steps" >>"$GITHUB_OUTPUT"

  step:
    name: ${{ matrix.step }}
    needs: list
    strategy:
      fail-fast: false
      matrix:
        step: ${{ fromJSON(needs.list.outputs.steps) }}
    runs-on: ubuntu-24.04
    container: rust:1.95-bookworm
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
      # The checkout belongs to another user than the container's.
      - run: git config --global --add safe.directory '*'
      # Debian's Node is older than the JavaScript package allows.
      - uses: actions/setup-node@v7
        with:
          node-version: 20
      - run: rustup component add clippy
      - uses: mamba-org/setup-micromamba@v2
        if: matrix.step == 'wine_python'
        with:
          init-shell: none
      - run: .ci/release ${{ matrix.step }}

  # systemd-nspawn needs privileges that a job's container lacks, so this runs on the virtual machine.
  systemd:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - run: rustup toolchain install 1.95 --profile minimal
      - run: rustup default 1.95
      - run: .ci/release systemd
