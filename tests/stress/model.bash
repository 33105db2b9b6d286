# The rounds of the model check (model.bats). For another store, replace fill_store and compare_store.
# shellcheck disable=SC2154

: "${SEED:=1}" "${OPERATIONS:=60}" "${WITHOUT:=}"

twin() {
    "$CV_ROOT/tests/support/tools/model-twin" "$@" 3>&-
}

# Small blocks bring their boundaries within reach. A killed worker keeps its files open until its session ends.
# Each worker is a host, so written data has two replicas.
three_workers() {
    echo "again: SEED=$SEED OPERATIONS=$OPERATIONS FILTER='$BATS_TEST_DESCRIPTION' tests/support/run-bats ${BATS_TEST_FILENAME#"$CV_ROOT/"}"
    mkdir c m2 reference second third
    printf 'master:\n  block_bytes: 1MiB\n  session_timeout_ms: 10s\n' >c/host.yaml
    up --gateway >exports
    # shellcheck disable=SC1091
    . ./exports
    TOKEN=$(c auth token local-s3)
    export TOKEN
    local name options
    for name in third second; do
        options=(-c c/curvine.yaml --set worker.dirs="[SSD:1GiB]$PWD/$name" --set worker.socket="$PWD/$name.sock"
            --set worker.http_port=0 --set worker.host="$name")
        second_id=$(cv-worker format "${options[@]}" --cluster "$(c cluster status --json | jq -r .cluster)")
        start "$name" cv-worker "${options[@]}"
        until_ok 20 grep -q registered "$name.log"
    done
    rounds=0
}

mount_twice() {
    c --set fuse.crashes_max=1000 mount :/s m
    c --set fuse.crashes_max=1000 mount :/s m2
}

round() {
    twin change reference m,m2 "$SEED-$kind-${store:-}-$((rounds += 1))" "$OPERATIONS" --kind "$kind" --cv "cv --dir c --timeout 60s" --path :/s \
        --library "env CURVINE_CONFIG=$PWD/c/curvine.yaml $CV_TOOLS/cv-library" --gateway --without "$WITHOUT"
}

# The first worker gets memory and a slow disk. Each further call replaces that disk, so its blocks move during the next round.
change_volumes() {
    local dirs="\"[MEM:16MiB]$PWD/mem\", \"[SSD:16MiB]$PWD/c/worker\", \"[HDD:1GiB]$PWD/hdd$rounds\""
    sed -i "s|^  dirs:.*|  dirs: [$dirs]|" c/curvine.yaml
    kill -HUP "$(pid_of worker)"
    until_ok 20 test -e "hdd$rounds/volumes"
}

drain_a_worker() {
    c node drain "$second_id"
    c node resume "$second_id"
}

rounds_with_failures() {
    [ -z "${tiers:-}" ] || change_volumes
    round
    [ -z "${tiers:-}" ] || change_volumes
    kill_and_start master
    round
    drain_a_worker
    round
    [ -z "${tiers:-}" ] || change_volumes
    kill -9 "$(pid_of worker)"
    round
    cluster_start >/dev/null
    round
    twin compare reference m,m2
}

without_store() { # KIND COMMAND...
    kind=$1
    three_workers
    c "${@:2}"
    mount_twice
    rounds_with_failures
    c fsck
}

# A removed file keeps its object until its last close is known, so this may have to wait.
store_is_equal() {
    c trash purge :/s >/dev/null 2>&1 || true
    c --timeout 60s sync flush >/dev/null || return
    compare_store
}

compare_store() {
    [ "$store" = s3 ] || { twin compare reference m,m2 store; return; }
    rm -rf copy && remote copy b:data copy && remote lsjson -R --disable ListR --metadata b:data >listing &&
        twin compare reference m,m2 copy listing
}

# rclone writes no markers for directories.
fill_store() {
    mkdir -p reference/a/b reference/c
    for name in a/b/c a/d c/latest d; do seq "$((${#name} ** 5))" >"reference/$name"; done
    touch -d @1500000000 reference/a/b/c reference/c/latest
    if [ "$store" = s3 ]; then
        s3_start data
        remote copy --metadata reference b:data
        from=(s3://data "${s3_params[@]}" --param part_size=5MiB)
    else
        cp -a reference store
        from=("file://$PWD/store")
    fi
}

with_store() { # KIND STORE OPTION...
    kind=$1 store=$2
    three_workers
    fill_store
    c mount "${from[@]}" :/s --param fence=2s "${@:3}"
    [ "$kind" != fs ] || c trash keep :/s 24h
    mount_twice
    c load -r --everywhere :/s # so each history has blocks that came from a peer
    c verify -r --quick --everywhere :/s
    rounds_with_failures
    until_ok 60 store_is_equal
    c diff :/s
    c fsck

    c umount m
    c umount m2
    c umount --wait :/s
    c mount "${from[@]}" :/s --param fence=2s "${@:3}"
    [ "$kind" != fs ] || c trash keep :/s 24h
    mount_twice
    round
    until_ok 60 store_is_equal
}
