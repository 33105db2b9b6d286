#!/usr/bin/env bats
# A wrong clock destroys nothing and stops nothing. Backups: backup/scheduled.bats. The trash and uploads: throw-away.bats.
# run-bats: 20 s
load ../lib

teardown() { cluster_remove; }

begin() { # OPTION...
    mkdir odd store
    head -c 131072 /dev/urandom >store/f
    touch -d 2020-01-01 store/f # copies keep that time
    gcc -D_GNU_SOURCE -shared -fPIC -o odd.so "$CV_ROOT/tests/support/tools/odd_host.c"
    cluster_new
    up --capacity 256MiB "$@" >exports
}

up() { LD_PRELOAD=$PWD/odd.so ODD_DIR=$PWD/odd ASAN_OPTIONS="${ASAN_OPTIONS:-}:verify_asan_link_order=0" cluster_start "$@"; }

boot_ahead() { # SECONDS
    cv local down --dir "$CLUSTER"
    ODD_CLOCK=$1 up
}

is_empty() { [ "$(c fs ls --json "$1" | jq length)" = 0 ]; }

# A worker walks the attachments in the order in which they were made. It begins anew when it starts, or when their TTL changes.
expire_witness() { # PATH TTL
    c mount --mode scratch --ttl "$2" "$1"
    c fs put store/f "$1/f"
    until_ok 20 is_empty "$1"
}

@test "a clock that is days ahead expires no scratch file, and the files that it has dated still expire" {
    begin
    c mount --mode scratch --ttl 1d :/day
    c mount --mode scratch --ttl 1d :/short
    c fs put store/f :/day/old
    boot_ahead 300000
    c fs put store/f :/day/future
    c fs put store/f :/short/future
    expire_witness :/witness 1s
    boot_ahead 0
    c mount update :/short --ttl 1s
    until_ok 10 is_empty :/short
    c fs cat :/day/old :/day/future | cmp - <(cat store/f store/f)
}

# bats test_tags=long
@test "a single host expires no file if it starts twice with a clock ahead, or once after it was behind" {
    begin
    c mount --mode scratch --ttl 1d :/day
    c trash keep :/day 1d
    for seconds in -300000 0 300000 300000; do
        boot_ahead "$seconds"
        files=$((${files:-0} + 1))
        c fs put store/f ":/day/$files"
        c fs put store/f :/day/removed
        c fs rm :/day/removed
        expire_witness ":/witness$files" 6s # longer than the vote
        c mount update :/day --ttl "$((24 + files))h"
        expire_witness ":/second$files" 1s
        [ "$(c fs ls --json :/day | jq length) $(c trash list --json :/day | jq length)" = "$files $files" ]
    done
}

changed_at() { date -d "$(c fs stat "$1" --json | jq -r '.changed // .[0].changed')" +%s; }

@test "a writer whose clock is days behind still renews a scratch file" {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    begin
    c mount --mode scratch --ttl 30d :/s
    c fs put store/f :/s/f
    boot_ahead 300000
    mkdir m
    c mount :/s m
    dd if=store/f of=m/f bs=1M conv=notrunc,fsync
    c umount m
    [ "$(changed_at :/s/f)" -gt "$(date -d +3days +%s)" ]
}

is_dated_back() { # PATH
    c fs rm "$1" || true
    c fs put store/f "$1" && [ "$(changed_at "$1")" -lt "$(date -d -3days +%s)" ]
}

# bats test_tags=long
@test "a scratch file that a clock has dated days back outlives the correction, and the leader" {
    begin
    c mount --mode scratch --ttl 1d :/day
    for daemon in master journal worker; do ln -s -- -300000 "odd/$(pid_of $daemon).clock"; done
    until_ok 20 is_dated_back :/day/f
    expire_witness :/behind 2s
    rm odd/*.clock
    kill_and_start master
    expire_witness :/voted 6s # a new leader doubts every date for 5 s
    c mount update :/day --ttl 2d
    expire_witness :/walked 1s
    c fs cat :/day/f | cmp - store/f
}

# bats test_tags=long
@test "the first scratch file that a clock has dated days back survives, if the leader dies right after it" {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    begin
    c mount --mode scratch --ttl 1d :/day
    c fs put store/f :/day/f
    mkdir m
    c mount --names sync :/day m
    master=$(pid_of master)
    timeout 30 python3 -c 'import os, sys, time
for pid in sys.argv[1:]:
    os.symlink("-300000", f"odd/{pid}.clock")
while os.stat("m/f").st_ctime > time.time() - 86400:
    os.utime("m/f", (1, 1))
os.kill(int(sys.argv[1]), 9)' "$master" "$(pid_of journal)" "$(pid_of worker)"
    rm odd/*.clock
    until_ok 10 gone "$master"
    cluster_start
    c umount m
    expire_witness :/voted 6s
    c mount update :/day --ttl 2d
    expire_witness :/walked 1s
    c fs cat :/day/f | cmp - store/f
}

team_reads() { CURVINE_KEY_FILE=team.key c fs cat :/data/f >/dev/null; }
served_is() { [ "$(c cost --json | jq '.[0].served')" = "$1" ]; }
traffic_is() { [ "$(c fs du --teams --json | tee /dev/stderr | jq '.[0].read / 131072 | round * 131072')" = "$1" ]; }

begin_with_costs() {
    begin
    c mount "file://$PWD/store" :/data
    c auth add team --subtree :/data --file team.key
    team_reads
    until_ok 10 served_is 131072
    until_ok 10 traffic_is 131072
}

# bats test_tags=long
@test "a leader that starts months ahead and is outvoted loses none of the month's costs" {
    begin_with_costs
    kill_daemon master
    ODD_CLOCK=9000000 up
    team_reads
    until_ok 10 served_is 262144
    until_ok 10 traffic_is 262144
}

# bats test_tags=long
@test "the month's costs are back after the only host was months ahead" {
    begin_with_costs
    boot_ahead 9000000
    team_reads
    until_ok 10 served_is 131072
    until_ok 10 traffic_is 262144
    team_reads
    until_ok 10 served_is 262144
    boot_ahead 0
    served_is 131072
}

@test "a gateway whose clock is weeks ahead keeps the temporary file of an upload" {
    begin --gateway
    c fs mkdir :/b
    # shellcheck disable=SC1091
    . ./exports
    c fs put store/f :/b/.curvine-publish-0123456789abcdef
    kill_daemon gateway
    ODD_CLOCK=2000000 up
    CV="cv --dir $CLUSTER" LD_PRELOAD=$PWD/odd.so ODD_CLOCK=2000000 python3 -B "$CV_ROOT/tests/external/gateway/cases" lists_nothing
    c fs stat :/b/.curvine-publish-0123456789abcdef
}
