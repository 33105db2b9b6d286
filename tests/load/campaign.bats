#!/usr/bin/env bats
# run-bats: 90 s, alone, once
# The campaign (campaign/__init__.py), for `make campaign`. Its logs stay in build/campaign/SEED.
#
#   SEED               also chooses the size of blocks; with an odd one, clients spread even small transfers over eight data loops
#   CAMPAIGN_SECONDS   from 600 on, it also watches memory and descriptors
#   FAULTS             only these, such as "kill-worker restart-mount", or "none"
#   DIRECTORY=1        write back to directories instead of buckets
#   PAUSE              the seconds that a call may take: an election, a lease and a failed replica, on a busy machine
#   SANITIZED          programs, built with the thread sanitizer, that replace those of the same names
#   CV_PYTHON          a Python that has our package
load ../bats/lib
load ../bats/s3
load ../bats/wire

: "${SEED:=1}" "${CAMPAIGN_SECONDS:=60}" "${PAUSE:=10}" "${CV_PYTHON:=$CV_ROOT/build/python/venv/bin/python}"

teardown() {
    end_started
    [ -n "${home:-}" ] || return 0
    cp "$home"/*.log "$logs"
    cd / && umount -l "$home" && rmdir "$home"
}

@test "writers and readers of the same files meet no wrong byte, error or long pause under faults" {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    wire_up 8 --mtu 65000
    logs=$CV_ROOT/build/campaign/$SEED
    rm -rf "$logs"
    mkdir -p "$logs"
    home=$(mktemp -d /tmp/cv-campaign-XXXXXX)
    mount -t tmpfs --make-shared campaign "$home" # each host sees the mounts of the others
    cd "$home"
    ((SEED % 2 == 0)) || export CURVINE_DATA_THREADS=8 CV_TEST_BOUNDS=client_task_bytes=4096
    # A memtable that is still filling would look like growth.
    ((CAMPAIGN_SECONDS < 600)) || export CV_TEST_BOUNDS=${CV_TEST_BOUNDS:+$CV_TEST_BOUNDS,}block_index_memtable_bytes=1048576
    export MALLOC_MMAP_THRESHOLD_=131072 # freed buffers leave a process, so its size shows what it uses
    mkdir sanitized
    for program in ${SANITIZED:-}; do ln -s "$program" sanitized; done
    export PATH=$home/sanitized:$PATH TSAN_OPTIONS=suppressions=$BATS_TEST_DIRNAME/rocksdb.suppress
    local options=(--seed "$SEED" --seconds "$CAMPAIGN_SECONDS" --pause "$PAUSE" ${DIRECTORY:+--directory}) faults status=0
    read -ra faults <<<"${FAULTS:+--faults ${FAULTS#none}}"
    PATH=$CV_TOOLS:$(s3_bin):$PATH PYTHONPATH=$CV_ROOT/tests/load:$CV_ROOT/tests/gateway WIRE=$WIRE \
        at_node 8 "$CV_PYTHON" -Bu -m campaign "${options[@]}" "${faults[@]}" >"$logs/campaign.txt" 2>&1 3>&- || status=$?
    cat "$logs/campaign.txt"
    tail -n 2 "$logs/campaign.txt" | sed 's/^/# /' >&3
    [ $status = 0 ]
    run -1 grep -aE 'Sanitizer:|runtime error:|Assertion' ./*.log
}
