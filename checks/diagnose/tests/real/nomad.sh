# Nomad. The functions are described in cluster.sh.

PORT=4646 PEER_PORT=4647 METRICS='/v1/metrics?format=prometheus' DATABASE=server/raft/raft.db
source "$HERE/consul-and-nomad.sh"

configure() {
    local https=false
    [[ $TLS != all ]] || https=true
    echo "advertise { http = \"$NET.$1\", rpc = \"$NET.$1\", serf = \"$NET.$1\" }"
    echo "server { server_join { retry_join = [$(printf "\"$NET.%s\"," "${MEMBERS[@]}")] } }"
    [[ -z $TLS ]] || echo "tls { rpc = true, http = $https, verify_server_hostname = true, verify_https_client = $https," \
        'ca_file = "ca.pem", cert_file = "server.pem", key_file = "server.key" }'
    [[ -z $AUTH ]] || echo 'acl { enabled = true }'
    [[ -z $PROMETHEUS ]] || echo 'telemetry { prometheus_metrics = true }'
    echo "disable_update_check = true"
}

launch() {
    configure "$1" >"n$1.hcl"
    exec nomad agent -server -node "n$1" -data-dir "$PWD/n$1" -bind "$NET.$1" \
        -bootstrap-expect "${#MEMBERS[@]}" -config "n$1.hcl"
}

log_in() { TOKEN=$(api 1 /v1/acl/bootstrap -X PUT | jq -r .SecretID) && export NOMAD_TOKEN=$TOKEN; }
point_at() { export NOMAD_ADDR=$(address "$1"); }
use_tls() { export NOMAD_CACERT=$PWD/ca.pem NOMAD_CLIENT_CERT=$PWD/client.pem NOMAD_CLIENT_KEY=$PWD/client.key; }
write() { quietly nomad var put -force key "value=$RANDOM"; }
put() { quietly nomad var put "$1" "value=$2"; }
get() { api "$1" "/v1/var/$2?stale" | jq -r .Items.value; }
member_id() { echo "$(<"n$1/server/node-id")"; }

transfer() { nomad operator raft transfer-leadership -peer-id="$(member_id "$1")"; }

# Nomad has no command by which a server leaves: it is stopped, and the others are told that it is gone for good.
remove() { stop "$1"; wait_for nomad server force-leave "n$1.global"; }
expel() { nomad operator raft remove-peer -peer-id="$(member_id "$1")"; }
