#!/usr/bin/env bash
# Measures `raftlab diagnose`: captures every drill on etcd with each seed, and prints how often each cause was named first.
#
#   matrix.sh DIR FIRST_SEED LAST_SEED ETCD...
#
# The seeds use the given etcd programs in turn. Captures that are in DIR already are only diagnosed again.
set -euo pipefail
dir=$1 seeds=$(seq "$2" "$3") programs=("${@:4}")
mkdir -p "$dir"

# Captures drill $1 with all seeds plus $3, $2 of them at the same time.
capture() {
    for seed in $seeds; do
        seed=$((seed + ${3:-0}))
        [ ! -e "$dir/$1-$seed" ] || continue
        while (($(jobs -rp | wc -l) >= $2)); do wait -n || true; done
        raftlab drill "$1" --on etcd --set etcd="${programs[seed % ${#programs[@]}]}" --seed "$seed" --dir "$dir/$1-$seed" \
            --answer >"$dir/$1-$seed.txt" &
    done
}
for drill in 1 2 3 4 5 6 7 9 10 11; do capture $drill 6; done
# The healthy cluster is captured twice as often. An overloaded one needs the whole machine.
capture 11 6 1000000
capture 8 1
wait

for answer in "$dir"/*.txt; do
    cause=$(sed -n 's/^cause *//p' "$answer")
    named=$(raftlab diagnose -w simple "${answer%.txt}" 2>&1 || true)
    case $named in
        "$cause" | "$cause ("* | "$cause at "*) echo "${cause% at *}: right" ;;
        *) echo "${cause:-no incident}: WRONG, ${named%% (*} (${answer%.txt})" ;;
    esac
done | sort | uniq -c
