#!/usr/bin/env bash
# Repeats rows of the README with Debian's version of the library. The argument is the path of the
# program `check`.
set -euo pipefail
check=$(realpath "$1")
out=$(mktemp -d)
trap 'rm -r "$out"' EXIT
cd "$(dirname "$0")/.."
GO111MODULE=off GOPATH=/usr/share/gocode go build -o "$out/server" main.go debian.go

# Arguments: a pattern that the output must match, the limits, and the flags of the server.
expect() {
    local text
    text=$("$check" node --quiet --dir "$out" --network bag --max "$2" -- "$out/server" "${@:3}") || true
    tail -n 3 <<<"$text"
    [[ $text =~ $1 ]] || { echo "expected: $1"; exit 1; }
}

expect 'matchIndex” is violated in step 18' timeout=2
expect ' 45,982 states.*VERIFIED' timeout=2,propose=0,restart=1
expect ' 686,314 states.*VERIFIED' timeout=2,propose=0 -pre-vote
expect ' 355,555 states.*VERIFIED' timeout=2,propose=0,change=1,restart=1,compact=1 -spare 1 -only-safety
