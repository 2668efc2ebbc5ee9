#!/usr/bin/env bash
# Installs what the tests of `raftlab-others test` need into a directory: Go, and the sources of etcd's Raft library.
# Usage: checks/others/mit-lab/tests/install.sh DIR, and then RAFTLAB_GO_TOOLS=DIR cargo test --test mit-lab -- --ignored
set -euo pipefail
mkdir -p "$1"
cd "$1"

[ -x go/bin/go ] || micromamba create -q -y -p "$PWD/go" -c conda-forge go-nocgo=1.26.3

# The package is only unpacked, because it depends on more than a hundred others that the library does not need.
if [ ! -d etcd-raft ]; then
    apt-get download -qq golang-etcd-server-dev
    dpkg -x golang-etcd-server-dev_*.deb unpacked
    mv unpacked/usr/share/gocode/src/go.etcd.io/etcd/raft etcd-raft
    rm -r unpacked golang-etcd-server-dev_*.deb
fi
