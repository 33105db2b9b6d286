#!/usr/bin/env bats
# A bucket of ten billion objects, read for years: the masters forget the names that are not cached.
# run-bats: 60 s
load ../lib
load ../gateway
load ../inventory

# It has ten million directories of 1,000 objects each. The first holds the hot set.
begin() { # NAMES_MAX [OPTION...]
    mock_start inventory --samples 10000000000
    count_anew
    cluster_start --capacity 64MiB "${@:2}"
    c config set master.names_max="$1" master.forget_after_ms=1s master.flush_interval_ms=500ms
    c mount s3://data :/data --param endpoint="$s3_endpoint" --param credentials=none --param max_staleness=never
}

directory() { # NUMBER
    printf n%08d "$1"
}

leader_metric() {
    local suffix
    suffix=$(leader_suffix) || return
    metric_at "$(http_ports master "$CLUSTER/curvine$suffix.yaml")" "$@"
}

names_are_at_most() {
    local names
    names=$(leader_metric curvine_master_inodes) && echo "$names names" && [ "$names" -le "$1" ]
}

directories_are_at_most() {
    local directories
    directories=$(leader_metric curvine_master_directories) && echo "$directories directories" && [ "$directories" -le "$1" ]
}

# A job lists new directories, far from those of other months, and reads 100 of their objects. Another one uses the mount.
month() { # NUMBER DIRECTORIES
    local k paths=() objects
    for ((k = 0; k < $2; k++)); do paths+=(":/data/$(directory $(($1 * 800000 + k)))"); done
    [ "$(c fs ls "${paths[@]}" | grep -c jpg)" = $(($2 * 1000)) ]
    c load -r --include '0??-*' "${paths[0]}"
    objects=("m/${paths[0]#:/data/}"/00*)
    [ "$(cat "${objects[@]}" | cksum)" = "$(c fs cat "${objects[@]/#m/:/data}" | cksum)" ]
    for ((k = 1000; k < 1002 + $2 / 4; k++)); do [ -d "m/$(directory $(($1 * 800000 + k)))" ]; done
}

# A remount makes the kernel drop the names of this mount that no program holds, as a lack of memory does. Only root may remount.
shrink_kernel_cache() {
    if [ "$(id -u)" = 0 ]; then mount -i -o remount m; else c umount m && c mount :/data m; fi
}

# The bound holds two months, and the hot set. A line of "figures" has the names, and the bytes of the database and of a backup.
years() { # MONTHS DIRECTORIES
    local n hot bound=$((2 * $2 * 1000 + 1000))
    begin "$bound" --masters 3
    mount_data
    mkdir idle
    c mount :/data idle
    exec 8<"idle/$(directory 5)" # as a working directory that nobody uses for months
    mapfile -t hot < <(c fs ls ":/data/$(directory 0)" | grep -o '0[0-3].-[0-9a-f]*.jpg' | sed "s|^|/$(directory 0)/|")
    [ "${#hot[@]}" = 40 ]
    c fs cat "${hot[@]/#/:/data}" | cksum >first
    for ((n = 1; n <= $1; n++)); do
        month "$n" "$2"
        shrink_kernel_cache
        if ((n % 6 == 3)); then
            kill_leader
            cluster_start
        elif ((n % 6 == 4)); then
            restart_cluster
        fi
        until_ok 60 names_are_at_most "$bound"
        count_anew
        c fs cat "${hot[@]/#/:/data}" | cksum | diff - first
        cat "${hot[@]/#/m}" | cksum | diff - first
        [ "$(requests GET)" = 0 ]
        [ "$1" = 12 ] || continue
        c backup "$PWD/backup-$n"
        echo "$(leader_metric curvine_master_inodes) $(leader_metric curvine_master_directories)" \
            "$(leader_metric curvine_master_database_file_bytes) $(du -sb "backup-$n" | cut -f 1)" >>figures
    done
    c config set master.names_max=1
    shrink_kernel_cache
    until_ok 60 directories_are_at_most $(($1 + 4)) # those with cached files, the held one, and the two at the top
    [ "$(ls /dev/fd/8/ | wc -l) $(ls "m/$(directory 800000)" | wc -l)" = "1000 1000" ]
    exec 8<&-
    c fsck
}

# Unlike cv local down, this leaves the mounts running.
restart_cluster() {
    local pid pids
    mapfile -t pids < <(c local status --json | jq '.[] | select(.daemon | test("master|journal")) | .pid // empty')
    pid=$(pid_of worker)
    kill "$pid"
    until_ok 20 gone "$pid"
    kill -KILL "${pids[@]}"
    for pid in "${pids[@]}"; do until_ok 20 gone "$pid"; done
    cluster_start
}

@test "four months: the names stay within their bound, and the hot set costs no GET" {
    years 4 1
}

# bats test_tags=long
@test "twelve months: the database and the backup stop growing" {
    years 12 40
    sed 's/^/# /' figures >&3
    awk '$3 > 16e6 || $4 > 16e6 { exit 1 }' figures # 200 bytes for each name of the bound. All 480,000 would take 45 MB
}

files_are_at_most() {
    local files=$(($(master_metric curvine_master_inodes) - $(master_metric curvine_master_directories)))
    echo "$files files"
    [ "$files" -le "$1" ]
}

has_forgotten_more_than() {
    [ "$(master_metric curvine_master_names_forgotten_total)" -gt "$1" ]
}

# Older kernels keep what they have cached until they lack memory.
kernel_prunes() {
    printf '6.18\n%s\n' "$(uname -r)" | sort -VC
}

@test "a bind mount of one file outlasts the forgetting of its neighbours" {
    needs_root "for a bind mount"
    begin 1
    c config set master.forget_after_ms=1h
    mount_data
    local files=("m/$(directory 1)"/*)
    touch bound
    mount --bind "${files[7]}" bound
    kernel_prunes || shrink_kernel_cache
    c config set master.forget_after_ms=1s
    until_ok 60 files_are_at_most 1
    run sh -c "cksum <bound"
    umount bound
    [ "$output" = "$(c fs cat ":/data/${files[7]#m/}" | cksum)" ]
}

@test "programs on a mount notice nothing, and cached and pinned files keep their names" {
    begin 1 --workers 2
    mount_data
    local a b files forgotten
    mkdir root
    c mount ":/data/$(directory 3)" root
    a=$(directory 1) b=$(directory 2)
    files=("m/$a"/*)
    cat "${files[@]:0:50}" | cksum >first # the mount begins a catalog
    stat -c %i "${files[@]:0:50}" >inodes
    c pin ":/data/${files[100]#m/}"
    exec 8<"m/$(directory 4)" # as a working directory in which nothing was used yet
    cd "m/$b"
    ls >"$BATS_TEST_TMPDIR/listed"
    {
        c free ":/data/$b/$(head -n 1 "$BATS_TEST_TMPDIR/listed")"
        kernel_prunes || { needs_root "to shrink the kernel's cache" && mount -i -o remount "$BATS_TEST_TMPDIR/m"; }
        until_ok 40 files_are_at_most 200
        [ "$(wc -c <&7)" -ge 20000 ]
    } 7<"$(head -n 1 "$BATS_TEST_TMPDIR/listed")"
    forgotten=$(master_metric curvine_master_names_forgotten_total)
    c fs stat ":/data/$(directory 9999999)" # no mount has this one
    until_ok 40 has_forgotten_more_than "$forgotten"
    [ "$(ls "$BATS_TEST_TMPDIR/root" | wc -l) $(ls /dev/fd/8/ | wc -l)" = "1000 1000" ]
    exec 8<&-
    c umount "$BATS_TEST_TMPDIR/root"
    [ -s "$(tail -n 1 "$BATS_TEST_TMPDIR/listed")" ]
    ls | diff - "$BATS_TEST_TMPDIR/listed"
    cd "$BATS_TEST_TMPDIR"
    count_anew
    stat -c %i "${files[@]:0:50}" | diff - inodes
    c load --check --require-all ":/data/${files[100]#m/}"
    [ "$(requests GET)" = 0 ]
    cat "${files[@]:0:50}" | cksum | diff - first
    [ "$(grep -cE '^(PUT|POST|DELETE) ' inventory.log)" = 0 ]
}

# The reader pauses when it knows its files, and goes on when NAME.go exists.
start_paused() { # NAME [VARIABLE=VALUE...]
    c fs ls -R :/set >/dev/null
    start "$1" env CURVINE_CONFIG="$CLUSTER/curvine.yaml" PAUSE="$1.go" "${@:2}" "$CV_TOOLS/cv-epoch" read :/set 200 2 1
    until_ok 30 grep -q paused "$1.log"
}

@test "samplers and readers without handles get the right bytes of files that were forgotten meanwhile" {
    begin 1
    mkdir set
    "$CV_TOOLS/cv-epoch" write set 200 2
    c mount "file://$PWD/set" :/set --param max_staleness=never
    c config set master.forget_after_ms=1h
    start_paused batch TICKETS=ahead RANKS=1
    start_paused tickets TICKETS=1 WARM=1
    start_paused catalog WARM=1
    c free -r :/set
    c config set master.forget_after_ms=1s
    until_ok 60 files_are_at_most 0
    for reader in batch tickets catalog; do
        touch "$reader.go"
        until_ok 30 grep -E '^[0-9]+ 200 |^cv-epoch' "$reader.log"
        grep -E '^[0-9]+ 200 ' "$reader.log"
    done
}

refuses_new() {
    [ "$(master_metric curvine_master_refuses_new)" = 1 ]
}

@test "a full master forgets by itself, and every command that frees space works there" {
    begin 0
    c fs ls ":/data/$(directory 1)" ":/data/$(directory 2)" >/dev/null
    c pin -r --include '00?-*' ":/data/$(directory 1)"
    c fs put "$BATS_TEST_FILENAME" :/file
    c config set master.disk_reserve_bytes=10TiB master.forget_after_ms=1h
    until_ok 20 refuses_new
    run -0 c free -r --names ":/data/$(directory 2)"
    has "forgot 1000 names"
    c unpin -r ":/data/$(directory 1)"
    c fs rm :/file
    c config set master.forget_after_ms=1s
    until_ok 40 files_are_at_most 10
    c free -r :/data --json | jq -e '.bytes > 0' # its directories are not completely listed
    c umount :/data
    until_ok 20 files_are_at_most 0
}

@test "a full master removes files and trees in writable directories that it has not listed" {
    mkdir -p store/{a,b,c/below,empty}
    echo data | tee store/{a,b,c,c/below}/{known,other}
    cluster_start --capacity 64MiB
    c mount "file://$PWD/store" :/data --rw
    mount_data
    c fs cat :/data/{a,b,c}/known
    c fs stat :/data/empty
    c config set master.disk_reserve_bytes=10TiB master.forget_after_ms=1h
    until_ok 20 refuses_new
    c fs rm :/data/a/known
    rm m/b/known
    c fs rm -r :/data/c
    rmdir m/empty
    until_ok 30 nothing_is_pending
    [ "$(find store -mindepth 1 | sort | xargs)" = "store/a store/a/other store/b store/b/other" ]
}

start_with_master_disk() { # SIZE
    needs_root "to have a small disk"
    cluster_start --capacity 64MiB
    c local down
    mkdir disk
    mount -t tmpfs -o size="$1" tmpfs disk
    mv "$CLUSTER/master" disk
    ln -s "$PWD/disk/master" "$CLUSTER/master"
    cluster_start
}

leave_free() { # MiB
    mount -o remount,size=$(($(df --output=used -B 1M disk | tail -n 1) + $1))M disk
}

# bats test_tags=long
@test "a master that names have filled reads new objects once it has made space" {
    start_with_master_disk 500M
    mock_start inventory --samples 10000000000
    c config set master.flush_interval_ms=500ms master.disk_reserve_bytes=16MiB
    c mount s3://data :/data --param endpoint="$s3_endpoint" --param credentials=none --param max_staleness=never
    leave_free $((16 + 6))
    for n in {1..500}; do c fs ls ":/data/$(directory "$n")" >/dev/null 2>said || break; done
    grep "No space left" said
    c config set master.forget_after_ms=1s
    until_ok 60 c load -r --include '000-*' ":/data/$(directory 9999999)"
    c local down
    umount disk
}

# A full master would refuse this command at once, so it starts while the disk still has space.
@test "a running listing stops with ENOSPC when the master's disk fills up, and works again when there is space" {
    start_with_master_disk 2G
    mock_start inventory --numbered wide/%07d 3000
    c config set master.forget_after_ms=1h
    c mount s3://data :/data --param endpoint="$s3_endpoint" --param credentials=none --param max_staleness=never
    touch hold
    start ls cv --dir "$CLUSTER" --timeout 5m fs ls :/data/wide
    until_ok 30 grep -q holding inventory.log
    leave_free 32 # below 64 MiB, the master does not write its database
    until_ok 30 refuses_new
    [ "$(master_metric curvine_master_disk_held)" = 1 ]
    rm hold
    until_ok 60 gone "${started[ls]}"
    stop ls
    [ "$stopped" = 1 ]
    grep "No space left" ls.log
    files_are_at_most 1000 # the first page
    leave_free 2048
    until_ok 30 c fs mkdir -p :/new
    [ "$(c fs ls :/data/wide | grep -cE ' [0-9]{7}$')" = 3000 ]
    c local down
    umount disk
}
