# The checks that take too long for every change.
name: Nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
env:
  # The scripts then install what they need, and fail instead of skipping a check.
  CI: "true"
permissions:
  contents: read
jobs:
  all:
    runs-on: ubuntu-latest
    container:
      image: rust:1-bookworm
      # strace injects disk faults from outside, and some tests mount small disks.
      options: --cap-add SYS_PTRACE --cap-add SYS_ADMIN --security-opt apparmor=unconfined
    # .ci/all keeps two cores busy for about four hours.
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@v7
      # The container runs as root, and the checkout belongs to another user.
      - run: git config --global --add safe.directory '*'
      - run: rustup component add clippy rustfmt
      # For cargo-deny.
      - uses: mamba-org/setup-micromamba@v3
      # Debian's Node.js is too old for the tools that check the page.
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: .ci/all
