#!/usr/bin/env bash
# Tries `raftlab diagnose` on real etcd, Consul, Nomad and Vault clusters, and carries out the repairs that it prints.
#
#   run.sh [PATTERN...]    runs the cases whose name (SYSTEM-CASE) matches one of the regular expressions; by default all
#
# RAFTLAB names the program, and JOBS says how many cases run side by side. It needs Linux, where all of 127.0.0.0/8 is
# loopback, the right to make user namespaces and to read the kernel's log, and these on the PATH: curl, iostat, jq, nc,
# openssl, ss, etcd, etcdctl, consul, nomad and vault. With KEEP set, the directories of the cases that pass are kept, too.
set -u
HERE=$(dirname "$(realpath "$0")")
RAFTLAB=$(type -P "${RAFTLAB:-raftlab}") || { echo "raftlab was not found: set RAFTLAB" >&2; exit 2; }
RAFTLAB=$(realpath "$RAFTLAB")
source "$HERE/cluster.sh"
source "$HERE/machines.sh"
source "$HERE/diagnose.sh"
source "$HERE/cases.sh"

# The caller's own variables could point the tools, and the repairs, at a cluster that matters.
forget_tool_variables

# Runs in a shell of its own. Each case has its own addresses, so that all clusters can keep the default ports.
run_case() {
    SYSTEM=${1%%-*} UNIT=${1%%-*} NET=127.$(($$ % 250 + 1)).$2
    mkdir "$WORK/$1" && cd "$WORK/$1" || exit
    exec 3>&1 >harness.txt 2>&1
    trap "finish $1 \$?" EXIT
    trap 'fail interrupted' TERM HUP
    trap 'echo "${FUNCNAME[0]}: \`$BASH_COMMAND\` failed" >last-error' ERR
    set -eE -o pipefail
    source "$HERE/$SYSTEM.sh"
    local name=${1#*-}
    "case_${name//-/_}"
    touch passed
}

finish() {
    set +e
    exec 2>/dev/null
    kill -KILL $(cat n?.pid) $(jobs -p)
    wait
    if [[ -e passed ]]; then
        echo "ok   $1: $(jq -r .conclusion diagnosis.json)" >&3
        echo "$1" >>"$WORK/passed"
        cat executed >>"$WORK/executed"
        [[ ${KEEP:-} ]] || rm -rf "${WORK:?}/$1"
    else
        echo "FAIL $1: $(cat reason last-error | head -n 1) (see $PWD)" >&3
    fi
}

WORK=$(mktemp -d -t raftlab-real.XXXXXX)
touch "$WORK"/{passed,executed}
pattern=$(IFS='|'; echo "${*:-.}")
total=0
trap 'kill $(jobs -p) 2>/dev/null; wait; exit 130' INT TERM HUP
for case in "${CASES[@]}"; do
    for system in ${ONLY_ON[$case]:-etcd consul nomad vault}; do
        [[ $system-$case =~ $pattern ]] || continue
        while (($(jobs -rp | wc -l) >= ${JOBS:-3})); do wait -n; done
        total=$((total + 1))
        run_case "$system-$case" "$total" &
    done
done
wait

passed=$(wc -l <"$WORK/passed")
echo "$passed of $total cases passed"
((total > 0 && passed == total)) || exit 1

# Together, the cases must execute every command that a diagnosis can print.
if (($# == 0)) && ! LC_ALL=C sort -u "$WORK/executed" | diff "$HERE/executed.txt" -; then
    echo "the executed commands (>) are not those in executed.txt (<)"
    exit 1
fi
[[ ${KEEP:-} ]] || rm -r "$WORK"
