#!/usr/bin/env bats
# cv scrub: flipped bits in each kind of file of a worker are healed from a replica or the bucket, or else named.
# run-bats: 30 s, long
load ../lib
load ../replicas

# In the data files of a worker, wherever they have the first bytes of FILE. Fails if there is no such place.
flip() { # WORKER FILE [OFFSET]
    python3 - "$(dir_of "$1")" "$2" "${3:-0}" <<'END'
import pathlib, sys
at = int(sys.argv[3])
needle, found = open(sys.argv[2], 'rb').read()[at:at + 64], 0
for path in pathlib.Path(sys.argv[1]).rglob('*'):
    if path.is_file() and 'index' not in path.parts and (i := path.read_bytes().find(needle)) >= 0:
        with open(path, 'r+b') as f:
            f.seek(i)
            f.write(bytes([needle[0] ^ 1]))
        found += 1
sys.exit(not found)
END
}

scrub() { c scrub start --wait --json | jq '[.workers[].damaged] | add'; }

is_sealed() { c fs blocks "$1" >blocks.txt && ! grep "no checksums" blocks.txt; }

with_files() {
    local file
    CV_TEST_BOUNDS=block_calm=2 cluster 2
    make_files
    c fs put --sync -r in :/in
    for file in in/*; do until_ok 30 is_sealed ":/$file"; done
}

@test "damage in a small file, a large one and in both replicas of a block is mended from the other replica" {
    with_files
    flip 1 in/5000
    flip 2 in/70001
    flip 1 in/5000003
    flip 2 in/5000003 1500000
    run -3 c fsck
    has REPLICA_DAMAGED
    [[ $output != *DATA_CORRUPT* ]]
    [ "$(scrub)" = 4 ]
    until_ok 30 c fsck
    [ "$(scrub)" = 0 ]
    run ! health_has DATA_LOST
    each_alone 2 all_is_there
}

@test "cv fsck --repair mends a replica, and deletes no file that has an intact one" {
    with_files
    flip 2 in/2097152
    c fsck --repair --delete-lost --yes
    each_alone 2 all_is_there
}

@test "a worker that has lost its data files gets its replicas back" {
    with_files
    c local down
    find "$(dir_of 1)/files" -type f -delete
    cluster_start
    all_is_there
    scrub
    repaired
    c fsck
    kill_worker 2
    all_is_there
}

@test "what no replica has intact is named" {
    with_files
    flip 1 in/2097152
    flip 2 in/2097152
    [ "$(scrub)" -ge 1 ]
    until_ok 30 health_has DATA_LOST
    run -3 c health
    has :/in/2097152
    run ! c fs cat :/in/2097152
    c fs cat :/in/5000003 | cmp - in/5000003
}

@test "damaged cached data comes from the bucket again; a pause lasts over a restart" {
    cluster 1
    make_files
    c mount "file://$PWD/in" :/in
    c load -r :/in
    c local down && cluster_start
    flip 1 in/5000003
    flip 1 in/70001
    c scrub pause
    c local down && cluster_start
    [ "$(c scrub status --json | jq -r .scrub)" = paused ]
    [ "$(scrub)" = 2 ]
    all_is_there
    c fsck --bucket
}

flip_middle() {
    python3 -c 'import pathlib, sys
path = pathlib.Path(sys.argv[1])
data = bytearray(path.read_bytes())
data[len(data) // 2] ^= 1
path.write_bytes(data)' "$1"
}

@test "a flipped bit in a worker's own small files loses nothing, and one in its identity is named" {
    local name
    cluster 1
    make_files
    c fs put --sync -r in :/in
    c config set worker.scrub_rate=1GiB
    until_ok 20 test -s "$(dir_of 1)/settings"
    scrub
    for name in index.mark scrub settings access; do
        c local down
        flip_middle "$(dir_of 1)/$name"
        cluster_start
        all_is_there
    done
    [ "$(scrub)" = 0 ]
    c local down
    flip_middle "$(dir_of 1)/identity"
    run ! timeout 30 cv-worker -c "$CLUSTER/curvine.yaml"
    has "the file 'identity' of data directory '$(dir_of 1)' is damaged"
    has "cv node remove"
    has CV_BAD_CHECKSUM
}

@test "a flipped bit in the times of the scrub's file stops no scrub" {
    cluster 1
    make_files
    c mount "file://$PWD/in" :/in
    c load -r :/in
    scrub
    c local down
    sed -i 's/ 1\([0-9]\{18\}\)/ 3\1/g' "$(dir_of 1)/scrub"
    flip 1 in/5000003
    cluster_start
    grep "scrub': it has a time in the future" "$CLUSTER/log/worker.log"
    [ "$(scrub)" = 1 ]
}

@test "cv top shows a pass, and that it is paused" {
    cluster 1
    make_files
    c config set worker.scrub_rate=1KiB
    until_ok 20 grep -q 'scrub_rate is now' "$CLUSTER/log/worker.log"
    c mount "file://$PWD/in" :/b
    c load -r :/b
    c scrub start
    until_ok 20 eval 'c top --once jobs | grep "scrub.*running"'
    c scrub pause
    until_ok 20 eval 'c top --once jobs | grep "scrub.*paused"'
}

@test "when a disk of a worker fails, its replicas are made again on another disk" {
    cluster 2
    sed -i "s|^  dirs:.*|  dirs: [\"[HDD:256MiB]$CLUSTER/worker\", \"[SSD:256MiB]$CLUSTER/fast\"]|" "$CLUSTER/curvine.yaml"
    c local down && cluster_start
    make_files
    c fs put --sync -r in :/in
    mv "$CLUSTER/fast" "$CLUSTER/gone"
    until_ok 30 grep "should be here and are not" "$CLUSTER/log/worker.log"
    all_is_there
    repaired
    kill_worker 2
    all_is_there
}
