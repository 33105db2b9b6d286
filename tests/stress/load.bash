# What the loads share, after `load ../system/lib` and `load cluster`. The programs are those in $CV_BIN, which `make load`
# builds with sanitizers; their bounds are so small that things are evicted, swept and waited for all the time.
#
#   SEED             of the loads and, unless it is 1, of the bounds, too
#   LOAD_SECONDS     how long each load runs
#
#   load_begin CAPACITY ...     a cluster in $CLUSTER with these options of cv local up, its root mounted at ./mnt
#   load_end                    for teardown(): ends and removes it all; what it leaves of a failure is in build/load
#   load_clean                  no program said what it must never say
#   make_tree DIR FILES BYTES   and `read_tree MOUNTED-DIR FILES BYTES`, `write_files DIR FILES BYTES`: cv-bytes with seed and time
#   ended_well NAME             what was begun by `start` has ended, with 0; says what it said
#   kill_in_turn NAME...        kill -9 each of these daemons and start it again, until there is a file "enough".
#                               leading-NAME: that of the leader. paused-NAME: stop it for up to 3 s instead
#   kill_fuse                   kill -9 the mount at ./mnt
#   as_other_host CMD...        CMD with another boot id: clients that start in it read by messages, as those on other hosts do

: "${SEED:=1}" "${LOAD_SECONDS:=8}"
PATH=$CV_ROOT/build/tools:$PATH

# Containers of RocksDB, which is not built for the address sanitizer, look overflown to it.
export ASAN_OPTIONS=detect_container_overflow=0:detect_leaks=0 UBSAN_OPTIONS=print_stacktrace=1 TSAN_OPTIONS=halt_on_error=1

# Options are not bounds, but small ones bring more to an end, too: SECTION NAME LEAST. Of other seeds half are as always.
some_options() {
    local section='' key value
    RANDOM=$SEED
    while read -r key value; do
        if [ -z "$value" ]; then
            section=$key
            echo "$section:"
        elif [ "$SEED" = 1 ] || [ $((RANDOM % 2)) = 0 ]; then
            echo "  $key: $value"
        fi
    done <<'END'
master
block_bytes 1MiB
lease_ms 500ms
flush_interval_ms 100ms
flush_bytes 1MiB
batch_ops 2
session_slots 2
journal
keep_entries 100
compact_entries 100
worker
buffer_bytes 16MiB
fill_range_bytes 1MiB
fill_parallel 2
client
memory_bytes 16MiB
fuse
requests_max 8
write_bytes_max 64KiB
END
}

# A fifth of the bounds are as always, the others anywhere from the least to twenty.
# No pipe feeds the loop: a subshell would seed RANDOM anew.
some_bounds() {
    RANDOM=$SEED
    while read -r name least normal; do
        value=$((least + (RANDOM % 2 ? RANDOM % 3 : RANDOM % 20)))
        [ $((RANDOM % 5)) = 0 ] || [ $value -gt $((normal)) ] || printf ',%s=%s' "$name" "$value"
    done < <(sed -nE 's/^BOUND\((\w+), *([^,]+), *([0-9]+),.*/\1 \3 \2/p' "$CV_ROOT/src/base/bound.def")
}

load_begin() {
    [ ! -w /dev/shm ] || CLUSTER_IN=/dev/shm # a journal that need not wait for a disk has more to do
    cluster_begin load
    # At their least, own directories would end before they have done any work.
    CV_TEST_BOUNDS=least,own_bytes=200000,own_changes=40,own_message_changes=16,meta_own_ids=30,own_idle_ms=1000
    [ "$SEED" = 1 ] || CV_TEST_BOUNDS=$(some_bounds)
    export CV_TEST_BOUNDS=${CV_TEST_BOUNDS#,}
    echo "SEED=$SEED CV_TEST_BOUNDS=$CV_TEST_BOUNDS"
    some_options >"$CLUSTER/host.yaml"
    mkdir mnt
    cluster_up --capacity "$@"
}

load_end() {
    local logs=$CV_ROOT/build/load/$SEED-${BATS_TEST_DESCRIPTION//[^a-zA-Z0-9]/-}
    if [ -z "$BATS_TEST_COMPLETED" ] && [ -n "${CLUSTER:-}" ]; then
        mkdir -p "$logs"
        cp -r "$CLUSTER/log" "$CLUSTER"/*.yaml ./*.log "$logs" || true
        echo "again: SEED=$SEED LOAD_SECONDS=$LOAD_SECONDS make load LOADS=$(basename "$BATS_TEST_FILENAME" .bats) T='$BATS_TEST_DESCRIPTION'; logs are in $logs"
    fi
    cluster_end
}

load_clean() {
    ! grep -aE -A 30 'Sanitizer:|runtime error:|Assertion|CHECKSUM|DAMAGED|accepting no new data' "$CLUSTER"/log/* | head -n 60 | grep .
}

make_tree() { cv-bytes -s "$SEED" make "$@"; }
read_tree() { cv-bytes -s "$SEED" -t "$LOAD_SECONDS" -j 3 read "$@"; }
write_files() { cv-bytes -s "$SEED" -t "$LOAD_SECONDS" -j 4 -i 30000 write "$@"; }

as_other_host() {
    echo 11111111-2222-3333-4444-555555555555 >boot_id
    unshare --mount --propagation private bash -c 'mount --bind boot_id /proc/sys/kernel/random/boot_id && "$@"' - "$@"
}

kill_fuse() {
    local pid
    pid=$(pgrep -f "cv-fuse .*$PWD/mnt\$")
    signal_mount KILL "$pid"
    until_ok 10 gone "$pid"
}

ended_well() {
    local status=0
    wait "${started[$1]}" || status=$?
    unset "started[$1]"
    cat "$1.log"
    return $status
}

pause_daemon() {
    local pid
    pid=$(pid_of "$1")
    kill -STOP "$pid"
    sleep "$((RANDOM % 3)).$((RANDOM % 10))"
    kill -CONT "$pid"
}

kill_in_turn() {
    while :; do
        for name in "$@"; do
            sleep "0.$((RANDOM % 9 + 1))" # anywhere in the work
            [ ! -e enough ] || return 0
            case $name in
            paused-*) pause_daemon "${name#paused-}" ;;
            leading-*) kill_daemon "${name#leading-}$(leader_suffix)" ;;
            *) kill_daemon "$name" ;;
            esac
            cluster_up
        done
    done
}
