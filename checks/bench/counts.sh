#!/usr/bin/env bash
# Prints the table of README.md, and shows that all tools count the states that are published there.
# Usage: counts.sh CHECK JAR   (the program `check`, and tla2tools.jar)
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=common.sh
. "$here/common.sh"
check=$(realpath "${1:?the program \`check\` is missing}")
jar=$(realpath "${2:?tla2tools.jar is missing}")

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

# by_script SCRIPT ARGUMENT...: prints the states, CPU seconds and MiB of spin.sh or tlc.sh.
by_script() {
    "$here/$1" "${@:2}" --terms "$terms" --timeouts "$timeouts" --proposals "$proposals" |
        tail -n 1 | awk '{ print $5, $9, $10 }'
}

# by_check ARGUMENT...: prints the states, CPU seconds and MiB of `check`.
by_check() {
    timed "$check" run election --world 1 --max-term "$terms" --max-timeouts "$timeouts" \
        --max-commands "$proposals" --threads 1 --quiet --write-out simple "$@"
    grep -q '^VERIFIED' report || fail report "$name is not verified"
    echo "$(cut -f 4 report) $(costs | cut -d ' ' -f 2,3)"
}

# counting TOOL RESULT: prints the cell of a tool that must count the published states.
counting() {
    local states seconds memory
    read -r states seconds memory <<<"$2"
    if [[ $states != "${published//,/}" ]]; then
        echo "$name: $1 counts ${states:-no} states, and README.md $published" >&2
        status=1
    fi
    printf ' %s s, %s MiB |' "$seconds" "$memory"
}

status=0
echo '| bounds | states | `check` | Spin | TLC | stateright | `check`, reduced |'
echo '|---|--:|--:|--:|--:|--:|--:|'
for size in '2 2 0' '2 2 1' '3 3 0' '4 4 0'; do
    read -r terms timeouts proposals <<<"$size"
    name="T$terms E$timeouts P$proposals"
    published=$(awk -F '|' -v name=" $name " '$2 == name { gsub(/ /, "", $3); print $3; exit }' "$here/README.md")

    printf '| %s | %s |' "$name" "$published"
    counting check "$(by_check --reduce dead --symmetry off)"
    counting Spin "$(by_script spin.sh)"
    # The other two would need too much time and memory for the last size.
    if ((terms < 4)); then
        counting TLC "$(by_script tlc.sh --jar "$jar")"
        counting stateright "$(by_check --engine stateright-bfs)"
    else
        printf ' | |'
    fi
    by_check | awk '{ printf " %s s, %s MiB, %s states |\n", $2, $3, $1 }'
done
exit $status
