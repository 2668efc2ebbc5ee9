#!/usr/bin/env bash
# Explores raft.tla with TLC and prints one line a run.
set -euo pipefail

usage() {
    cat <<'END'
Usage: tlc.sh --jar tla2tools.jar [--terms T [--timeouts E] [--proposals P]] [--window W]
              [--workers N] [--memory MB] [--without-own-term-check]

  --jar FILE      the TLA+ tools: tla2tools.jar of their releases
  --terms T       the last term in which an election may start
  --timeouts E    election timeouts in total; if absent, only the terms limit them
  --proposals P   client proposals in all; 0 if absent
  --window W      unacknowledged entries for each follower; 1 if absent
  --workers N     TLC's threads; 1 if absent
  --memory MB     Java's heap; 4096 if absent
  --without-own-term-check
                  a leader commits by counting replicas whatever the entry's term: Figure 8

Without --terms: T2 E2 P0, T2 E2 P1 and T3 E3 P0, one after the other; T4 E4 P0 without the own-term check.
Exit codes: 0 if all is as expected or the jar is missing, 1 if something failed, 2 for wrong arguments,
and 12 if a property is violated.
END
}

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=common.sh
. "$here/common.sh"

read_option() {
    case $1 in
        --jar) jar=${2:-$(wrong '--jar needs a value')} ;;
        --window) window=$(number "$1" "$2" 1 16) ;;
        --workers) workers=$(number "$1" "$2" 1 999) ;;
        *) wrong "\`$1\` is not an argument" ;;
    esac
}

jar='' window=1 workers=1
read_arguments "$@"
[[ -n $jar ]] || skip 'TLC is needed: give it with --jar tla2tools.jar, from the releases of the TLA+ tools'
[[ -f $jar ]] || wrong "there is no file \`$jar\`"
command -v java >/dev/null || skip 'Java is needed: apt-get install default-jre-headless'
jar=$(cd "$(dirname "$jar")" && pwd)/$(basename "$jar")

# run TERMS TIMEOUTS PROPOSALS: one line.
run() {
    local bounds="T$1 E${2:--} P$3"
    sed -e "s/^\( *Terms = \).*/\1$1/" \
        -e "s/^\( *Timeouts = \).*/\1${2:-0}/" \
        -e "s/^\( *Proposals = \).*/\1$3/" \
        -e "s/^\( *Window = \).*/\1$window/" \
        -e "s/^\( *OwnTermCheck = \).*/\1$own_term_check/" \
        "$here/raft.cfg" >raft.cfg
    cp "$here/raft.tla" .
    # A state in which everything was delivered is no deadlock. TLC unpacks its modules into Java's temporary
    # directory.
    timed java -XX:+UseParallelGC -Xmx"$memory"m -Djava.io.tmpdir="$work" -cp "$jar" tlc2.TLC -deadlock \
        -workers "$workers" -metadir "$work/states" raft.tla

    # The last count is the final one; while it runs TLC separates thousands by commas.
    local states transitions depth exhausted='yes' found=''
    states=$(tr -d , <report | sed -n 's/.* \([0-9]*\) distinct states found.*/\1/p' | tail -1)
    transitions=$(tr -d , <report | sed -n 's/^\(.*: \)\{0,1\}\([0-9]*\) states generated.*/\2/p' | tail -1)
    depth=$(sed -n 's/^The depth of the complete state graph search is \([0-9]*\).*/\1/p' report)
    found=$(sed -n 's/^Error: Invariant \([A-Za-z]*\) is violated.*/\1/p' report)
    if [[ -n $found ]]; then
        exhausted='no'
        found="$found, $(($(grep -c '^State [0-9]*:' report) - 1)) events"
    elif ! grep -q '^Model checking completed. No error has been found' report; then
        fail report "$bounds: TLC did not complete"
    fi
    result_row "$bounds" tlc "$states" "$transitions" "${depth:--}" - "$exhausted" "$found"
    rm -rf states
}

echo "TLC $(java -cp "$jar" tlc2.TLC -help 2>&1 | sed -n 's/^.*TLC2 Version \([0-9.]*\).*/\1/p' | head -1)," \
    "$(java -version 2>&1 | head -1)"
table '2 2 0' '2 2 1' '3 3 0'
