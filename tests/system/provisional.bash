# Two mounts that make provisional changes, and a tree for them: `load provisional` after `load own-cluster`.

FILES=40

# A batch of provisional changes stays open for 5 s, so that a slow machine does not add entries.
hosts_up() { # LEASE [OPTIONS OF cv local up]
    up "${@:2}"
    set_master lease_ms "$1\n  max_unreplicated_ms: 10s"
    host a
    host b
    A=$CLUSTER/a B=$CLUSTER/b
}

make_tree() {
    local n
    mkdir -p tree/{x,y}
    for n in $(seq $((FILES / 2))); do head -c $((n * n * 80)) /dev/urandom | tee "tree/x/$n" >"tree/y/$n"; done
    chmod 755 tree/x/*
    tar cf tree.tar tree
}
