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
    # The stages install packages of Debian 12.
    container:
      image: rust:1.100.1-bookworm
      # Namespaces and loop devices need privileges, killed servers an init process, and PostgreSQL more than 64 MB of shared memory.
      options: --privileged --init --shm-size 1g
    timeout-minutes: ${{ (github.event_name == 'schedule' || github.event_name == 'workflow_dispatch') && 360 || 120 }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          # The stage last-release builds an earlier commit.
          fetch-depth: ${{ env.STAGES == '' && 1 || 0 }}
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - name: Install the compiler of rust-toolchain.toml
        run: rustup toolchain install
      - name: Prepare the system
        # The checkout belongs to the runner's user, and the container runs as root.
        run: |
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
          .ci/bootstrap
      - name: Restore libraries and tools
        id: cache
        # The nightly run and a release prove that a clean clone works.
        if: env.STAGES == '' && github.ref_type != 'tag'
        uses: actions/cache@v5
        with:
          key: check-${{ hashFiles('Cargo.*', 'rust-toolchain.toml', '.cargo/*', '.ci/install', '.ci/linters/*', '**/pom.xml') }}
          path: |
            /usr/local/cargo/registry
            target/debug
            target/linters
            target/cargo-deny
            ~/.m2/repository
            ~/.npm
            ~/.cache/pip
      - name: Run the stages
        run: .ci/run ${STAGES:+"$STAGES"}
      - name: Keep our own code out of the cache
        if: steps.cache.outcome == 'success'
        run: |
          cargo clean --workspace
          rm -rf target/debug/incremental ~/.m2/repository/io/dibs
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: logs
          path: target/ci
