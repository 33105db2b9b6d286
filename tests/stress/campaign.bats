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
load ../system/lib
load ../system/s3
load ../system/wire
load campaign

: "${SEED:=1}" "${CAMPAIGN_SECONDS:=60}" "${PAUSE:=10}" "${CV_PYTHON:=$CV_ROOT/build/python/venv/bin/python}"

@test "writers and readers of the same files meet no wrong byte, error or long pause under faults" {
    campaign_begin "$SEED"
    ((SEED % 2 == 0)) || export CURVINE_DATA_THREADS=8 CV_TEST_BOUNDS=client_task_bytes=4096
    # A memtable that is still filling would look like growth.
    ((CAMPAIGN_SECONDS < 600)) || export CV_TEST_BOUNDS=${CV_TEST_BOUNDS:+$CV_TEST_BOUNDS,}block_index_memtable_bytes=1048576
    export MALLOC_MMAP_THRESHOLD_=131072 # freed buffers leave a process, so its size shows what it uses
    mkdir sanitized
    for program in ${SANITIZED:-}; do ln -s "$program" sanitized; done
    export PATH=$PWD/sanitized:$PATH TSAN_OPTIONS=suppressions=$BATS_TEST_DIRNAME/rocksdb.suppress
    local options=(--seed "$SEED" --seconds "$CAMPAIGN_SECONDS" --pause "$PAUSE" ${DIRECTORY:+--directory}) faults
    read -ra faults <<<"${FAULTS:+--faults ${FAULTS#none}}"
    CV_S3_DIR=$(s3_bin) campaign_run "$CV_PYTHON" campaign "${options[@]}" "${faults[@]}"
}
