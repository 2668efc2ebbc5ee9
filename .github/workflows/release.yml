# Builds the three programs for Linux, macOS and Windows, and attaches the archives to a draft release of the tag.
name: Release
on:
  push:
    tags: ["v*"]
  workflow_dispatch:
permissions:
  contents: read
defaults:
  run:
    shell: bash
jobs:
  # The page is large, so it is committed only for a release. Its last line is a checksum of its sources.
  page:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - run: checks/course/build.sh
      - name: The committed course was built from the committed sources
        run: |
          page=checks/course/raftlab.html
          [ "$(tail -n 1 $page)" = "$(tail -n 1 target/raftlab.html)" ] ||
              { echo "$page is out of date: run checks/course/build.sh $page, and commit it"; exit 1; }
  build:
    strategy:
      matrix:
        include:
          - { os: ubuntu-24.04, container: "buildpack-deps:jammy", target: x86_64-unknown-linux-gnu }
          - { os: ubuntu-24.04-arm, container: "buildpack-deps:jammy", target: aarch64-unknown-linux-gnu }
          - { os: macos-latest, target: aarch64-apple-darwin }
          - { os: windows-latest, target: x86_64-pc-windows-msvc }
    runs-on: ${{ matrix.os }}
    # A program needs the glibc of the system that has built it. That of Ubuntu 22.04 is 2.35.
    container: ${{ matrix.container }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - if: matrix.container
        run: |
          curl --fail --silent --show-error https://sh.rustup.rs | sh -s -- -y --profile minimal
          echo "$HOME/.cargo/bin" >>"$GITHUB_PATH"
      - name: The committed course has the version of this release
        if: github.ref_type == 'tag'
        run: grep -qF "content=\"raftlab ${GITHUB_REF_NAME#v}\"" checks/course/raftlab.html
      - run: .ci/archive dist
      - name: Try the programs outside the checkout
        run: |
          archive=$(echo "$PWD"/dist/*) && cd "$(mktemp -d)"
          if [ "$RUNNER_OS" = Windows ]; then 7z x "$archive"; else tar xzf "$archive"; fi
          cd raftlab-*
          ./check run election
          ./raftlab run truncated
          ./raftlab-server --version
      - uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.target }}
          path: dist/*
  publish:
    if: github.ref_type == 'tag'
    needs: [page, build]
    runs-on: ubuntu-latest
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          merge-multiple: true
      - run: for archive in raftlab-*; do sha256sum "$archive" | tee "$archive.sha256"; done
      - run: gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --draft --generate-notes raftlab-*
        env:
          GH_TOKEN: ${{ github.token }}
