# Stands in for the machines of the servers, and for systemd and the kubelet on them. Machine N has an /etc of its own,
# mN/etc, so that a printed command finds its files at their real paths.

SUPERVISOR=systemd # Or kubeadm, or k3s.

# Becomes a command on machine N.
enter() {
    local etc=$PWD/m$1/etc
    mkdir -p "$etc"
    cp -an /etc/{alternatives,group,hosts,passwd} "$etc" || true
    exec unshare --map-root-user --mount sh -c 'mount --bind "$0" /etc && exec "$@"' "$etc" "${@:2}"
}

# Runs a line in a shell on machine N. Its requests to systemd are served when it has ended.
paste_on() {
    local requests=$PWD/m$1/requests request
    local prelude="systemctl() { echo \"\$*\" >>'$requests'; }; journalctl() { systemctl log \"\$2\"; }"
    (forget_tool_variables; enter "$1" timeout 150 bash -c "$prelude; $2" </dev/null) || return
    [[ -e $requests ]] || return 0
    request=$(<"$requests")
    rm "$requests"

    [[ $SUPERVISOR != kubeadm ]] || fail "with kubeadm, etcd has no unit: $2"
    case $request in
        "start $UNIT" | "stop $UNIT" | "restart $UNIT") "${request% *}" "$1" ;;
        "log $UNIT") tail -n 20 "n$1.log" ;;
        daemon-reload) cat "m$1/etc/systemd/system/$UNIT.service.d/"*.conf >"m$1/drop-ins" ;;
        *) fail "systemd cannot do this: $2" ;;
    esac
}

# Prints the files with the variables of the unit on machine N, in the order in which systemd reads them.
environment_files() {
    echo "m$1/etc/default/$UNIT"
    [[ ! -e m$1/drop-ins ]] || sed -n "s|^EnvironmentFile=|m$1|p" "m$1/drop-ins"
}

manifest() { echo "m$1/etc/kubernetes/manifests/etcd.yaml"; }

# Follows the manifest on machine N. Like the real one, it takes a while.
kubelet() {
    local had=yes has
    while sleep 3; do
        if [[ -e $(manifest "$1") ]]; then has=yes; else has=no; fi
        [[ $had$has != yesno ]] || stop "$1"
        [[ $had$has != noyes ]] || start "$1"
        had=$has
    done
}
