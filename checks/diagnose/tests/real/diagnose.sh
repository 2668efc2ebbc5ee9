# Runs `raftlab diagnose`, judges its answer, and carries out the repair that it prints.

OUT=diagnosis.json

SITE=() # The flags that a diagnosis has asked for, to print more commands.

# Sees only its arguments, and a token where the system has one: Vault answers next to nothing without it.
diagnose() (
    forget_tool_variables
    diagnose_with_variables ${TOKEN:+--token "$TOKEN"} "$@"
)

# Leaves the verdict as JSON, the report as a person sees it, and the shell in which that person would paste commands.
diagnose_with_variables() {
    local status=0
    echo "raftlab diagnose ${SITE[*]} $*" >&2
    export -p | grep -E '^declare -x (ETCDCTL|CONSUL|NOMAD|VAULT)_' >variables.sh || true
    COLUMNS=80 timeout 300 "$RAFTLAB" diagnose -qv "${SITE[@]}" "$@" >"${OUT%.json}.txt" 2>/dev/null &
    timeout 300 "$RAFTLAB" diagnose -w json "${SITE[@]}" "$@" >"$OUT" 2>"${OUT%.json}.err" || status=$?
    wait $! || true
    echo "$status" >status
}

# Diagnoses for the given number of seconds, during which the rest of the arguments is run as a command.
watch_while() {
    rm -f status "${OUT%.json}.err"
    diagnose --for "$1s" "${SOURCES[@]}" &
    local watcher=$!
    # On a busy machine the watch begins late, and it has to see the cluster at rest first.
    wait_for grep -qs scraping "${OUT%.json}.err"
    sleep 4
    "${@:2}"
    [[ ! -e status ]] || fail "the watch ended before \`${*:2}\` did: $(answer)"
    wait "$watcher"
}

answer() { echo "exit $(<status), $(jq -r '"\(.conclusion)"' "$OUT"
    head -n 1 "${OUT%.json}.err")" | tr '\n' ' '; }
expect() { holds "$2" <"$OUT" || fail "expected $1 in $OUT, got $(answer)"; }
expect_healthy() { expect "a healthy cluster" '.health == "healthy" and .earlier == []'; }
expect_planned() { expect_healthy; expect "a planned change" '.planned | length > 0'; }
expect_cause() { expect "the cause $1" ".health == \"explained\" and .causes[0].name == \"$1\""; }

expect_remaining() { expect "a step about $1" "any(.causes[0].next[]; .text | test(\"^Diagnose again .* leaves $1\"))"; }

expect_refusal() {
    [[ $(<status) == "$1" ]] || fail "expected exit $1, got $(answer)"
    if holds '.causes | length > 0' <"$OUT"; then fail "a cause was named without evidence: $(answer)"; fi
}

expect_servers() {
    local servers
    servers=$(jq -nc '$ARGS.positional' --args $(for n; do echo "$NET.$n:$PORT"; done))
    expect "the servers $servers" "(.causes[0].servers | sort) == $servers"
}

expect_no_repair() {
    expect "no repair" '.causes[0] | .safety.verdict == "unsafe" and all(.next[]; .kind == "check" or .command == null)'
    if steps | grep -E '^(backup|repair)'; then fail "a repair was printed although none is safe"; fi
}

# The short report must have a command, and fit into 20 rows of 80 columns.
expect_short_report() {
    (forget_tool_variables; COLUMNS=80 "$RAFTLAB" diagnose -q "${SITE[@]}" "$@" >short.txt || true)
    (($(fold -w 80 short.txt | wc -l) <= 20)) || fail "short.txt has more than 20 rows"
    grep -q MEMBER short.txt && grep -q '^ *\$ ' short.txt || fail "short.txt lacks the members or a command"
}

# Marks the servers that are about to be broken. Commands may run on their machines only.
affect() {
    AFFECTED=("$@")
    SITE=(--unit "$UNIT")
    # Only etcd logs where its data is, and a relative path is of no use.
    [[ $SYSTEM == etcd && $BASE == /* ]] || SITE+=(--data-dir "$PWD/n$1")
}

# Prints the steps of the report, one per line: kind|machine|text|command.
steps() {
    awk 'function flush() { if (kind) print kind "|" machine "|" text "|" command; kind = machine = command = "" }
        /^[^ ]/ { flush(); is_next = $0 == "next"; next }
        !is_next { next }
        /^  (check|backup|repair) / { flush(); kind = $1; text = substr($0, 11); next }
        /^ +On .*:$/ { machine = $0; next }
        /^ +\$ / { command = substr($0, index($0, "$") + 2) }
        END { flush() }' "${OUT%.json}.txt"
}

# A case in which the operator has work to do by hand replaces this.
by_hand() { fail "the repair has a step without a command: $1"; }

# Runs a command in the shell of the diagnosis. If the report says so, the operator exports the token first.
paste_here() (
    forget_tool_variables
    source variables.sh
    if [[ $(<"${OUT%.json}.txt") =~ Export\ ([A-Z_]+)\ first ]]; then export "${BASH_REMATCH[1]}=$TOKEN"; fi
    if [[ $1 == *"operator unseal" ]]; then
        # It asks for the key on a terminal.
        { sleep 2; echo "$UNSEAL_KEY"; } | SHELL=bash timeout 150 script -qec "$1" /dev/null
    else
        timeout 150 bash -c "$1" </dev/null
    fi
)

carry_out() {
    local kind machine text command
    IFS='|' read -r kind machine text command <<<"$1"
    echo "# $kind: $text$machine"
    if [[ -z $command ]]; then
        [[ $kind == check ]] || by_hand "$text"
        return
    fi

    echo "\$ $command"
    if [[ -z $machine ]]; then
        # nc fails if the port is closed, which is what it is asked to find out.
        paste_here "$command" || [[ $command == nc\ * && $? == 1 ]] || fail "\`$command\` failed"
        return
    fi
    [[ $machine =~ On\ (n|$NET\.)([0-9]) && " ${AFFECTED[*]} " == *" ${BASH_REMATCH[2]} "* ]] ||
        fail "\`$command\` is meant for a server that is not affected:$machine"
    paste_on "${BASH_REMATCH[2]}" "$command" || fail "\`$command\` failed"
}

# Carries out the steps of the report whose kind matches, exactly as they are printed.
follow_report() {
    local all step
    mapfile -t all < <(steps | grep -E "^($1)\|")
    ((${#all[@]})) || fail "the report has no steps"
    for step in "${all[@]}"; do carry_out "$step"; done >>repair.txt 2>&1
    jq -r ".causes[0].next[] | select(.kind | test(\"$1\")) | .command_name // empty" "$OUT" >>executed
}

is_diagnosed_healthy() { diagnose "$@" $(each address); holds '.health == "healthy"' <"$OUT"; }

# The arguments are options for the second diagnosis, which leaves the logs out because they still tell of the incident.
repair() {
    follow_report 'check|backup|repair'
    settle
    OUT=after-repair.json wait_for is_diagnosed_healthy "$@"
    compare_data
}
