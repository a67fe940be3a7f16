name: check

on:
  push:
    branches: ['**']
  workflow_call:
  pull_request:
  schedule:
    # 03:17 in Seoul.
    - cron: '17 18 * * *'
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

env:
  # Pushes and pull requests run the gate.
  STAGES: ${{ (github.event_name == 'schedule' || github.event_name == 'workflow_dispatch') && '--all' || '' }}

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ (github.event_name == 'schedule' || github.event_name == 'workflow_dispatch') && 360 || 90 }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - name: Install the compiler of rust-toolchain.toml
        run: rustup toolchain install
      # Namespaces and loop devices need root. Without it, their checks are skipped.
      - name: Run the stages
        run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" .ci/run ${STAGES:+"$STAGES"}
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: logs
          path: target/ci

  macos:
    runs-on: macos-15
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Install the compiler of rust-toolchain.toml
        run: rustup toolchain install
      - name: Build everything
        run: cargo build --workspace --all-targets --locked
      - name: Run the first command of the README
        run: cargo run --locked -- demo
