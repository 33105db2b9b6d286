#!/usr/bin/env bats
# Stored clusters open, and their queues of write-back drain. tests/compat/makers/make-round made those of levels 10 to 12.
# run-bats: 50 s, once, disk
load ../lib
load ../../compat/cluster

round_ends() { # LEVEL
    needs_root "the stored files are root's"
    tar --no-same-owner -xf "$CV_ROOT/tests/compat/stored/level$1.tar.xz"
    mkdir bucket
    [ "$(cat mirrored/latest)" = step1 ]
    config
    sed -i 's/^master:$/&\n  session_timeout_ms: 5s/' curvine.yaml # the uploader is gone
    up
    c fs cat :/moved | cmp - <(seq 30000)
    c config set worker.upload_rate=0
    c sync flush --timeout 60s
    [ "$(cat mirrored/latest)" = step2 ]
    head -c 20M <(yes shard2) | cmp - mirrored/step2
    [ "$(cat mirrored/step1)" = shard1 ] # an unpacked file counts as written by another program, so its removal spares it
    c fsck
}

# bats test_tags=long
@test "level 10: the ledger takes over a round with a held upload, and a drained file is whole" {
    round_ends 10
}

# bats test_tags=long
@test "level 11: the ledger takes over a round with a held upload, and a drained file is whole" {
    round_ends 11
}

@test "level 12: the ledger takes over a round with a held upload, and a drained file is whole" {
    round_ends 12
}

@test "level 13: a ledger with a closed generation drains" { # tests/compat/makers/make-ledger
    needs_root "the stored files are root's"
    tar --no-same-owner -xf "$CV_ROOT/tests/compat/stored/ledger.tar.xz"
    mkdir bucket
    [ "$(cat mirrored/latest)" = step1 ]
    config
    sed -i 's/^master:$/&\n  session_timeout_ms: 5s/' curvine.yaml # the uploader is gone
    up
    c config set worker.upload_rate=0
    c sync flush --timeout 60s
    [ "$(cat mirrored/latest mirrored/step3/shard | xargs)" = "step3 shard3" ]
    head -c 20M <(yes shard2) | cmp - mirrored/step2
    c fsck
}

# The sum of these flags of a ledger's entry, as today's programs number them.
entry_flags() { # NAME...
    awk -v names=" ${*/#/ENTRY_} " '$2 == "=" && index(names, " " $1 " ") { sum += $3 } END { print sum }' \
        "$CV_ROOT/meta/writeback/ledger/ledger_rows.h"
}

@test "a log that waits in a stored ledger gets its last line" { # tests/compat/makers/make-log
    needs_root "the stored files are root's"
    tar --no-same-owner -xf "$CV_ROOT/tests/compat/stored/log.tar.xz"
    mkdir bucket
    [ "$(tail -n 1 mirrored/log)" = old ]
    cp -r master/rows rows
    run -0 "$CV_TOOLS/cv-rows" rows $CLUSTER
    has " flags $(entry_flags APPENDS) uid 0 key \"log\" "
    has " order_ns 1 "
    order=7ffffffffffffffe # as the keys of the index have it
    has $order
    config
    up
    c sync flush --timeout 60s
    cmp mirrored/log <(head -c 8M <(yes old) && echo new)
    c fsck
    down
    run -0 "$CV_TOOLS/cv-rows" master/rows $CLUSTER
    [[ $output != *$order* ]]
}

@test "level 14: a checkpoint leaves its temporary prefix, and a frozen file has its ctime" { # tests/compat/makers/make-level14
    needs_root "the stored files are root's"
    tar --no-same-owner -xf "$CV_ROOT/tests/compat/stored/level14.tar.xz"
    mkdir bucket
    [ "$(cat mirrored/last/.metadata)" = step1 ]
    cp -r master/rows rows
    run -0 "$CV_TOOLS/cv-rows" rows $CLUSTER
    has ufs_version
    has " flags $(entry_flags REMOVED SWAPPED) uid 0 key \"last/.metadata\" "
    has " flags $(entry_flags TEMP_PREFIX) uid 0 key \"last\" "
    has " flush_ns 1798806685536075390 "
    config
    sed -i 's/^master:$/&\n  session_timeout_ms: 5s/' curvine.yaml # the uploader is gone
    up
    c config set worker.upload_rate=0
    c sync flush --timeout 60s
    [ "$(cat mirrored/old/.metadata mirrored/last/.metadata | xargs)" = "step1 step2" ]
    head -c 20M <(yes step2) | cmp - mirrored/last/shard
    [ "$(c fs cat :/set/file)" = frozen ]
    c fsck
}

