#!/usr/bin/env bats
# Outages, slow lines and a huge directory, in real time. OBJECTS=20000 and OUTAGE=20 make them short.
# run-bats: 1100 s, long
load ../lib
load ../s3
load ../slow

@test "a huge, throttled directory is listed whole and read twice, while a small one stays fresh" {
    local objects=${OBJECTS:-1000000} staleness=5 reader n=0
    wide_start "$objects" 0.15 10
    mount_with 30s --param max_staleness=${staleness}s
    python3 - "$objects" <<'END' >times.txt 3>&- &
import os, random, sys, time
count, began = int(sys.argv[1]), time.monotonic()
assert sorted(os.listdir("m/wide")) == [f"{n:07}" for n in range(count)]
print(f"listed after {time.monotonic() - began:.0f} s", flush=True)
sample = random.Random(1).sample(range(count), 500)
for epoch in range(2):
    for n in sample:
        with open(f"m/wide/{n:07}") as f:
            assert f.read() == f"wide/{n:07}"
    print(f"epoch after {time.monotonic() - began:.0f} s", flush=True)
END
    reader=$!
    while kill -0 $reader 2>/dev/null; do
        ls m/small >/dev/null
        echo small/$((++n)) >>small
        sleep $staleness
        [ "$(find m/small -type f | wc -l)" = $((n + 1)) ]
    done
    wait $reader
    [ "$(master_metric curvine_master_ufs_stale_answers_total)" = 0 ]
    grep -q ' 503$' wide.log
    { cat times.txt; echo "$n fresh listings beside it"; cut -d' ' -f1,4 wide.log | sort | uniq -c; } | sed 's/^ */# /' >&3
}

@test "with a long deadline, an epoch and a checkpoint outlast five minutes without the bucket" {
    local epoch checkpoint fault
    ruled_start
    s3_fill data known/ 50
    s3_fill data new/ 50
    mount_with 20m --rw --param attributes=none --param prefetch=no
    ls m/known
    cat m/known/00000?
    mkdir m/out
    echo --wait 1000 >rule
    (cat m/known/* && cat m/new/*) >epoch 3>&- &
    epoch=$!
    head -c 20M /dev/urandom >weights
    (dd if=weights of=m/out/temporary bs=1M conv=fsync && mv m/out/temporary m/out/final) 3>&- &
    checkpoint=$!
    for fault in "--wait 1000" "--status 503" --reset; do
        echo "$fault" >rule
        sleep $((${OUTAGE:-300} / 3)) # the outage itself
        kill -0 $epoch
        kill -0 $checkpoint
    done
    grep BUCKET_SILENT <(c health)
    echo "# $(grep -c hurt proxy.log) requests during the outage" >&3
    rm rule
    wait $epoch
    wait $checkpoint
    cat "$s3_data"/data/{known,new}/* | cmp - epoch
    s3_get data out/final | cmp - weights
}

# A flush gives up after 90 s without progress, and a load hears of it after 150 s.
@test "cv sync flush and cv load wait for minutes while one request advances" {
    local flush
    ruled_start --line 60000 --path far
    head -c 1600K /dev/urandom >file
    s3_put data far/file file
    mount_with 30s --mode fs
    c mount s3://data/far :/far "${s3_params[@]}"
    echo --method GET --trickle 10000 >rule
    head -c 7M /dev/urandom | tee large >m/file
    c sync flush &
    flush=$!
    run -0 c load :/far/file
    has "1.56 MiB fetched"
    wait $flush
    s3_get data file | cmp - large
}

@test "cv sync and cv freeze wait for a listing that takes longer than their deadline, and count all of it" {
    local sync
    wide_start 9000 4
    mount_with 30s
    c mount s3://data :/frozen "${s3_params[@]}"
    c sync :/s/wide >said 2>&1 &
    sync=$!
    c freeze --no-versions :/frozen
    wait $sync
    grep "9000 new, 0 changed" said
}

@test "close waits for an upload that takes longer than the deadline" {
    ruled_start --line 1500000
    mount_with 10s --rw
    head -c 30M /dev/urandom >file
    cp file m/file
    s3_get data file | cmp - file
}

@test "mv waits for a copy that takes longer than the deadline" {
    ruled_start --path /moved
    head -c 20M /dev/urandom >file
    s3_put data file file
    mount_with 8s --rw
    echo --wait 35 --method PUT >rule
    mv m/file m/moved
    s3_get data moved | cmp - file
}

@test "connections that a middlebox has forgotten fail no open" {
    local n
    ruled_start --line 20000
    for n in $(seq 24); do
        mkdir "$s3_data/data/d$n"
        echo "$n" >"$s3_data/data/d$n/f"
    done
    mount_with 30s --param prefetch=no
    seq -f m/d%g/f 20 | xargs -P 20 -n 1 stat >/dev/null
    [ "$(grep -c connection proxy.log)" -ge 8 ]
    touch forget
    [ "$(cat m/d2{1,2,3,4}/f | paste -sd' ')" = "21 22 23 24" ]
}
