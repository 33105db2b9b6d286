#!/usr/bin/env bats
# Write-back while the bucket's server, the worker and the masters are stopped and killed. OPERATIONS and SEED vary it.
load ../system/lib
load ../system/s3
load ../system/writeback
load history

@test "random operations under failures with --rw, whose calls would fail without the bucket's server" {
    random_operations 3000 2 rw --rw --param max_staleness=1s
}

has_parts() {
    [ "$(c sync status --files --json | jq '.[0].done_bytes')" -gt 0 ]
}

@test "an upload continues with its parts after the worker and the leader are killed" {
    s3_start data
    s3_proxy --method PUT --path partNumber=2 --wait 3600
    s3_params[1]=endpoint=$s3_proxy_endpoint
    up --masters 3
    attach --mode fs --param fence=3s
    head -c 60M /dev/urandom >large
    cp large m/large
    until_ok 60 has_parts
    keys_are ""
    kill_and_start worker
    kill_and_start "master$(leader_suffix)"
    saved
    s3_get data large | cmp - large
    [ "$(count sent_bytes)" -le $((60 << 20)) ]
}

@test "awscli reads what the mount wrote, with its time, and the reverse" {
    aws --version || skip "no awscli"
    s3_start data
    export AWS_ACCESS_KEY_ID=$s3_access AWS_SECRET_ACCESS_KEY=$s3_secret AWS_DEFAULT_REGION=$s3_region
    head -c 20M /dev/urandom >large
    aws --endpoint-url "$s3_endpoint" s3 cp large s3://data/theirs --metadata mtime=1500000000
    attach --mode fs --param times=metadata
    cmp large m/theirs
    cp -p m/theirs m/ours
    saved
    aws --endpoint-url "$s3_endpoint" s3api get-object --bucket data --key ours back >answer
    cmp large back
    [ "$(jq '.Metadata | .mtime // .Mtime | tonumber | floor' answer)" = 1500000000 ]
}

@test "readers notice nothing while their file is uploaded, freed, renamed and appended to" {
    s3_start data
    attach --mode fs
    head -c 70M /dev/urandom >large
    cp large m/0
    start reader python3 -c 'import os, random, time
ours, right = os.open("m/0", os.O_RDONLY | os.O_DIRECT), os.open("large", os.O_RDONLY)
random.seed(seed := int(os.environ.get("SEED", 1)))
print(f"open, SEED={seed}", flush=True)
while not os.path.exists("enough"):
    at = random.randrange(70) << 20
    assert os.pread(ours, 4096, at) == os.pread(right, 4096, at)
    time.sleep(0.05)'
    until_ok 20 grep -q open reader.log
    for i in 0 1; do
        saved
        c free -r :/s || true
        mv m/$i m/$((i + 1))
        saved
        c free -r :/s || true
        echo more | tee -a large >>m/$((i + 1))
    done
    saved
    touch enough
    stop reader 0
    cat reader.log
    [ "$stopped" = 0 ]
    s3_get data 2 | cmp - large
    [ "$(count sent_bytes)" -lt $((90 << 20)) ] # the bucket copied the first block
}

@test "with two workers a file is changed and saved again and again, and neither keeps it as unsaved" {
    s3_start data
    up
    cv local down --dir c
    sed -i '/^master:/a \  block_bytes: 1MiB' c/curvine.yaml
    cluster_start
    mkdir second
    second=(-c c/curvine.yaml --set worker.dirs="[SSD:1GiB]$PWD/second" --set worker.socket="$PWD/w.sock" --set worker.http_port="$(free_port)")
    cv-worker format "${second[@]}" --cluster "$(c cluster status --json | jq -r .cluster)"
    start second cv-worker "${second[@]}"
    until_ok 20 grep -q registered second.log
    attach --mode fs
    head -c 12M /dev/urandom >large
    cp large m/large
    for i in 1 4 7 11; do
        saved
        s3_get data large | cmp - large
        c fs cat :/s/large | cmp - large
        for f in large m/large; do echo "patch $i" | dd of=$f bs=1000K seek=$i conv=notrunc status=none; done
    done
    until_ok 30 nothing_is_unsaved
    c fsck
}

nothing_is_unsaved() {
    count_is pending 0 && [ "$(c cluster status --json | jq .unsaved)" = 0 ]
}

errors_have() {
    run -3 c sync errors && has "$1"
}

@test "revoked keys, a full store and an unreachable one are visible, and cost no object" {
    s3_start data
    s3_user first
    s3_proxy --method PUT --path /full --count 100000 --status 507 --code XMinioStorageFull
    s3_params=(--param endpoint="$s3_proxy_endpoint" --param region="$s3_region" --param access_key=first --param secret_key=of-first)
    attach --mode fs --param fence=1s
    echo 1 >m/full
    until_ok 60 errors_have ENOSPC
    s3_user second first
    echo 2 >m/revoked
    until_ok 60 errors_have "mount update"
    c mount update :/s --param endpoint="$s3_endpoint" --param access_key=second --param secret_key=of-second
    s3_stop
    echo 3 >m/unreachable
    until_ok 60 errors_have CV_UNREACHABLE
    s3_restart
    c sync retry
    until_ok 90 count_is pending 0
    [ "$(for key in full revoked unreachable; do s3_get data $key; done | xargs)" = "1 2 3" ]
}

@test "with --rw a directory of 1,001 objects is renamed" {
    s3_start data
    s3_fill data d/ 1001
    attach --rw
    kill_and_start master # no row is in memory
    python3 -c 'import os; os.rename("m/d", "m/e")'
    [ "$(keys)" = "$(echo e/{000000..001000})" ]
}

@test "a listing that cannot read the permissions of an object does not show it with others" {
    s3_start data
    install -m 600 /dev/null private
    remote copy --metadata private b:data
    s3_proxy --method HEAD --path private --count 100000 --status 500
    s3_params[1]=endpoint=$s3_proxy_endpoint
    attach --mode fs
    run ! c fs stat :/s/private
    c mount update :/s --param endpoint="$s3_endpoint"
    until_ok 30 test -e m/private
    [ "$(stat -c %a m/private)" = 600 ]
}
