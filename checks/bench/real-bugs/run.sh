#!/usr/bin/env bash
# Tests that each bug and each change of the design in planted.patch is caught, and that each correct variant passes.
# search.py tests whether the guided search tells the unsafe changes from the safe ones.
set -euo pipefail

usage() {
    cat <<'END'
Usage: run.sh [NAME...]

  NAME    a bug, a change or a variant from planted.patch, such as round-2-6 or variant-4; all if absent

It builds a copy of the last commit once, in about ten minutes. All names take about two hours more.
END
}

here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=checks/bench/common.sh
source "$here/../common.sh"
patch=$here/planted.patch

# Bugs that neither `check` nor `raftlab random` catches, each with the reason.
declare -A known_misses=(
    [attack-2-10]='it needs a real file system, so only cargo test notices it'
)

# Correct variants that make some worlds too large for the default `check`. It must stop there, and find nothing.
declare -A too_large=(
    [variant-4]='announcing each commit multiplies the states'
    [variant-13]='reads that wait at each follower multiply the states'
)

mapfile -t all < <(grep -o 'is_planted("[^"]*")' "$patch" | cut -d'"' -f2 | sort -uV)
for name in "$@"; do
    case $name in --help | -h) usage; exit 0 ;; esac
    [[ " ${all[*]} " == *" $name "* ]] || wrong "planted.patch has no \`$name\`"
done
(($#)) || set -- "${all[@]}"

root=$(cd "$here/../../.." && pwd)
work=$root/target/real-bugs
export CARGO_TARGET_DIR=$work/target
rm -rf "$work/copy"
git clone --quiet "$root" "$work/copy"
cd "$work/copy"
git apply "$patch"
cargo build --quiet --bin check --bin raftlab

# result TOOL: prints what `check` or `random` says of the code: passes, objects, stops, or any other exit code.
result() {
    local output exit=0
    case $1 in
        check) output=$("$CARGO_TARGET_DIR/debug/check" --no-damage-search 2>/dev/null) || exit=$? ;;
        random) output=$("$CARGO_TARGET_DIR/debug/raftlab" random --seeds 300 --seed 1 --no-shrink 2>/dev/null) || exit=$? ;;
    esac

    # `check` reports a field that grows without end as INCOMPLETE.
    if ((exit == 12 || exit == 13)) || [[ $exit == 3 && $output == *growing* ]]; then echo objects
    elif [[ $exit == 3 && $output == *'state limit'* ]]; then echo stops
    elif ((exit == 0)); then echo passes
    else echo "exits with $exit"
    fi
}

# catcher NAME: prints the tool that catches a bug, or nothing. `check` sees only the core.
catcher() {
    if grep -qF "crate::is_planted(\"$1\")" "$patch" && [ "$(PLANT=$1 result check)" = objects ]; then echo check
    elif [ "$(PLANT=$1 result random)" = objects ]; then echo random
    fi
}

# A tool that objects to the code without any bug would catch them all.
for tool in check random; do
    verdict=$(PLANT='' result $tool)
    [ "$verdict" = passes ] || { echo "without any bug, $tool $verdict" >&2; exit 70; }
done

failures=0
for name in "$@"; do
    if [[ $name == variant-* ]]; then
        outcome=$(PLANT=$name result check)
        reason=${too_large[$name]-}
        if [ -n "$reason" ] && [ "$outcome" = stops ]; then outcome="no violation up to the state limit: $reason"
        elif [ -n "$reason" ] || [ "$outcome" != passes ]; then outcome="FAILED: check $outcome"
        fi
    else
        tool=$(catcher "$name")
        reason=${known_misses[$name]-}
        if [ -n "$tool" ] && [ -n "$reason" ]; then outcome="FAILED: caught by $tool, so it is no known miss any more"
        elif [ -n "$tool" ]; then outcome="caught by $tool"
        elif [ -n "$reason" ]; then outcome="known miss: $reason"
        else outcome='FAILED: missed'
        fi
    fi

    PLANT=$name cargo test --quiet --workspace --test suites-tests walks_state_what_happened >/dev/null 2>&1 ||
        outcome='FAILED: an explanation is false'

    printf '%-12s %s\n' "$name" "$outcome"
    [[ $outcome != FAILED* ]] || failures=$((failures + 1))
done
((failures == 0)) || { echo "$failures of $# failed" >&2; exit 1; }
