#!/usr/bin/env bats
# Bytes change in a worker's files. Readers on its host get the right ones or an error.
# run-bats: 25 s, disk
load ../lib
load ../s3
load ../writeback

make_file() { # PATH NAME MIB: each KiB begins with the name
    python3 -c 'import sys; open(sys.argv[1], "wb").write(sys.argv[2].encode().ljust(1024, b"x") * 1024 * int(sys.argv[3]))' "$@"
}

file_of() { # NAME: the worker's file that begins with it
    local f
    for f in c/worker/files/*/*; do
        [ "$(head -c ${#1} "$f" | tr -d '\0')" != "$1" ] || echo "$f"
    done
}

flip() { # NAME OFFSET: in memory and on the disk
    printf DAMAGE | dd of="$(file_of "$1")" bs=1 seek="$2" conv=notrunc,fsync status=none
}

rot() { # NAME OFFSET: on the disk only
    local f
    f=$(file_of "$1")
    flip "$@"
    dd if="$f" iflag=nocache count=0 status=none
}

read_mib() { # NUMBER: of standard input, around the kernel's cache of the mount
    python3 -c 'import fcntl, mmap, os, sys
fcntl.fcntl(0, fcntl.F_SETFL, os.O_DIRECT)
b = mmap.mmap(-1, 1 << 20)
for at in range(0, len(b), 4096):
    os.preadv(0, [memoryview(b)[at:at + 4096]], (int(sys.argv[1]) << 20) + at)
print("wrong" if b.find(b"DAMAGE") >= 0 else "right")' "$1"
}

refused() { # NUMBER
    run -1 read_mib "$1"
    has "Input/output error"
}

is_sealed() {
    run -0 c fs blocks "$1" && lacks "no checksums"
}

@test "written data that is damaged gives an error, and the rest of its file is read" {
    local name fd
    CV_TEST_BOUNDS=block_calm=2 up
    c mount --mode scratch :/s
    c mount :/s m
    for name in cold open named patched cut always; do
        make_file m/$name $name 24
    done
    for name in cold open named patched cut always; do
        until_ok 30 is_sealed :/s/$name
    done

    rot cold 2000000
    refused 1 <m/cold
    [ "$(read_mib 2 <m/cold)" = right ]
    run ! c fs cat :/s/cold

    exec {fd}<m/open # it was opened while all was well
    [ "$(read_mib 0 <&$fd)" = right ]
    rot open $((20 << 20))
    [ "$(read_mib 19 <&$fd)" = right ] # the kernel reads ahead
    refused 20 <&$fd

    exec {fd}<m/named # the page stays in memory, and mapped
    [ "$(read_mib 1 <&$fd)" = right ]
    flip named 2000000
    run ! c fsck :/s/named
    has DATA_CORRUPT
    refused 1 <&$fd

    rot patched 2000000 # a new checksum would hide it
    run -1 dd if=/dev/zero of=m/patched bs=1 count=1 seek=1500000 conv=notrunc,fsync
    refused 1 <m/patched

    rot cut 2000000
    truncate -s 2050000 m/cut
    refused 1 <m/cut
    [ "$(read_mib 0 <m/cut)" = right ]

    exec {fd}<m/always
    [ "$(read_mib 1 <&$fd)" = right ]
    flip always 2000000
    c config set worker.verify=always
    until_ok 20 refused 1 <&$fd
    [ "$(read_mib 2 <&$fd)" = right ]
    flip always $((15 << 20))
    refused 15 <&$fd
}

@test "cached data that rots on the disk is fetched again, in large and in small files" {
    local i
    up
    mkdir store
    make_file store/large large 70
    for i in 1 2 3 4 5 6; do
        yes "small$i" | head -c 20000 >store/small$i
    done
    c mount "file://$PWD/store" :/s
    c load -r :/s
    for i in 3 30 64 69; do
        rot large $((i << 20))
    done
    c fs cat :/s/large | cmp - store/large

    segment=$(find c/worker/segments -type f)
    grep -abo 'small[1-6]' "$segment" | awk -F: '++n[$2] == 100 { print $1 }' | while read -r i; do
        printf DAMAGE | dd of="$segment" bs=1 seek="$i" conv=notrunc,fsync status=none
    done
    dd if="$segment" iflag=nocache count=0 status=none
    for i in 1 2 3 4 5 6; do
        c fs cat :/s/small$i | cmp - store/small$i
    done
}

@test "the worker checks the page cache for a reader that may not: root without capabilities, or a program under seccomp" {
    needs_root "capabilities"
    CV_TEST_BOUNDS=block_calm=2 up
    make_file plain plain 4
    c fs put plain :/plain
    until_ok 30 is_sealed :/plain
    chown 4242 "$(file_of plain)"
    cat >filtered.c <<'END'
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include "client/curvine.h"
int main(void)
{
    static char bytes[4 << 20];
    struct sock_filter rules[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, 0), BPF_JUMP(BPF_JMP | BPF_JEQ, SYS_mincore, 1, 0), BPF_JUMP(BPF_JMP | BPF_JEQ, 451, 0, 1),
        BPF_STMT(BPF_RET, SECCOMP_RET_KILL_PROCESS), BPF_STMT(BPF_RET, SECCOMP_RET_ALLOW)};
    struct curvine *cv;
    struct curvine_file *f;
    if (prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &(struct sock_fprog){5, rules}) || curvine_open(&(struct curvine_options){0}, &cv) ||
        curvine_file_open(cv, "/plain", O_RDONLY, 0, &f))
        return 2;
    return curvine_pread(f, bytes, sizeof(bytes), 0) != sizeof(bytes) || fwrite(bytes, sizeof(bytes), 1, stdout) != 1;
}
END
    cc -I "$CV_ROOT" filtered.c -L "$CV_BIN/../lib" -lcurvine -Wl,-rpath,"$CV_BIN/../lib" -o filtered
    export CURVINE_MASTERS=unix:c/run/master.sock
    ./filtered | cmp - plain
    c fs cat :/plain | cmp - plain

    rot plain 2000000
    run -1 sh -c 'setpriv --bounding-set -fowner,-dac_override cv --dir c fs cat :/plain >read'
    run ! grep -q DAMAGE read
    run -1 ./filtered
}
