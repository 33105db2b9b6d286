#!/usr/bin/env bats
# cv why after a power cut. The worker's index may reach the disk before the data does: ext4 then shows an empty file.
# run-bats: 10 s
load ../lib
load ../own-cluster

# A worker syncs each second, and a cut after that takes nothing. So its maintenance thread waits as long as the file "unsynced" exists.
up_unsynced() {
    gcc -D_GNU_SOURCE -shared -fPIC -o unsynced.so -x c - <<END
#include <dlfcn.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>
int pthread_setname_np(pthread_t thread, const char *name)
{
    if (strcmp(name, "maintenance") == 0) {
        rename("$PWD/asked", "$PWD/unsynced");
        while (access("$PWD/unsynced", F_OK) == 0)
            usleep(50000);
    }
    return ((typeof(pthread_setname_np) *)dlsym(RTLD_NEXT, "pthread_setname_np"))(thread, name);
}
END
    touch asked
    LD_PRELOAD=$PWD/unsynced.so ASAN_OPTIONS="${ASAN_OPTIONS:-}:verify_asan_link_order=0" up --capacity 256MiB
    until_ok 20 test -e unsynced
}

is_whole() { c fs blocks "$1" | grep whole; }

begin() {
    up_unsynced
    mkdir store
    head -c 2M /dev/urandom >store/other
    for size in 1M 50K; do yes "marked $size" | head -c $size >$size; done
    cp 1M 50K store
    c mount "file://$PWD/store" :/b --param prefetch=no
    c load :/b/other
}

cut_power() {
    kill_daemon worker
    rm unsynced
    for size in 1M 50K; do
        grep -rlZ "marked $size" "$CLUSTER"/worker/{files,segments,bundles} | xargs -0 truncate -s 0
    done
    touch "$CLUSTER/worker/sync.failed" # the next start acts as after a power cut
    up
    until_ok 30 is_whole :/b/other
}

comes_from() { # PATH FROM
    { c why "$1" --json || true; } | jq -ne --arg from "$2" 'input | ., (.cached == 0 and .slowest == $from)'
}

@test "cached data that a power cut has taken is said to come from the store" {
    begin
    for size in 1M 50K; do
        c fs cat :/b/$size | cmp - $size
        until_ok 30 is_whole :/b/$size
    done
    cut_power
    for size in 1M 50K; do comes_from :/b/$size store; done
    [ "$(c why :/b/other --json | jq -r .slowest)" = local ]
}

@test "written data that a power cut has taken is said to be unreadable" {
    begin
    host m
    cp 1M 50K "$CLUSTER/m"
    cut_power
    for size in 1M 50K; do comes_from :/$size nowhere; done
}
