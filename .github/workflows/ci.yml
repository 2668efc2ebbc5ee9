# The checks that every change must pass.
name: CI
on:
  push:
    branches: [main]
  pull_request:
env:
  # The scripts then install what they need, and fail instead of skipping a check.
  CI: "true"
permissions:
  contents: read
jobs:
  run:
    runs-on: ubuntu-latest
    # .ci/run installs Debian's packages of etcd and Chromium.
    container:
      image: rust:1-bookworm
      # strace injects disk faults from outside, and some tests mount small disks.
      options: --cap-add SYS_PTRACE --cap-add SYS_ADMIN --security-opt apparmor=unconfined
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      # The container runs as root, and the checkout belongs to another user.
      - run: git config --global --add safe.directory '*'
      - run: rustup component add rustfmt clippy
      # Debian's Node.js is too old for the tools that check the page.
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: .ci/run
  more:
    runs-on: ubuntu-latest
    container: rust:1-bookworm
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      # The container runs as root, and the checkout belongs to another user.
      - run: git config --global --add safe.directory '*'
      - run: rustup component add clippy
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: apt-get update && apt-get install -y chromium chromium-driver z3
      - run: cargo install --locked cargo-deny
      - run: .ci/more
  # What a learner does, on a machine that has only Rust.
  laptop:
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-latest, macos-latest, windows-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 60
    defaults:
      run:
        working-directory: a path with spaces
    steps:
      - uses: actions/checkout@v7
        with:
          path: a path with spaces
      - run: cargo run --bin check
      - run: cargo run --bin raftlab -- demo
      - run: cargo run --bin raftlab -- run all
      - run: cargo test --workspace --no-fail-fast
