#!/usr/bin/env bash
# Measures three raftlab servers and three etcd members in turn: 25 ms apart, and with packet loss.
# Prints one table in Markdown, with a goal for each row. Without etcd, `ip` or root, it prints
# `skipped` and exits with 0.
set -euo pipefail
cd "$(dirname "$0")/../.."

usage() {
    cat <<'TEXT'
usage: checks/bench/distance.sh [--only LIST] [--system NAME] [--seconds N] [--rounds N] [--dir DIR]

  --only LIST    groups of rows to measure (distance,loss)
  --system NAME  `raftlab` or `etcd` (both)
  --seconds N    duration of each load, after two seconds of warm-up (10)
  --rounds N     number of times that each row is measured (1); medians are printed
  --dir DIR      a directory on the disk to be measured (target/bench)
TEXT
}

# shellcheck source=common.sh
source checks/bench/common.sh
case ${1-} in -h | --help) usage && exit 0 ;; esac
command -v etcd >/dev/null || skip 'etcd is needed: apt-get install etcd-server'
command -v ip >/dev/null || skip 'ip is needed: apt-get install iproute2'
command -v setpriv >/dev/null || skip 'setpriv is needed: apt-get install util-linux'
((EUID == 0)) || skip 'root is needed, to create network namespaces'
[[ -c /dev/net/tun ]] || skip '/dev/net/tun is needed, to delay packets'
cargo build --release --quiet -p raftlab-server --target-dir target
cargo build --release --quiet --manifest-path checks/bench/versus/Cargo.toml --target-dir target/versus
etcd --version | sed -n 1p >&2
exec target/versus/release/versus distance --server target/release/raftlab-server "$@"
