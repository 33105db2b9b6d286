# What the nodes of the lab share.

own_mounts() { # DIR
    mount -t tmpfs none /run
    mount -t tmpfs none /dev/shm
    mount --bind "$1/var-lib" /var/lib
    mount --bind "$1/var-log" /var/log
    mount --mkdir -t tmpfs none /var/lib/containerd
    mount -t sysfs none /sys
    mount -t cgroup2 none /sys/fs/cgroup
    # kubelet would set these for the whole machine. It sees files that have its values already.
    for pair in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
        kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
        file=$(mktemp -p /run)
        echo "${pair#*=}" >"$file"
        mount --bind "$file" "/proc/sys/${pair%=*}"
    done
    mount --make-rshared /
}

start_kubelet() { # ADDRESS [OPTION...]
    start kubelet --config "${KUBECONFIG%/*}/kubelet.yaml" --kubeconfig "$KUBECONFIG" --node-ip "$@"
    start kube-proxy --kubeconfig "$KUBECONFIG" --proxy-mode nftables --oom-score-adj 0 --conntrack-max-per-core 0 \
        --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0
}
