# The cases, each written once for all systems.

CASES=(idle dead-follower quota sealed wiped-disk damaged-database removed-member expired-certificates paused-leader
    transfer rolling-restart client-certificates two-members-removed rare-writes restarted replaced tls auth damaged-log)

ETCD_CASES=(corrupt-leader corrupt-follower corrupt-two-of-three corrupt-two-of-five corrupt-at-start stale-alarm busy
    no-majority-left never-started separate-wal kubeadm k3s local-unit checks
    majority-behind uncompared-leader corrupt-stopped corrupt-and-quota same-client-url relative-paths peer-certificate)
CASES+=("${ETCD_CASES[@]}")

# Only etcd has a quota, and only Vault a seal. Consul 1.7 has no command that transfers the leadership.
declare -A ONLY_ON=([quota]=etcd [sealed]=vault [damaged-log]=vault [transfer]="etcd nomad vault")
for name in "${ETCD_CASES[@]}"; do ONLY_ON[$name]=etcd; done

CERTIFICATES=(--cacert ca.pem --cert client.pem --key client.key)

diagnose_everything() { diagnose "$@" $(each address) $(each log); }

# Incidents.

case_quota() {
    SETTINGS=("quota-backend-bytes=$((4 << 20))")
    new_cluster
    affect "$LEADER"
    wait_for fills_up
    # With this variable, etcdctl refuses the flag --endpoints, and takes no snapshot.
    point_at "${MEMBERS[@]}"
    diagnose_with_variables $(each address) $(each log)
    expect_cause quota-exceeded
    # Advice for the future has no command; the write after the repair shows whether the commands were enough.
    by_hand() { :; }
    repair
}

case_dead_follower() {
    new_cluster
    affect "$FOLLOWER"
    stop "$FOLLOWER" KILL
    wait_for not is_healthy
    diagnose "$(address "$LEADER")"
    expect_cause server-down
    repair
}

case_sealed() {
    new_cluster
    affect "$FOLLOWER"
    # A standby refuses `vault operator seal`. In practice it is sealed because it restarted and nobody unsealed it.
    restart "$FOLLOWER"
    wait_for not is_healthy
    diagnose "$(address "$LEADER")"
    expect_cause sealed
    repair
}

pause() { kill -STOP "$(<"n$1.pid")"; sleep 18; kill -CONT "$(<"n$1.pid")"; }

case_paused_leader() {
    new_cluster
    affect "$LEADER"
    SOURCES=($(each address))
    watch_while 30 pause "$LEADER"
    expect_cause leader-paused
    # The pause is over, so advice on how to prevent the next one leaves nothing to do.
    by_hand() { :; }
    repair
}

# Where a system mends the fault by itself, the right answer is that the cluster is healthy.
expect_cause_unless_it_heals() {
    if [[ $HEALS == *"$1"* ]]; then
        settle
        diagnose_everything
        expect_healthy
    else
        wait_for not is_healthy
        diagnose_everything
        expect_cause "$1"
        repair
    fi
}

