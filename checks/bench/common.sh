# shellcheck shell=bash
# The functions that the scripts here share: they read arguments, and print the table of spin.sh and tlc.sh.
# A script defines `usage`, and then sources this file.

# wrong WHY: ends with exit 2.
wrong() {
    printf '%s: %s\n' "$(basename "$0")" "$1" >&2
    usage >&2
    exit 2
}

# number NAME TEXT LOW HIGH: TEXT, if it is a number within the limits.
number() {
    [[ $2 =~ ^[0-9]{1,6}$ ]] || wrong "$1 takes a number, not \`$2\`"
    ((10#$2 >= $3 && 10#$2 <= $4)) || wrong "$1 is $3 to $4, not $2"
    printf '%d' "$((10#$2))"
}

# read_arguments "$@": reads the arguments that spin.sh and tlc.sh share into `terms`, `timeouts`,
# `proposals`, `memory` and `own_term_check`. Any other argument goes to the script's function `read_option`,
# together with its value.
read_arguments() {
    terms='' timeouts='' proposals='' memory=4096 own_term_check=TRUE
    while (($#)); do
        case $1 in
            --help | -h) usage; exit 0 ;;
            --without-own-term-check) own_term_check=FALSE; shift; continue ;;
            --terms) terms=$(number "$1" "${2-}" 1 99) ;;
            --timeouts) timeouts=$(number "$1" "${2-}" 1 999) ;;
            --proposals) proposals=$(number "$1" "${2-}" 0 999) ;;
            --memory) memory=$(number "$1" "${2-}" 256 999999) ;;
            *) read_option "$1" "${2-}" ;;
        esac
        shift 2
    done
    [[ -n $terms || -z $timeouts$proposals ]] || wrong '--timeouts and --proposals need --terms'
}

# skip WHY: ends with exit 0, because a tool is missing.
skip() {
    printf '%s\nskipped\n' "$1"
    exit 0
}

# fail FILE WHY: shows a tool's output, and ends with exit 1.
fail() {
    cat "$1" >&2
    echo "$(basename "$0"): $2" >&2
    exit 1
}

# timed COMMAND...: runs a search under GNU time. Its output goes to the file `report`.
timed() {
    env time --quiet --format '%e %U %S %M' --output took "$@" >report 2>&1 || true
}

# costs: prints the seconds, the CPU seconds and the MiB of the last `timed` search.
costs() {
    awk '{ printf "%s %.2f %.0f\n", $1, $2 + $3, $4 / 1024 }' took
}

# row CELL...: one line of the table.
row() {
    printf '%-10s %-8s %12s %13s %6s %9s %9s %6s %10s %8s %-10s %s\n' "$@"
}

# result_row BOUNDS SEARCH STATES TRANSITIONS DEPTH BYTES EXHAUSTED FOUND: prints the line of the last
# `timed` search.
result_row() {
    local times
    read -ra times < <(costs | awk -v states="$3" '{ printf "%s %.0f\n", $0, states / ($2 + 0.001) }')
    row "${@:1:5}" "${times[@]}" "${@:6}"
    [[ -z $8 || $own_term_check == FALSE ]] || violated=yes
}

# table 'TERMS TIMEOUTS PROPOSALS'...: calls the script's function `run` in a temporary directory, with the
# size that the command line asks for, or else with each of these sizes.
table() {
    work=$(mktemp -d) violated=no
    trap 'rm -rf "$work"' EXIT
    cd "$work" || exit
    row bounds search states transitions depth seconds 'cpu s' MiB 'states/s' 'B/state' exhausted found
    if [[ -n $terms ]]; then
        run "$terms" "$timeouts" "${proposals:-0}"
    elif [[ $own_term_check == FALSE ]]; then
        run 4 4 0
    else
        # shellcheck disable=SC2086 # A size is three arguments.
        for size; do run $size; done
    fi
    [[ $violated == no ]] || exit 12
}
