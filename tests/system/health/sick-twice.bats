#!/usr/bin/env bats
# Two faults at once: only a sick worker has a block, and the bucket fails. There are more workers than a reader tries.
# run-bats: 80 s, long, unshare
load ../lib
load ../masters
load ../s3
load ../hosts

setup_file() { s3_install; }

SIZE=3000000

# :/b/f is cached, and its owner is avoided for its slow disk. The words of the file "rules" hurt the bucket.
begin() {
    local port
    mkdir odd
    gcc -D_GNU_SOURCE -shared -fPIC -o odd.so "$CV_ROOT/tests/support/tools/odd_host.c"
    LD_PRELOAD=$PWD/odd.so ODD_DIR=$PWD/odd ASAN_OPTIONS="${ASAN_OPTIONS:-}:verify_asan_link_order=0" found 9
    port=$(free_port)
    start relay "$CV_ROOT/tests/s3/fault-proxy" --listen "$port" --to "$s3_port" --path /bucket/ --rules "$PWD/rules"
    until_ok 20 grep -q ready relay.log
    cvc umount -y --force :/b
    s3_params[1]=endpoint=http://127.0.0.1:$port
    cvc mount s3://bucket :/b "${s3_params[@]}" --param max_staleness=never --param prefetch=no
    object f $SIZE
    reads 0 f
    owner=$(owner_of f)
    ln -s slow "odd/${started[w$owner]}.disk"
    until_ok 60 eval 'cvc health | grep WORKER_SLOW'
    settle
}

is_copied_despite() { # FAULT...
    begin
    echo --method GET "$@" >rules
    reads 0 f
    [ "$(total peer_bytes_total)" = $SIZE ]
    rm odd/*.disk
}

@test "a sound bucket is preferred to a sick worker" {
    begin
    reads 0 f
    [ "$(total fill_bytes_total)" -gt $SIZE ]
    rm odd/*.disk
}

@test "a sick worker's cache serves while the bucket refuses" { is_copied_despite --status 403; }
@test "a sick worker's cache serves while the bucket is unavailable" { is_copied_despite --status 503; }
@test "a sick worker's cache serves while the bucket hangs" { is_copied_despite --wait 100; }

# The first read opens the store at the worker that stands in. Only then does it fetch single ranges.
@test "a sick worker's cache serves a reader that jumps while the bucket hangs" {
    begin
    cv_on 0 fs tail -b 100 :/b/f | cmp - <(tail -c 100 f)
    echo --method GET --wait 100 >rules
    cv_on 0 fs tail -b 1500000 :/b/f | cmp - <(tail -c 1500000 f)
    [ "$(total peer_bytes_total)" -gt 0 ]
    rm odd/*.disk
}

fill_other_disks() {
    local n
    for n in "${!wport[@]}"; do [ "$n" = "$owner" ] || ln -s full "odd/${started[w$n]}.disk"; done
}

@test "workers without space pass on a sick worker's cache while the bucket refuses" {
    begin
    fill_other_disks
    echo --method GET --status 403 >rules
    reads 0 f
    [ "$(total peer_bytes_total)" -ge $SIZE ]
    rm odd/*.disk
}

@test "workers without space prefer the bucket, until it hangs" {
    begin
    fill_other_disks
    reads 0 f
    [ "$(total direct_bytes_total)" -gt 0 ]
    echo --method GET --wait 100 >rules
    cv_on 0 fs tail -b 1500000 :/b/f | cmp - <(tail -c 1500000 f)
    [ "$(total peer_bytes_total)" -gt 0 ]
    rm odd/*.disk
}
