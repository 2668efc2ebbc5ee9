#!/usr/bin/env bash
# Explores raft.pml with Spin and prints one line a run.
set -euo pipefail

usage() {
    cat <<'END'
Usage: spin.sh [--terms T [--timeouts E] [--proposals P]] [--search depth|compact|breadth]
               [--memory MB] [--without-own-term-check]

  --terms T       the last term in which an election may start, 1 to 5; T + P is 5 at most
  --timeouts E    election timeouts in total; if absent, only the terms limit them
  --proposals P   client proposals in all; 0 if absent
  --search        depth    depth first, whole states: exact, and Spin's fastest (the default)
                  compact  depth first, hash-compacted (-DHC4): fewer bytes, and states are missed
                  breadth  breadth first, one event a transition: the shortest way to what is violated
  --memory MB     what Spin may take; 4096 if absent
  --without-own-term-check
                  let a leader commit an entry of any term by counting replicas. A breadth-first search
                  then finds Figure 8

Without --terms: four sizes, one after the other; T4 E4 P0 without the own-term check.
Exit codes: 0 if all is as expected or Spin is missing, 1 if something failed, 2 for wrong arguments,
and 12 if a property is violated.
END
}

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=common.sh
. "$here/common.sh"

read_option() {
    [[ $1 == --search ]] || wrong "\`$1\` is not an argument"
    [[ $2 =~ ^(depth|compact|breadth)$ ]] || wrong "--search is depth, compact or breadth, not \`$2\`"
    search=$2
}

search=''
read_arguments "$@"
((${timeouts:-0} <= 255)) || wrong '--timeouts is 255 at most'
[[ -z $terms ]] || ((terms + ${proposals:-0} <= 5)) || wrong 'terms and proposals are 5 together at most'
if [[ -z $search ]]; then
    if [[ $own_term_check == TRUE ]]; then search=depth; else search=breadth; fi
fi

cc=$(command -v gcc || command -v cc || true)
if ! command -v spin >/dev/null || [[ -z $cc ]]; then
    skip 'Spin and a C compiler are needed: apt-get install spin gcc'
fi

# Spin's table has 2^slots places; a place is 8 bytes.
slots=24
if ((memory >= 8192)); then slots=26; fi

# reported PATTERN: the number before PATTERN in Spin's report, as digits.
reported() {
    awk -v pattern="$1" '!found && match($0, "[0-9.e+]+ *" pattern) {
        split(substr($0, RSTART, RLENGTH), word, " "); printf "%.0f", word[1]; found = 1
    }' report
}

# run TERMS TIMEOUTS PROPOSALS: one line.
run() {
    local bounds="T$1 E${2:--} P$3" define=(-DTERMS="$1" -DPROPOSALS="$3") compile=()
    [[ -z $2 ]] || define+=(-DTIMEOUTS="$2")
    [[ $own_term_check == TRUE ]] || define+=(-DNO_OWN_TERM_CHECK)
    # Partial order reduction finds nothing to reduce, because all variables are shared. Masking states costs
    # more than it saves, but hash-compaction needs it. With one transition for each event, the program is
    # long: above -O1, compiling it takes longer than running it.
    case $search in
        depth) compile=(-O2 -DNOCOMP) ;;
        compact) compile=(-O2 -DHC4) ;;
        breadth) compile=(-O1 -DNOCOMP -DBFS) define+=(-DONE_STEP) ;;
    esac
    rm -f pan* ./*.trail
    compile+=(-w -DSAFETY -DNOREDUCE -DMEMLIM="$memory")
    if ! {
        spin -a "${define[@]}" "$here/raft.pml" && "$cc" "${compile[@]}" -o pan pan.c
    } >compiled 2>&1; then
        fail compiled "$bounds does not compile"
    fi
    timed ./pan -m2000 -w"$slots"

    local states transitions depth errors exhausted='yes' found='' trace=''
    states=$(reported 'states, stored')
    transitions=$(reported 'transitions')
    depth=$(sed -n 's/.*depth reached \([0-9]*\).*/\1/p' report)
    errors=$(sed -n 's/.*errors: \([0-9]*\).*/\1/p' report)
    [[ -n $states && -n $errors ]] || fail report "$bounds: Spin reported no result"
    [[ $search != compact ]] || exhausted='but misses'
    if ((errors > 0)); then
        exhausted='no'
        trace=$(./pan -r raft.pml.trail -S 2>&1 |
            sed -n -e '/^violates /{p;q}' -e '/^[a-z]* n[0-9]/p' || true)
        found=$(sed -n 's/^violates //p' <<<"$trace")
        found="${found:-an assertion of the encoding}, $(grep -c ' n[0-9]' <<<"$trace" || true) events"
    elif grep -q 'Search not completed\|max search depth too small\|out of memory' report; then
        exhausted='no: limit'
    fi
    result_row "$bounds" "$search" "$states" "$transitions" "$depth" "$(bytes "$states")" \
        "$exhausted" "$found"
    [[ -z $trace ]] || awk '{ printf "  %3s  %s\n", /^violates/ ? "" : NR, $0 }' <<<"$trace"
}

# What a state takes, and its place in the table.
bytes() {
    awk -v states="$1" -v slots="$slots" '/memory usage/ && !/for|equivalent/ { megabytes = $1 }
        END { printf "%.0f", (megabytes * 1048576 - 8 * 2 ^ slots) / states + 8 }' report
}

echo "$(spin -V | head -1), $("$cc" --version | head -1)"
table '2 2 0' '2 2 1' '3 3 0' '3 3 1'
