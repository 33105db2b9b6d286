#!/usr/bin/env bats
# What takes too long for tests/system/health/fsck.bats: written data gets its checksums after half a minute.
load ../system/lib

teardown() {
    cluster_stop
}

@test "cv fsck finds a few changed bytes in written data" {
    cluster_start --capacity 1GiB
    head -c 3000000 /dev/urandom >big
    cv --dir c fs put big :/big
    spoil_and_check() {
        head -c 8 /dev/urandom | dd of="$(find c/worker/files -type f -size +1M)" bs=1 seek=2500000 conv=notrunc
        cv --dir c fsck | grep "DATA_CORRUPT  :/big .* 1 MiB from byte 2097152" || ! sleep 2
    }
    until_ok 90 spoil_and_check
    run -3 cv --dir c fsck --repair --yes
    has "make reads of that part fail"
    run -1 cv --dir c fs get :/big back
    has CV_DATA_DAMAGED
    run -0 cv --dir c fsck --repair --delete-lost --yes
    run -1 cv --dir c fs stat :/big
}
