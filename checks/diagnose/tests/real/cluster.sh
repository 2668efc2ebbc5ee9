# Starts and stops the servers of one cluster, in the current directory. Server N has the address $NET.N, the data
# directory nN and the log nN.log. What differs between the systems is in etcd.sh, consul.sh, nomad.sh and vault.sh:
#
#   launch N       becomes server N                    bootstrap      does what a new cluster needs once
#   unlock N       does what each start needs          point_at N...  aims the system's own tool at these servers
#   leads N        succeeds if N is the leader         serves N       succeeds if N works and knows a leader
#   is_healthy     is the cluster's own opinion        write          stores one key
#   member_id N    prints the Raft ID                  transfer N     hands the leadership over, to N if it can choose
#   add N          announces a new member              remove N       retires a member in the regular way
#   expel N        takes a running member out of Raft  use_tls        gives the system's own tool the certificates
#   put KEY VALUE  stores a value                      get N KEY      prints a value from the own copy of server N

MEMBERS=(1 2 3)
KEYS=(a b c)
TLS=        # Is "peers" for TLS between the servers, or "all" if clients need certificates too.
AUTH=       # Is set if clients must log in.
PROMETHEUS= # Is set to turn on HashiCorp's Prometheus telemetry.
TOKEN=

fail() { echo "$*" >reason; exit 1; }
not() { ! "$@"; }
quietly() { "$@" >/dev/null; }

# The limit is generous because several clusters may share few cores.
wait_for() {
    local deadline=$((SECONDS + 150))
    until "$@"; do
        ((SECONDS < deadline)) || fail "waited in vain for: $*"
        sleep 0.5
    done
}

each() { local n; for n in "${MEMBERS[@]}"; do "$@" "$n" || return; done; }
joined() { local IFS=$1; shift; echo "$*"; }
address() { if [[ $TLS == all ]]; then echo "https://$NET.$1:${TLS_PORT:-$PORT}"; else echo "http://$NET.$1:$PORT"; fi; }
log() { echo "n$1.log"; }
holds() { quietly jq -en "input | $1"; }

api() {
    local options=(-sf --max-time 5 --noproxy '*')
    [[ $TLS != all ]] || options+=(--cacert ca.pem --cert client.pem --key client.key)
    [[ -z $TOKEN ]] || options+=(-H "Authorization: Bearer $TOKEN")
    curl "${options[@]}" "${@:3}" "$(address "$1")$2"
}

is_running() { [[ -e n$1.pid ]] && kill -0 "$(<"n$1.pid")" 2>/dev/null; }
listens() { (: <>"/dev/tcp/$NET.$1/${2:-$PEER_PORT}") 2>/dev/null; }
has_started() { ! is_running "$1" || { local url; url=$(address "$1"); listens "$1" "${url##*:}"; }; }

start() {
    if is_running "$1"; then return; fi
    (forget_tool_variables; launch "$1") </dev/null >>"n$1.log" 2>&1 3>&- &
    echo $! >"n$1.pid"
    wait_for has_started "$1"
}

# A server that has left the cluster ends by itself, at any moment. So `kill` may fail, and only the result counts.
stop() {
    if is_running "$1"; then kill "-${2:-TERM}" "$(<"n$1.pid")" || true; fi
    wait_for not is_running "$1"
    rm -f "n$1.pid"
}

reload() { kill -HUP "$(<"n$1.pid")"; }
restart() { stop "$1"; start "$1"; }
leader() { local n; for n in "${MEMBERS[@]}"; do if leads "$n"; then echo "$n"; return; fi; done; false; }
works() { each serves && LEADER=$(leader) && point_at "$LEADER" && is_healthy && write; }

# Afterwards LEADER and FOLLOWER are two of the members, and the system's tool talks to the leader.
settle() {
    wait_for works
    FOLLOWER=${MEMBERS[0]}
    [[ $FOLLOWER != "$LEADER" ]] || FOLLOWER=${MEMBERS[1]}
}

new_cluster() {
    if [[ $TLS ]]; then make_authority; issue server tomorrow; issue client tomorrow; fi
    if [[ $TLS == all ]]; then use_tls; fi
    each start
    point_at 1
    bootstrap
    settle
    local key
    for key in "${KEYS[@]}"; do put "$key" "precious-$key"; done
}

# Every member must have every value that was acknowledged before the incident.
compare_data() { each has_data; }

has_data() {
    local key
    for key in "${KEYS[@]}"; do
        [[ $(get "$1" "$key") == "precious-$key" ]] || fail "n$1 has lost the value of $key"
    done
}

retire() {
    local n rest=()
    for n in "${MEMBERS[@]}"; do [[ $n == "$1" ]] || rest+=("$n"); done
    point_at "${rest[0]}"
    remove "$1"
    stop "$1"
    MEMBERS=("${rest[@]}")
    settle
}

make_key() { openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "/CN=$1" -keyout "$1.key" "${@:2}"; }

make_authority() {
    make_key ca -x509 -out ca.pem
    printf '%s\n' '[ca]' default_ca=own '[own]' database=issued new_certs_dir=. certificate=ca.pem private_key=ca.key \
        default_md=sha256 rand_serial=yes unique_subject=no copy_extensions=copy policy=any \
        '[any]' commonName=supplied >ca.cnf
    touch issued
}

# Makes NAME.pem, valid until the given time. It names 127.0.0.1 because etcd checks where a peer's connection comes from.
issue() {
    local names=DNS:server.dc1.consul,DNS:server.global.nomad,IP:127.0.0.1$(printf ",IP:$NET.%s" 1 2 3)
    make_key "$1" -addext "subjectAltName=$names" -addext extendedKeyUsage=serverAuth,clientAuth -out "$1.csr"
    openssl ca -batch -notext -config ca.cnf -in "$1.csr" -out "$1.pem" \
        -startdate "$(date -ud yesterday +%y%m%d%H%M%SZ)" -enddate "$(date -ud "$2" +%y%m%d%H%M%SZ)"
}

forget_tool_variables() { unset "${!ETCD@}" "${!CONSUL_@}" "${!NOMAD_@}" "${!VAULT_@}"; }

# The files of the systems replace what follows where they differ. Open connections outlive their certificate, so an
# expiry shows only after a restart.
take_up_certificates() { each stop; each start; }
bootstrap() { :; }
unlock() { :; }
add() { :; }