case_wiped_disk() {
    new_cluster
    affect "$FOLLOWER"
    stop "$FOLLOWER" KILL
    rm -r "n$FOLLOWER"/*
    start "$FOLLOWER"
    # A Vault server joins again by itself, and then only waits to be unsealed.
    expect_cause_unless_it_heals "$([[ $SYSTEM == vault ]] && echo sealed || echo data-lost)"
}

case_damaged_database() {
    new_cluster
    affect "$FOLLOWER"
    stop "$FOLLOWER" KILL
    # The two header pages stay intact, so that the file opens and the damage is found inside it.
    dd if=/dev/zero of="n$FOLLOWER/$DATABASE" bs=4096 seek=2 count=256 conv=notrunc
    start "$FOLLOWER"
    wait_for not is_running "$FOLLOWER"
    expect_cause_unless_it_heals data-damaged
}

case_damaged_log() {
    new_cluster
    affect "$FOLLOWER"
    stop "$FOLLOWER" KILL
    dd if=/dev/zero of="n$FOLLOWER/raft/raft.db" bs=4096 count=4 conv=notrunc
    start "$FOLLOWER"
    wait_for not is_running "$FOLLOWER"
    expect_cause_unless_it_heals data-damaged
}

case_removed_member() {
    new_cluster
    affect "$FOLLOWER"
    expel "$FOLLOWER"
    wait_for not serves "$FOLLOWER"
    expect_cause_unless_it_heals member-removed
}

complains_of_certificate() { [[ $(cat $(each log)) =~ certificate\ has\ expired|(bad|expired)\ certificate ]]; }

case_expired_certificates() {
    TLS=${EXPIRING_TLS:-peers}
    new_cluster
    affect "${MEMBERS[@]}"
    issue server '1 second ago'
    take_up_certificates
    local options=()
    if [[ $TLS == all ]]; then options=("${CERTIFICATES[@]}"); fi
    wait_for not write
    wait_for complains_of_certificate
    diagnose_everything "${options[@]}"
    expect_cause certificate-expired
    by_hand() { issue server tomorrow; }
    # etcd 3.4 gives its hashes only at the port for peers.
    repair "${CERTIFICATES[@]}"
}

# Members of etcd whose data differs.

# The repair must not copy the leader's damage, neither to a member nor into the backup.
case_corrupt_leader() {
    SETTINGS=(experimental-corrupt-check-time=5s)
    new_cluster
    affect 2
    corrupt 2 b
    wait_for make_leader 2
    wait_for has_corrupt_alarm
    diagnose "$(address 1)" $(each log)
    expect_cause data-differs
    expect_servers 2
    expect_short_report "$(address 1)" $(each log)
    repair
    grep -q precious-b backup-*.db || fail "the backup has the damaged value"
}

# No alarm tells of it, and the history is compacted up to the latest revision.
case_corrupt_follower() {
    new_cluster
    affect "$FOLLOWER"
    corrupt "$FOLLOWER" b
    settle
    etcdctl compact --physical "$(etcdctl put key value -w json | jq .header.revision)"
    diagnose_everything
    expect_cause data-differs
    expect_servers "${AFFECTED[0]}"
    repair
}

case_corrupt_two_of_three() {
    new_cluster
    corrupt 1 a
    corrupt 2 b
    settle
    diagnose_everything
    expect_cause data-differs
    expect_servers
    expect_no_repair
}

# While the first is replaced, the second must not lead, and the alarm must stay.
case_corrupt_two_of_five() {
    MEMBERS=(1 2 3 4 5) SETTINGS=(experimental-corrupt-check-time=5s)
    new_cluster
    affect 1 2
    corrupt 1 b
    corrupt 2 b
    wait_for make_leader 2
    wait_for has_corrupt_alarm
    diagnose_everything
    expect_servers 1 2
    expect_remaining data-differs
    follow_report 'check|backup|repair'
    point_at 3
    has_corrupt_alarm || fail "the alarm was disarmed while n2 is damaged"
    wait_for names_only 2
    repair
}

names_only() { diagnose_everything; holds ".causes[0] | .servers == [\"$NET.$1:$PORT\"] and .safety.verdict == \"safe\"" <"$OUT"; }

# With this check, which kubeadm turns on, the damaged member refuses to start.
case_corrupt_at_start() {
    # Only a snapshot tells it its peers early enough.
    SETTINGS=(experimental-initial-corrupt-check=true snapshot-count=2)
    new_cluster
    affect "$FOLLOWER"
    corrupt "$FOLLOWER" b
    wait_for not is_running "$FOLLOWER"
    diagnose_everything
    expect_cause data-differs
    expect_servers "$FOLLOWER"
    repair
}

# The hashes are equal as far as they reach, and only n1 has the last write.
case_majority_behind() {
    new_cluster
    wait_for make_leader 1
    lose_write 2 3
    wait_for each serves
    diagnose_everything
    expect_cause data-differs
    expect_servers
    expect_no_repair
    expect "that n1 is ahead" '.causes[0].safety.reason | test("behind n1")'
}

# A new member would get the leader's damage.
case_uncompared_leader() {
    new_cluster
    corrupt 2 b
    wait_for make_leader 2
    affect 3
    stop 3 KILL
    rm -r n3/*
    start 3
    wait_for not is_running 3
    diagnose_everything --no-hashes
    expect_cause data-lost
    expect_no_repair
}

# The operator asks again in the middle of the repair.
case_corrupt_stopped() {
    SETTINGS=(experimental-corrupt-check-time=5s)
    new_cluster
    affect 2
    corrupt 2 b
    wait_for make_leader 1
    wait_for has_corrupt_alarm
    stop 2
    diagnose_everything
    expect_cause data-differs
    expect_servers 2
    repair
}

case_corrupt_and_quota() {
    SETTINGS=("quota-backend-bytes=$((4 << 20))")
    new_cluster
    affect 2
    corrupt 2 b
    wait_for make_leader 1
    wait_for fills_up
    diagnose_everything
    expect_servers 2
    expect_remaining quota-exceeded
    follow_report 'check|backup|repair'
    wait_for can_repair quota-exceeded
    by_hand() { :; }
    repair
}

can_repair() { diagnose $(each address); holds ".causes[0] | .name == \"$1\" and .safety.verdict == \"safe\"" <"$OUT"; }

case_same_client_url() {
    ADVERTISED=$(address 1)
    new_cluster
    affect 2
    corrupt 2 b
    settle
    diagnose "$(address 1)" $(each log)
    expect_cause data-differs
    expect_servers 2
    repair
}

# etcd logs the paths as it got them.
case_relative_paths() {
    WAL_DIR=yes BASE=.
    case_damaged_database
}

case_peer_certificate() {
    TLS=peers
    new_cluster
    diagnose_everything "${CERTIFICATES[@]}"
    expect_healthy
    expect "a warning" 'any(.warnings[]; test("certificate for peers"))'
    if grep 'rejected connection.*\(tls\|certificate\)' $(each log); then fail "the diagnosis has left an error in a log"; fi
}

case_stale_alarm() {
    new_cluster
    api 1 /v3/maintenance/alarm -d '{"action": "ACTIVATE", "alarm": "CORRUPT", "memberID": "1"}'
    diagnose_everything
    expect_cause stale-alarm
    repair
}

write_and_compact() {
    while :; do
        for _ in {1..20}; do api 1 /v3/kv/put -d '{"key": "a2V5"}' >put.json; done
        etcdctl compact "$(jq -r .header.revision put.json)"
    done
}

case_busy() {
    new_cluster
    write_and_compact &
    for _ in {1..10}; do
        diagnose --for 1s "$(address 1)"
        expect "equal hashes" '[.members[].has_good_data] == [true, true, true]'
    done
}

# Other repairs of etcd, and other ways to run it.

case_no_majority_left() {
    new_cluster
    affect 1 2
    stop 1 KILL
    stop 2 KILL
    dd if=/dev/zero of="n1/$DATABASE" bs=4096 seek=2 count=256 conv=notrunc
    start 1
    wait_for not is_running 1
    diagnose_everything
    expect_cause data-damaged
    expect_no_repair
}

case_never_started() {
    new_cluster
    add 4
    diagnose "$(address "$LEADER")"
    expect_cause stale-voters
    repair
}

case_separate_wal() { WAL_DIR=yes; case_damaged_database; }

case_kubeadm() {
    SUPERVISOR=kubeadm TLS=all
    new_cluster
    AFFECTED=(1)
    corrupt 1 b
    wait_for make_leader 1
    kubelet 1 &
    diagnose "${CERTIFICATES[@]}" "$(address 1)"
    expect_cause data-differs
    expect_short_report "${CERTIFICATES[@]}" "$(address 1)"
    repair "${CERTIFICATES[@]}"
}

case_k3s() {
    SUPERVISOR=k3s UNIT=k3s
    new_cluster
    AFFECTED=("$FOLLOWER")
    stop "$FOLLOWER" KILL
    diagnose "$(address "$LEADER")" $(each log)
    expect_cause server-down
    repair
}

# The unit is found in the control group of a server on this machine.
case_local_unit() {
    UNIT=etcd-main
    new_cluster
    AFFECTED=("$FOLLOWER")
    stop "$FOLLOWER" KILL
    echo "0::/system.slice/$UNIT.service" >cgroup
    printf '%s\n' '#!/bin/sh' "exec unshare -rm sh -c 'mount --bind cgroup /proc/$(<"n$LEADER.pid")/cgroup && exec \"\$@\"' sh $RAFTLAB \"\$@\"" >in-unit
    chmod +x in-unit
    RAFTLAB=./in-unit diagnose "$(address "$LEADER")"
    expect_cause server-down
    repair
}

# The commands that only look at a machine. One line of a log is enough to have each printed.
case_checks() {
    local line
    AFFECTED=(1) SITE=(--data-dir "$PWD")
    for line in 'wal: no space left on device' 'cannot open database: no locks available' 'bind: address already in use' \
        'open /var/lib/etcd: permission denied' 'wal: sync duration of 9.1s, expected less than 1s' \
        'dial tcp 192.0.2.1:2380: x509: certificate has expired' 'soft lockup' 'runtime: out of memory'; do
        echo "2026-01-10 10:00:00.000000 W | etcdserver: $line" >n1.log
        diagnose n1.log
        follow_report check
    done
}

# Things that look like incidents and are none.

case_client_certificates() {
    TLS=all
    new_cluster
    local n
    for n in "${MEMBERS[@]}"; do curl -s --noproxy '*' "$(address "$n")$METRICS" >"n$n.prom" || true; done
    OUT=empty-pages.json
    diagnose n?.prom
    expect_refusal 65
    OUT=without-certificates.json
    diagnose $(each address)
    expect_refusal 69
    OUT=diagnosis.json
    diagnose "${CERTIFICATES[@]}" $(each address)
    expect_healthy
}

case_two_members_removed() {
    MEMBERS=(1 2 3 4 5)
    new_cluster
    retire 5
    retire 4
    diagnose_everything
    expect_healthy
}

write_late() { sleep 16; write; }

case_rare_writes() {
    PROMETHEUS=on
    new_cluster
    SOURCES=($(each address))
    watch_while 25 write_late
    expect_healthy
}

hand_over() { transfer "$FOLLOWER"; wait_for not leads "$LEADER"; }

case_transfer() {
    new_cluster
    SOURCES=($(each address) $(each log))
    watch_while 25 hand_over
    expect_planned
}

restart_with_care() { restart "$1"; unlock "$1"; settle; }

case_rolling_restart() {
    new_cluster
    SOURCES=($(each address) $(each log))
    watch_while "$ROLLING_SECONDS" each restart_with_care
    expect_planned
}

# Healthy but untidy clusters. The arguments are the command that diagnoses the running cluster.

expect_no_alarm() {
    "$@"
    expect_healthy
    OUT=logs-alone.json
    diagnose $(each log)
    expect "no cause" '.health | IN("healthy", "no-fault", "undecided")'
}

case_idle() { new_cluster; expect_no_alarm diagnose_everything; }
case_restarted() { new_cluster; each stop; each start; each unlock; settle; expect_no_alarm diagnose_everything; }

case_replaced() {
    new_cluster
    retire "$FOLLOWER"
    MEMBERS+=(4)
    add 4
    start 4
    unlock 4
    settle
    expect_no_alarm diagnose_everything
}

case_tls() { TLS=all; new_cluster; point_at "${MEMBERS[@]}"; expect_no_alarm diagnose_with_variables; }
case_auth() { AUTH=on; new_cluster; point_at "${MEMBERS[@]}"; expect_no_alarm diagnose_with_variables; }
