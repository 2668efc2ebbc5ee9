#!/usr/bin/env bash
# Puts real bugs of other implementations into a copy of the last commit, and prints what catches each.
set -euo pipefail

usage() {
    cat <<'END'
Usage: run.sh ROUND [BUG...]

  ROUND   1, 2 or 3
  BUG     number of a bug in README.md, 1 to 30, or 1 to 4 in round 3; all if absent

The build takes about ten minutes, and each bug that nothing catches three more.
END
}

here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=checks/bench/common.sh
source "$here/../common.sh"

case ${1-} in --help | -h) usage; exit 0 ;; esac
round=$(number ROUND "${1-}" 1 3)
last=$((round == 3 ? 4 : 30))
shift
bugs=()
for bug in "$@"; do bugs+=("$(number BUG "$bug" 1 "$last")"); done
((${#bugs[@]})) || for ((bug = 1; bug <= last; bug++)); do bugs+=("$bug"); done

root=$(cd "$here/../../.." && pwd)
copy=$root/target/real-bugs/round-$round
export CARGO_TARGET_DIR=$root/target/real-bugs/target
rm -rf "$copy"
git clone --quiet "$root" "$copy"
cd "$copy"
git apply --3way --quiet "$here/round-$round.patch"
cargo build --quiet --bin check --bin raftlab

harm() { cargo test --quiet -p raftlab-node --test main "real_bugs::bug_$1" >/dev/null 2>&1; }
harm '' || { echo "the tests fail without any bug: run \`cargo test -p raftlab-node real_bugs\` in $copy" >&2; exit 70; }

# violates PROGRAM ARGUMENT...: whether it ends with the verdict VIOLATED.
violates() {
    local exit=0
    "$CARGO_TARGET_DIR/debug/$1" "${@:2}" --quiet >/dev/null 2>&1 || exit=$?
    ((exit == 12))
}

for bug in "${bugs[@]}"; do
    export BUG=$bug
    if harm "$(printf %02d "$bug")"; then result='does no harm in its test'
    elif violates raftlab random --seeds 300 --seed 1 --no-shrink; then result=random
    elif violates check run all; then result=check
    else result=missed
    fi
    printf '%2d  %s\n' "$bug" "$result"
done
