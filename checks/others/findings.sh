#!/usr/bin/env bash
# Repeats the findings in etcd's library, libraft and PySyncObj: with `raftlab-others node`, and without it.
# The argument is the path of the program `raftlab-others`. Needs Go 1.26, pip, and what libraft/README.md installs.
set -euo pipefail
check=$(realpath "$1")
out=$(mktemp -d)
trap 'rm -rf "$out"' EXIT
cd "$(dirname "$0")"

# Arguments: a pattern that the output must match, and the arguments of `raftlab-others node`.
expect() {
    local text
    text=$("$check" node --quiet --dir "$out" --for 5m --keep-going 2s "${@:2}" 2>&1) || true
    [[ $text =~ $1 ]] || { printf '%s\nexpected: %s\n' "$text" "$1"; exit 1; }
    echo "found: $1"
}

echo "etcd's library"
cp -r etcd-raft "$out/source"
(cd "$out/source" && go build -mod=mod -o ../etcd . && go test -mod=mod ./standalone)
etcd=(--term-order off -- "$out/etcd" -uniform)
pair=(--servers 2 --network ordered)
expect 'Election Safety” is violated in step 11' --network ordered --max timeout=2,propose=0,restart=1 "${etcd[@]}" -async 1
expect 'in step 22, the program ended' "${pair[@]}" --max timeout=1,propose=0,change=2,compact=1 "${etcd[@]}" -async 2 -spare 1
expect 'reads” is violated in step 12' "${pair[@]}" --max timeout=2,change=1,read=1 "${etcd[@]}"
expect 'reads” is violated in step 10' --servers 1 --network nonduplicating --max timeout=2,restart=1,read=1 "${etcd[@]}" -lazy
expect 'VERIFIED' --network ordered --max timeout=2,propose=0,restart=1 "${etcd[@]}"

echo 'PySyncObj'
python3 -m pip install --quiet --target "$out/python" pysyncobj==0.3.17
export PYTHONPATH=$out/python
python3 -B pysyncobj/standalone.py
pysyncobj=(--network ordered --skip nextIndex -- python3 pysyncobj/server.py)
expect 'Machine Safety” is violated in step 20' --max timeout=2,heartbeat=2,compact=1 "${pysyncobj[@]}" \
    --without timeout@3,propose@1,propose@3,heartbeat@1,compact@1,compact@3
expect 'matchIndex” is violated in step 16' --servers 2 --max timeout=1,propose=2,heartbeat=2 "${pysyncobj[@]}"
expect 'matchIndex” is violated' --seed 1 --skip progress "${pysyncobj[@]}" --without change,compact
expect 'matchIndex” is violated in step 15' --servers 2 --max timeout=1,propose=2,heartbeat=2,compact=1,restart=1 "${pysyncobj[@]}"
expect 'Completeness” is violated in step 14' --max timeout=2,propose=0,heartbeat=1,change=2,restart=1 "${pysyncobj[@]}" --careful
expect 'Completeness” is violated in step 10' --skip 'one change' --max timeout=2,propose=0,change=2 "${pysyncobj[@]}"

echo 'libraft'
if ! pkg-config --exact-version 0.22.1 raft; then
    echo 'libraft 0.22.1 is not installed, and was not tested: Debian 13 has it'
    exit
fi
cc -o "$out/standalone" libraft/standalone.c -l:libraft.a
"$out/standalone"
cc -O2 -o "$out/libraft" libraft/server.c -l:libraft.a -ljansson
expect 'changes the voters” is violated' --term-order off --max timeout=1,propose=0,change=1 -- "$out/libraft" --uniform
libraft=(--term-order off --skip later --skip next --skip voters -- "$out/libraft" --uniform)
expect 'Machine Safety” is violated in step 8' "${pair[@]}" --max timeout=1,change=1,heartbeat=1 "${libraft[@]}"
expect 'Machine Safety” is violated in step 8' "${pair[@]}" --max timeout=1,propose=0,change=2 "${libraft[@]}"
expect 'Election Safety” is violated in step 8' "${pair[@]}" --max timeout=2,propose=0,change=1 "${libraft[@]}"
expect 'in step 14, the program ended' --max timeout=1,heartbeat=1,compact=1 "${libraft[@]}"
