#!/usr/bin/env bats
# The status of cv-fuse tells systemd whether to mount again: after an abort, but not after an unmount.
# run-bats: 4 s
load ../lib
load ../own-cluster

# After the unmount, so many reads of each thread fail with ECONNABORTED. Sets $stopped.
unmount_with_aborted_reads() { # COUNT
    cat >aborted.c <<'EOF'
#include <errno.h>
#include <sys/syscall.h>
#include <unistd.h>
ssize_t read(int fd, void *into, size_t size)
{
    static __thread int count;
    ssize_t n = syscall(SYS_read, fd, into, size);
    if (n < 0 && errno == ENODEV && count++ < COUNT)
        errno = ECONNABORTED;
    return n;
}
EOF
    gcc -DCOUNT="$1" -shared -fPIC -o aborted.so aborted.c
    up
    LD_PRELOAD=$PWD/aborted.so host m
    echo x >"$CLUSTER/m/f"
    until_ok 20 fusermount3 -u "$CLUSTER/m"
    stop m 0 # no signal
}

@test "a read that races with an unmount is no failure" {
    unmount_with_aborted_reads 1
    [ "$stopped" = 0 ]
}

@test "an abort is a failure" {
    unmount_with_aborted_reads 1000
    [ "$stopped" = 1 ]
}