@test "the index of claims: a removed directory makes way for a file" { # tests/compat/makers/make-claims
    needs_root "the stored files are root's"
    tar --no-same-owner -xf "$CV_ROOT/tests/compat/stored/claims.tar.xz"
    mkdir bucket
    [ "$(find mirrored/name -type d | wc -l)" = 3 ]
    config
    up
    c sync flush --timeout 60s
    [ -f mirrored/name ]
    c fsck
}

only_named_xattrs_change() { # ARCHIVE of tests/compat/makers/make-xattr-changes
    needs_root "the stored files are root's"
    tar --no-same-owner -xf "$CV_ROOT/tests/compat/stored/$1.tar.xz"
    mkdir bucket
    for name in gone late shared; do setfattr -n user.$name -v 2 mirrored/d; done
    config
    up
    c sync flush --timeout 60s
    [ "$(getfattr -d mirrored/d | sed -n 's/^user\.//p' | xargs)" = "late=2 new=1 shared=2" ]
    c fsck
}

@test "the names of changed extended attributes: only these change in the store" {
    only_named_xattrs_change xattr-changes
}

@test "the names of changed extended attributes in format 2: only these change in the store" {
    only_named_xattrs_change xattr-changes-2
}

# The unpacked old file is another file than the recorded one. So it stays, and the new one inherits nothing from it.
@test "a chain of overwrites: the last content arrives under the new name" { # tests/compat/makers/make-overwrite
    needs_root "the stored files are root's"
    tar --no-same-owner -xf "$CV_ROOT/tests/compat/stored/overwrite.tar.xz"
    mkdir bucket
    [ "$(ls -A mirrored)" = old ]
    setfattr -n user.foreign -v kept mirrored/old
    config
    up
    c sync flush --timeout 60s
    [ "$(cat mirrored/new)" = third ]
    [ -z "$(getfattr -d -m user.foreign mirrored/new)" ]
    [ "$(getfattr --only-values -n user.foreign mirrored/old)" = kept ]
    [ -z "$(find mirrored -name '.curvine-*')" ]
    c fsck
}

@test "a round with a doubtful marker ends, and that marker arrives last" { # tests/compat/makers/make-doubtful
    needs_root "the stored files are root's"
    tar --no-same-owner -xf "$CV_ROOT/tests/compat/stored/doubtful.tar.xz"
    run -0 "$CV_TOOLS/cv-rows" master/rows $CLUSTER
    has " round_doubtful 1"
    mkdir bucket
    [ -z "$(find mirrored -name _SUCCESS)" ]
    config
    sed -i 's/^master:$/&\n  session_timeout_ms: 5s/' curvine.yaml # the uploader is gone
    up
    c config set worker.upload_rate=0
    c sync flush --timeout 60s
    head -c 20M <(yes shard2) | cmp - mirrored/2/shard
    [ "$(cat mirrored/{1,2}/_SUCCESS | xargs)" = "1 2" ]
    stat -c %.9Z mirrored/2/shard mirrored/{2,1}/_SUCCESS | sort -nc
    [ ! -e mirrored/1/shard ]
    c fsck
}

@test "a stored pattern with a directory makes its files markers" { # tests/compat/makers/make-markers
    needs_root "the stored files are root's"
    tar --no-same-owner -xf "$CV_ROOT/tests/compat/stored/markers.tar.xz"
    mkdir -p bucket mirrored
    config
    up
    c fs mkdir :/back/commits
    c sync flush
    echo theirs >mirrored/data
    echo ours | c fs put - :/back/data
    echo 1 | c fs put - :/back/commits/1
    until_ok 20 eval 'c sync errors | grep :/back/data'
    until_ok 20 eval 'c sync status 2>&1 | grep "commits/1 waits for :/back/data"'
}
