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
      - uses: actions/checkout@v4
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
          - { os: ubuntu-22.04, target: x86_64-unknown-linux-gnu }
          - { os: ubuntu-22.04-arm, target: aarch64-unknown-linux-gnu }
          - { os: macos-latest, target: aarch64-apple-darwin }
          - { os: windows-latest, target: x86_64-pc-windows-msvc }
    runs-on: ${{ matrix.os }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - name: The committed course has the version of this release
        if: github.ref_type == 'tag'
        run: grep -qF "content=\"raftlab ${GITHUB_REF_NAME#v}\"" checks/course/raftlab.html
      # One at a time: built together, the server would get the feature that disables rules.
      - run: for path in checks/check checks/raftlab impl/server; do cargo install --locked --path "$path" --root dist --target-dir target; done
      - name: Try the programs outside the checkout
        run: |
          PATH="$PWD/dist/bin:$PATH" && cd "$RUNNER_TEMP"
          check run election
          raftlab run truncated
          raftlab-server --version
      - name: Pack
        env:
          TARGET: ${{ matrix.target }}
        run: |
          name="raftlab-${GITHUB_REF_NAME//\//-}-$TARGET"
          mkdir "$name" && cp dist/bin/* checks/course/raftlab.html README.md CHANGELOG.md LICENSE "$name"
          if [ "$RUNNER_OS" = Windows ]; then 7z a "$name.zip" "$name"; else tar czf "$name.tar.gz" "$name"; fi
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.target }}
          path: |
            raftlab-*.tar.gz
            raftlab-*.zip
  publish:
    if: github.ref_type == 'tag'
    needs: [page, build]
    runs-on: ubuntu-latest
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          merge-multiple: true
      - run: for archive in raftlab-*; do sha256sum "$archive" | tee "$archive.sha256"; done
      - run: gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --draft --generate-notes raftlab-*
        env:
          GH_TOKEN: ${{ github.token }}
