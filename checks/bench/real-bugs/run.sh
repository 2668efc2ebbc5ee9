#!/usr/bin/env bash
# Puts bugs into a copy of the last commit, and prints what catches each.
set -euo pipefail

usage() {
    cat <<'END'
Usage: run.sh PATCH [BUG...]

  PATCH   round-1, round-2, round-3, planted, missed, or attack-1 to attack-5
  BUG     number of a bug in its table of README.md; all if absent

The build takes about ten minutes, and each bug that nothing catches three more.
END
}

here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=checks/bench/common.sh
source "$here/../common.sh"

patch=${1-}
case $patch in
    --help | -h) usage; exit 0 ;;
    round-1 | round-2) last=30 ;;
    round-3 | planted) last=4 ;;
    missed) last=6 ;;
    attack-[1-5]) last=10 ;;
    *) wrong "there is no patch \`$patch\`" ;;
esac
shift
bugs=()
for bug in "$@"; do bugs+=("$(number BUG "$bug" 1 "$last")"); done
((${#bugs[@]})) || for ((bug = 1; bug <= last; bug++)); do bugs+=("$bug"); done

root=$(cd "$here/../../.." && pwd)
copy=$root/target/real-bugs/$patch
export CARGO_TARGET_DIR=$root/target/real-bugs/target
rm -rf "$copy"
git clone --quiet "$root" "$copy"
cd "$copy"
git apply --3way --quiet "$here/$patch.patch"
cargo build --quiet --bin check --bin raftlab

# is_harmless NUMBER: whether the bug has a test of its harm, and passes it.
is_harmless() {
    case $patch in
        planted | missed) false ;;
        attack-[3-5]) cargo test --quiet -p raftlab-core --test harm "bug_$1" ;;
        *) cargo test --quiet -p raftlab-replica --test main "real_bugs::bug_$1" ;;
    esac >/dev/null 2>&1
}
if [[ $patch != planted && $patch != missed ]] && ! is_harmless ''; then
    echo "the tests fail without any bug: run \`cargo test -p raftlab-core -p raftlab-replica bug_\` in $copy" >&2
    exit 70
fi

# violates PROGRAM ARGUMENT...: whether it ends with the verdict VIOLATED, or finds a field that grows without end.
violates() {
    local output exit=0
    output=$("$CARGO_TARGET_DIR/debug/$1" "${@:2}" 2>/dev/null) || exit=$?
    ((exit == 12)) || [[ $exit == 3 && $output == *growing* ]]
}

for bug in "${bugs[@]}"; do
    export BUG=$bug
    if is_harmless "$(printf %02d "$bug")"; then result='does no harm in its test'
    elif violates raftlab random --seeds 300 --seed 1 --no-shrink; then result=random
    elif violates check; then result=check
    else result=missed
    fi
    printf '%2d  %s\n' "$bug" "$result"
done
