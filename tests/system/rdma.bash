# A cluster with RDMA, and clients that believe they are on another host: `load rdma` after `load own-cluster`.

with_rdma() { # PROVIDER [OPTION OF cv local up...]
    needs_root "another boot id"
    printf 'worker:\n  rdma: %s\n' "$1" >"$CLUSTER/host.yaml"
    cat /proc/sys/kernel/random/uuid >boot
    head -c 8M /dev/urandom >large
    up "${@:2}"
}

elsewhere=(unshare --mount sh -c 'mount --bind boot /proc/sys/kernel/random/boot_id && exec "$@"' -)
far() { "${elsewhere[@]}" cv --dir "$CLUSTER" "$@"; }
count() { worker_metric "curvine_rpc_$1_total"; }
