#!/usr/bin/env bats
# cv fsck and a file that keeps its written block after its upload. tests/system/backup/saved.bats has the loss of that block.
# run-bats: 10 s
load ../lib
load ../own-cluster

@test "the repair of a corrupt block keeps readers from it, and keeps the file that its bucket has" {
    CV_TEST_BOUNDS=block_calm=2 up --capacity 256MiB
    upload_and_pause --mode fs
    until_ok 30 eval 'c fs blocks :/b/saved | grep unsaved | grep -v "no checksums"'
    printf DAMAGE | dd of="$(grep -rl marked "$CLUSTER/worker/files")" bs=1 seek=2000000 conv=notrunc,fsync

    run -3 c fsck :/b
    has DATA_CORRUPT
    has "run this again with --repair"
    run c health
    lacks DATA_LOST
    run -0 c fs blocks :/b/saved
    lacks DAMAGED
    run -3 c fsck --repair --delete-lost --yes :/b
    has "make reads of that part fail"
    has "sync resume"
    lacks "delete them"
    run -0 c fs blocks :/b/saved
    has DAMAGED
    run -1 c fs get :/b/saved got
    has CV_DATA_DAMAGED
    run -3 c why :/b/saved
    has "do not delete it"

    c sync resume :/b
    until_ok 30 eval 'c fs cat :/b/saved | cmp - f'
    c fsck :/b
    cmp f store/saved
}
