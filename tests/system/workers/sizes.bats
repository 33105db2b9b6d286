#!/usr/bin/env bats
# cv cost --sizes against real runs of the same reads with half and twice the cache, and the simulator against a real run.
# run-bats: 240 s, long, once
load ../lib

teardown() {
    cluster_remove
}

# A data set for a cache of SLOTS files, and the order of its reads.
trace() { # LOAD SLOTS FILE_KIB
    python3 - "$@" >paths <<'END'
import os, random, sys
load, slots, kib = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])
random.seed(int(os.environ.get("SEED", 1)))
reads = 8 * slots
if load == "epochs":
    files = slots * 16 // 10
    order = [f for _ in range(5) for f in random.sample(range(files), files)]
elif load == "skewed":
    files = 4 * slots
    order = random.choices(random.sample(range(files), files), [(1 + rank) ** -0.7 for rank in range(files)], k=reads)
elif load == "sets":
    ends = [slots * n // 100 for n in (0, 70, 95, 150, 190)]
    files = ends[-1]
    order = [f for a, b in zip(ends, ends[1:]) for _ in range(3) for f in random.sample(range(a, b), b - a)]
else:
    hot = slots * 7 // 10
    files = hot + reads // 3
    order = [random.randrange(hot) if i % 3 else hot + i // 3 for i in range(reads // 3 * 3)]
os.mkdir("bucket")
with open("content", "wb") as f:
    f.write(os.urandom(kib << 10))
for f in range(files):
    os.link("content", f"bucket/{f:05}")
print("\n".join(f":/b/{f:05}" for f in order))
END
    file_bytes=$(($3 << 10))
}

has_capacity() { [ "$(c cost --sizes --json | jq .capacity)" = "$1" ]; }
has_read() { c cost --sizes --json | tee curve | jq -ne "input | .read >= $1"; }

# Reads the trace on a new cluster, and writes the per cent of bytes that the bucket did not send into hits-MIB.
replay() { # WORKERS MIB_OF_EACH
    local port sent=0 read=$(($(wc -l <paths) * file_bytes))
    cluster_new
    cluster_start --workers "$1" --capacity 256MiB
    cluster_stop
    sed -i -E "s/(dirs: \[\"\[[A-Z]+):[^]]*/\1:$2MiB/" "$CLUSTER"/*.yaml
    cluster_start --workers "$1"
    until_ok 30 has_capacity $(($1 * $2 << 20))
    c mount "file://$PWD/bucket" :/b
    xargs -x -s 1000000 cv --dir "$CLUSTER" fs cat <paths >/dev/null
    until_ok 20 has_read $((read * 99 / 100))
    for port in $(http_ports worker "$CLUSTER"/*.yaml); do
        await_heartbeats "$port"
        sent=$((sent + $(metric_at "$port" curvine_worker_fill_bytes_total) + $(metric_at "$port" curvine_worker_direct_bytes_total)))
    done
    has_read 0
    cp curve "curve-$2"
    jq -n "100 - 100 * $sent / $read" >"hits-$2"
    cluster_remove
}

predicts() { # WORKERS MIB_OF_EACH FILE_KIB LOAD
    local factor mib predicted wrong=
    trace "$4" $(($1 * $2 * 1024 / $3)) "$3"
    for mib in $(($2 / 2)) "$2" $(($2 * 2)); do replay "$1" "$mib"; done
    for factor in 0.5 1 2; do
        mib=$(jq -n "$2 * $factor")
        predicted=$(jq ".sizes[] | select(.factor == $factor).hit_percent" "curve-$2")
        printf '# %s, %d workers, %s times: predicted %.1f, real %.1f\n' "$4" "$1" "$factor" "$predicted" "$(<"hits-$mib")" >&3
        jq -ne "($predicted - $(<"hits-$mib")) | fabs <= 3" || wrong=1
    done
    jq . "curve-$2"
    [ -z "$wrong" ]
}

@test "three workers: shuffled epochs" {
    predicts 3 48 110 epochs
    jq -e '.advice | test("^144.* MiB more would raise hits from [345]. % to 80 %")' curve-48
}

@test "three workers: a skewed load" {
    predicts 3 48 110 skewed
}

@test "three workers: a hot set beside a scan" {
    predicts 3 48 110 scan
}

@test "local readers: shuffled epochs" {
    predicts 1 128 1500 epochs
}

@test "local readers: a skewed load" {
    predicts 1 128 1500 skewed
}

@test "local readers: a hot set beside a scan" {
    predicts 1 128 1500 scan
}

# The simulator's cache holds 2,048 files.
agrees() { # FILE_KIB LOAD
    local mib=$((2 * $1)) simulated
    trace "$2" 2048 "$1"
    replay 1 $mib
    [ "$1" -le 128 ] || export LARGE=1
    simulated=$(PATHS=paths TABLE=1 CK_RUN_CASE=the_store_has_the_hits_of_lru_less_two_points \
        "$CV_BIN/../test/test_block_traces" | awk -F'|' '/paths/ { print $3 }')
    printf '# %s, files of %d KiB: simulated %.1f, real %.1f\n' "$2" "$1" $simulated "$(<hits-$mib)" >&3
    jq -ne "($simulated - $(<hits-$mib)) | fabs <= 3"
}

@test "the simulator: data sets that follow each other" {
    agrees 64 sets
}

@test "the simulator: shuffled epochs" {
    agrees 64 epochs
}

@test "the simulator: a skewed load of large files" {
    agrees 256 skewed
}

@test "the simulator: a hot set of large files beside a scan" {
    agrees 256 scan
}
