# Vault with integrated storage and one unseal key. The functions are described in cluster.sh.

PORT=8200 PEER_PORT=8201 METRICS='/v1/sys/metrics?format=prometheus' DATABASE=vault.db HEALS= ROLLING_SECONDS=75

# Vault makes the certificates for its Raft port by itself. The one that can expire is that of the API, over which
# servers join. It is taken up without a restart, which would add a second fault: the seal.
EXPIRING_TLS=all
take_up_certificates() { each reload; }

peer_url() { echo "https://$NET.$1:$PEER_PORT"; }

configure() {
    local n listener="tls_disable = true" join=
    if [[ $TLS ]]; then
        listener='tls_cert_file = "server.pem", tls_key_file = "server.key", tls_client_ca_file = "ca.pem",
            tls_require_and_verify_client_cert = true'
        join=', leader_ca_cert_file = "ca.pem",
            leader_client_cert_file = "server.pem", leader_client_key_file = "server.key"'
    fi
    printf '%s\n' "api_addr = \"$(address "$1")\"" "cluster_addr = \"$(peer_url "$1")\"" "disable_mlock = true"
    echo "listener \"tcp\" { address = \"$NET.$1:$PORT\", $listener }"
    echo "storage \"raft\" { path = \"$PWD/n$1\", node_id = \"n$1\""
    for n in "${MEMBERS[@]}"; do [[ $n == "$1" ]] || echo "retry_join { leader_api_addr = \"$(address "$n")\"$join }"; done
    echo "}"
    [[ -z $PROMETHEUS ]] || echo 'telemetry { prometheus_retention_time = "60s", disable_hostname = true }'
}

# The package creates the data directory, once. Vault does not.
launch() {
    [[ -e n$1.hcl ]] || mkdir "n$1"
    configure "$1" >"n$1.hcl"
    exec vault server -config "n$1.hcl"
}

bootstrap() {
    vault operator init -key-shares=1 -key-threshold=1 -format=json >init.json
    UNSEAL_KEY=$(jq -r '.unseal_keys_b64[0]' init.json) TOKEN=$(jq -r .root_token init.json)
    export VAULT_TOKEN=$TOKEN
    each unlock
    wait_for vault secrets enable kv
}

# A server that is joining takes the key only after it has reached the leader.
unseal() { api "$1" /v1/sys/unseal -X PUT -d "{\"key\": \"$UNSEAL_KEY\"}" | holds '.sealed | not'; }
unlock() { wait_for unseal "$1"; }

point_at() { export VAULT_ADDR=$(address "$1"); }
use_tls() { export VAULT_CACERT=$PWD/ca.pem VAULT_CLIENT_CERT=$PWD/client.pem VAULT_CLIENT_KEY=$PWD/client.key; }
leads() { api "$1" /v1/sys/leader | holds .is_self; }
serves() { quietly api "$1" '/v1/sys/health?standbyok=true'; }
write() { vault write kv/key "value=$RANDOM"; }
put() { vault write "kv/$1" "value=$2"; }
get() { api "$1" "/v1/kv/$2" | jq -r .data.value; }

# A standby forwards every read, so the repaired server must lead. It does once it is the only one that can take over.
compare_data() {
    local repaired=${AFFECTED[0]} n
    if [[ $repaired != "$LEADER" ]]; then
        for n in "${MEMBERS[@]}"; do [[ $n == "$repaired" || $n == "$LEADER" ]] || stop "$n"; done
    fi
    wait_for takes_over "$repaired"
    wait_for quietly get "$repaired" a
    has_data "$repaired"
}

# A leader that was elected during a pause may accept `vault operator step-down`, and never act on it.
takes_over() {
    if leads "$1"; then return; fi
    stop "$LEADER" KILL
    sleep 10
    start "$LEADER"
    unlock "$LEADER"
    wait_for quietly leader
    leads "$1"
}

is_healthy() {
    api "$LEADER" /v1/sys/storage/raft/autopilot/state |
        holds ".data | .healthy and (.voters | length) == ${#MEMBERS[@]} and (.servers | length) == ${#MEMBERS[@]}"
}

member_id() { echo "n$1"; }
transfer() { vault operator step-down; }
remove() { vault operator raft remove-peer "n$1"; }
expel() { remove "$1"; }
