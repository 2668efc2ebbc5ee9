# Consul. The functions are described in cluster.sh.

PORT=8500 TLS_PORT=8501 PEER_PORT=8300 METRICS='/v1/agent/metrics?format=prometheus' DATABASE=raft/raft.db
source "$HERE/consul-and-nomad.sh"

configure() {
    echo "retry_join = [$(printf "\"$NET.%s\"," "${MEMBERS[@]}")]"
    [[ -z $TLS ]] || printf '%s\n' verify_{incoming,outgoing,server_hostname}=true \
        'ca_file = "ca.pem"' 'cert_file = "server.pem"' 'key_file = "server.key"'
    [[ $TLS != all ]] || echo "ports { http = -1, https = $TLS_PORT }"
    [[ -z $AUTH ]] || echo 'acl { enabled = true, default_policy = "deny" }'
    [[ -z $PROMETHEUS ]] || echo 'telemetry { prometheus_retention_time = "60s" }'
    echo "disable_update_check = true"
}

launch() {
    configure >"n$1.hcl"
    exec consul agent -server -node "n$1" -data-dir "$PWD/n$1" -bind "$NET.$1" -client "$NET.$1" \
        -bootstrap-expect "${#MEMBERS[@]}" -config-file "n$1.hcl"
}

log_in() { TOKEN=$(api 1 /v1/acl/bootstrap -X PUT | jq -r .SecretID) && export CONSUL_HTTP_TOKEN=$TOKEN; }
point_at() { export CONSUL_HTTP_ADDR=$(address "$1"); }

use_tls() {
    export CONSUL_CACERT=$PWD/ca.pem CONSUL_CLIENT_CERT=$PWD/client.pem CONSUL_CLIENT_KEY=$PWD/client.key
    export CONSUL_TLS_SERVER_NAME=server.dc1.consul
}

write() { consul kv put key value; }
put() { consul kv put "$1" "$2"; }
get() { consul kv get -stale -http-addr "$(address "$1")" "$2"; }
member_id() { echo "$(<"n$1/node-id")"; }

remove() { consul leave -http-addr "$(address "$1")"; }
expel() { consul operator raft remove-peer -id="$(member_id "$1")"; }
