# etcd. The functions are described in cluster.sh.

PORT=2379 PEER_PORT=2380 METRICS=/metrics DATABASE=member/snap/db HEALS= ROLLING_SECONDS=30

peer_url() { echo "http${TLS:+s}://$NET.$1:$PEER_PORT"; }
named_peer() { echo "n$1=$(peer_url "$1")"; }

STATE=new
SETTINGS=() # Further flags for all members, without their dashes.
WAL_DIR=    # Is set if the write-ahead logs have directories of their own.
BASE=$PWD   # The directory of the data, as the settings name it.
ADVERTISED= # The URL for clients that all members advertise, if they do not use their own.

# Prints the flags of member N, without their dashes.
settings() {
    local pki=$PWD
    [[ $SUPERVISOR != kubeadm ]] || pki=/etc/kubernetes/pki/etcd
    local tls=(client-cert-auth=true "trusted-ca-file=$pki/ca.pem" "cert-file=$pki/server.pem" "key-file=$pki/server.key")
    printf '%s\n' "name=n$1" "data-dir=$BASE/n$1" ${WAL_DIR:+"wal-dir=$BASE/wal$1/wal"} "${SETTINGS[@]}" \
        listen-client-urls="$(address "$1")" advertise-client-urls="${ADVERTISED:-$(address "$1")}" \
        {listen,initial-advertise}-peer-urls="$(peer_url "$1")" \
        "initial-cluster=$(joined , $(each named_peer))" "initial-cluster-state=$STATE"
    [[ -z $TLS ]] || printf 'peer-%s\n' "${tls[@]}"
    [[ $TLS != all ]] || printf '%s\n' "${tls[@]}"
}

# Writes the settings of member N, once. From then on, only the printed commands change them.
install_member() {
    local name value
    mkdir -p "m$1"/etc/{default,kubernetes/{manifests,pki/etcd}} "wal$1"
    if [[ $SUPERVISOR == kubeadm ]]; then
        cp ca.pem server.pem server.key "m$1/etc/kubernetes/pki/etcd"
        { printf '%s\n' spec: '  containers:' '  - command:' '    - etcd'; settings "$1" | sed 's/^/    - --/'; } >"$(manifest "$1")"
    else
        settings "$1" | while IFS== read -r name value; do
            name=${name//-/_}
            echo "ETCD_${name^^}=$value"
        done >"m$1/etc/default/$UNIT"
    fi
}

launch() {
    [[ -e m$1 ]] || install_member "$1"
    case $SUPERVISOR in
        kubeadm) enter "$1" $(sed -n 's/^    - //p' "$(manifest "$1")") ;;
        k3s) exec > >(sed -u "s/^/$(date -u '+%b %d %T') n$1 k3s[1]: /") 2>&1 ;;
    esac
    exec env $(cat $(environment_files "$1")) etcd
}

bootstrap() {
    [[ $AUTH ]] || return 0
    wait_for each serves
    etcdctl user add root:secret
    etcdctl user grant-role root root
    etcdctl auth enable
    export ETCDCTL_USER=root:secret
}

point_at() { export ETCDCTL_ENDPOINTS=$(joined , $(for n; do address "$n"; done)); }
use_tls() { export ETCDCTL_CACERT=$PWD/ca.pem ETCDCTL_CERT=$PWD/client.pem ETCDCTL_KEY=$PWD/client.key; }
leads() { [[ $(api "$1" /metrics) == *$'\netcd_server_is_leader 1'* ]]; }
serves() { quietly api "$1" /health; }
write() { etcdctl put key value; }
put() { etcdctl put "$1" "$2"; }
get() { (point_at "$1"; etcdctl get --consistency=s --print-value-only "$2"); }

is_healthy() {
    etcdctl endpoint health --cluster && [[ -z $(etcdctl alarm list) ]] &&
        (($(etcdctl member list | wc -l) == ${#MEMBERS[@]}))
}

member_id() {
    local id name
    etcdctl member list | while IFS=', ' read -r id _ name _; do [[ $name != "n$1" ]] || echo "$id"; done
}

transfer() { etcdctl move-leader "$(member_id "$1")"; }

# etcd refuses to change its members until they have all been connected for five seconds.
add() { STATE=existing; wait_for etcdctl member add "n$1" --peer-urls="$(peer_url "$1")"; }
remove() { wait_for etcdctl member remove "$(member_id "$1")"; }
expel() { remove "$1"; }

# Overwrites one key, so that it is history that fills the database, and compacting frees it.
fills_up() {
    while head -c 150000 /dev/urandom | base64 | etcdctl put big; do :; done
    [[ $(etcdctl alarm list) == *NOSPACE* ]]
}

# Changes the value of a key in the database of member N, as a bad disk would. The member does not notice.
corrupt() {
    stop "$1"
    LC_ALL=C sed -i "s/precious-$2/poisoned-$2/g" "n$1/$DATABASE"
    start "$1"
}

# Lets these members lose a write: each gets its earlier database back, which claims to have all entries.
lose_write() {
    local n index offset
    # etcd commits its database ten times per second.
    sleep 1
    for n; do cp "n$n/$DATABASE" "old$n.db"; done
    put last precious
    sleep 1
    index=$(printf '%016x' "$(api 1 /v3/maintenance/status -d '{}' | jq -r .raftAppliedIndex)" | sed 's/../\\x&/g')
    for n; do
        stop "$n"
        for offset in $(grep -abo consistent_index "old$n.db" | cut -d: -f1); do
            printf "$index" | dd of="old$n.db" bs=1 seek=$((offset + 16)) conv=notrunc
        done
        cp "old$n.db" "n$n/$DATABASE"
        start "$n"
        wait_for serves "$n"
    done
}

has_corrupt_alarm() { [[ $(etcdctl alarm list) == *CORRUPT* ]]; }
make_leader() { leads "$1" || { point_at "$(leader)"; transfer "$1"; false; }; }
