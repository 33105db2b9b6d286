#!/usr/bin/env bats
# run-bats: 3000 s, long, once, memory
# All triples of calls on one mount. Each state has a cluster of its own, so that the files fit.
load ../system/lib
load ../system/s3
load ../system/writeback
load model
load sequences

# Bats keeps the directories of all tests until the file ends. Together they would take tens of GB.
triples() { # KIND STATE
    enumerate "$1" --states "$2" --length 3 --clients mount
    cluster_stop
    rm -rf reference s3.data c/worker
}

@test "plain, new" { triples plain new; }
@test "plain, own" { triples plain own; }
@test "plain, inline" { triples plain inline; }
@test "plain, bundled" { triples plain bundled; }
@test "plain, large" { triples plain large; }

@test "scratch, new" { triples scratch new; }
@test "scratch, own" { triples scratch own; }
@test "scratch, inline" { triples scratch inline; }
@test "scratch, bundled" { triples scratch bundled; }
@test "scratch, large" { triples scratch large; }

@test "fs, new" { triples fs new; }
@test "fs, own" { triples fs own; }
@test "fs, inline" { triples fs inline; }
@test "fs, bundled" { triples fs bundled; }
@test "fs, large" { triples fs large; }
@test "fs, saved" { triples fs saved; }
@test "fs, imported" { triples fs imported; }
@test "fs, catalog" { triples fs catalog; }

@test "rw, new" { triples rw new; }
@test "rw, inline" { triples rw inline; }
@test "rw, bundled" { triples rw bundled; }
@test "rw, large" { triples rw large; }
@test "rw, imported" { triples rw imported; }
@test "rw, catalog" { triples rw catalog; }
