#!/usr/bin/env bats
# cv local and cv fs: a whole cluster in one directory, from outside.
# run-bats: 55 s
load ../lib

# Unix sockets want short names: the cluster lives in a directory of its own below $CV_TMP.
setup_file() {
    cluster_new
    export CLUSTER
    cluster_start
}

teardown_file() {
    cluster_remove
}

@test "local up a second time finds everything running" {
    run -0 cv local up --dir "$CLUSTER"
    has "journal    runs already"
    has "master     runs already"
    run -0 cv local status --dir "$CLUSTER" -o json
    [ "$(jq -r '[.[].state] | unique | join(" ")' <<<"$output")" = running ]
}

@test "the directory may have any name but one with a comma" {
    dir="$CLUSTER/q\"x\\y: #é"
    mkdir "$dir"
    run -0 cv local up --dir "$dir" 3>&-
    run -0 cv --dir "$dir" cluster status
    cv local down --dir "$dir"
    run -2 cv local up --dir "$CLUSTER/a,b"
    has "cannot have one"
    [ ! -e "$CLUSTER/a,b" ]
}

@test "a directory with a long name starts again with its capacity, and with a wiped worker" {
    dir=$(printf '%s/%080d' "$CLUSTER" 0 | cut -c -70)
    cv local up --dir "$dir" --capacity 64MiB 3>&- # it tests this command
    cv local down --dir "$dir"
    rm -r "$dir/worker"
    run cv local up --dir "$dir" --capacity 64MiB 3>&-
    cv local down --dir "$dir"
    [ "$status" = 0 ]
    has "begins with an empty cache"
}

@test "without --dir the local cluster is meant, when no other is configured" {
    [ ! -e /etc/curvine/curvine.yaml ] || skip "a cluster is installed here"
    CURVINE_LOCAL=$CLUSTER run -0 cv cluster status -o json
    [ "$(jq -r .status <<<"$output")" = OK ]
    CURVINE_LOCAL=$BATS_TEST_TMPDIR/none run -4 cv --timeout 300ms cluster status
}

@test "a cluster of somebody who is not root is theirs" {
    needs_root "to be somebody else"
    theirs=$(mktemp -d "$CV_TMP"/cv-bats-XXXXXX)
    cp -r "$CV_BIN" "$theirs/bin" # the clone may lie where only root may look
    cp "$CV_ROOT/LICENSE" "$theirs/"
    mkdir "$theirs/store"
    chown -R nobody "$theirs"
    as() { setpriv --reuid=nobody --clear-groups "$theirs/bin/cv" --dir "$theirs/c" "$@"; }
    as local up 3>&-
    run -0 as fs put "$theirs/LICENSE" :/licence
    run -0 as fs ls :/ -o json
    [ "$(jq -r '.[0].owner' <<<"$output")" = nobody ]
    as mount --mode fs "file://$theirs/store" :/s
    as sync clean --yes :/s
    as local down
    rm -rf "$theirs"
}

@test "cluster status says OK and counts" {
    run -0 c cluster status -o json
    [ "$(jq -r .status <<<"$output")" = OK ]
    [ "$(jq -r .inodes <<<"$output")" -ge 1 ]
    run -0 c node list -o json
    [ "$(jq -r '.[0].role' <<<"$output")" = master ]
}

@test "names are made, listed, renamed and removed" {
    c fs mkdir -p :/d/e/f
    c fs touch :/d/a :/d/b
    c fs ln :/d/a :/d/hard
    c fs ln -s a :/d/soft
    run -0 c fs ls :/d -o json
    [ "$(jq -r '[.[].name] | join(" ")' <<<"$output")" = "a b e hard soft" ]
    [ "$(jq -r '.[] | select(.name == "hard") | .links' <<<"$output")" = 2 ]
    c fs mv :/d/b :/d/e
    run -0 c fs ls -R :/d -o json
    [ "$(jq -r '[.[].name] | sort | join(" ")' <<<"$output")" = "a e e/b e/f hard soft" ]
    run -0 c fs stat :/d/soft -o json
    [ "$(jq -r .target <<<"$output")" = a ]
    c fs rm -r :/d
    run -1 c fs stat :/d
    has "no such file or directory" || has "No such file or directory"
}

@test "modes, owners, sizes and attributes are kept" {
    local who=7:8 name
    [ "$(id -u)" = 0 ] || who=$(id -u):$(id -g) # only root gives away
    name=$(getent passwd "${who%:*}" | cut -d: -f1 | grep . || echo "${who%:*}")
    c fs mkdir :/m
    c fs touch :/m/x
    c fs chmod -R u=rwX,go= :/m
    c fs chown -R "$who" :/m
    c fs truncate --size 5MiB :/m/x
    c fs setxattr :/m/x user.colour blue
    run -0 c fs ls :/m -o json
    [ "$(jq -r '.[0] | [.mode, .owner, .size] | join(" ")' <<<"$output")" = "-rw------- $name 5242880" ]
    run -0 c fs xattr :/m/x -o json
    [ "$(jq -r '.[0] | [.name, .value] | join("=")' <<<"$output")" = "user.colour=blue" ]
    c fs setxattr :/m/x user.long "$(printf 'v%.0s' $(seq 10000))"
    c fs setxattr :/m/x user.bytes $'\001\377'
    c fs setxattr :/m/x user.none ''
    run -0 c fs xattr :/m/x -o json
    [ "$(jq -c '[.[] | .value | length]' <<<"$output")" = "[6,4,10000,0]" ]
    [ "$(jq -r '.[] | select(.name == "user.bytes") | .value' <<<"$output")" = 0x01ff ]
    for name in bytes colour long none; do c fs rmxattr :/m/x user.$name; done
    run -0 c fs xattr :/m/x -o json
    [ "$(jq length <<<"$output")" = 0 ]
    c fs rm -r :/m
}

@test "find selects by name, type, size and age" {
    c fs mkdir -p :/f/sub
    c fs touch :/f/a.tmp :/f/sub/b.tmp :/f/c
    c fs truncate --size 2KiB :/f/c
    run -0 c fs find :/f --name '*.tmp'
    [ "$output" = ":/f/a.tmp
:/f/sub/b.tmp" ]
    run -0 c fs find :/f --type f --size +1KiB
    [ "$output" = ":/f/c" ]
    run -0 c fs find :/f --mtime +1h
    [ "$output" = "" ]
    c fs rm -r :/f
}

@test "wrong input is refused with what to do" {
    run -2 c fs ls /etc
    has "paths of the namespace begin with a colon: ':/etc'"
    run -1 c fs mkdir :/no/such
    has "fs mkdir -p"
    c fs mkdir :/dir
    run -1 c fs rm :/dir
    has "fs rm -r"
    run -2 c fs rm -r :/
    for dots in :/. :/.. :/dir/. :/dir/.. :/dir/../ :/dir/..//; do
        run -2 c fs rm -r "$dots"
        has "ends in '.' or '..'"
    done
    c fs stat :/dir
    c fs mkdir :/..dir :/dir/...
    run -0 c fs rm -r :/..dir :/dir/...
    run -2 c fs chmod 99 :/dir
    run -1 c fs mkdir :/dir
    run -1 c fs rm :/nothing
    run -0 c fs rm -f :/nothing
    c fs rm -r :/dir
}

# bats test_tags=long
@test "a directory of 3000 names is listed whole and removed" {
    c fs mkdir :/many
    for i in 1 2 3; do
        (cd /tmp && seq -f ":/many/name-$i-%04g" 1 1000 | xargs cv --dir "$CLUSTER" fs touch)
    done
    run -0 c fs ls :/many -o json
    [ "$(jq length <<<"$output")" = 3000 ]
    [ "$(jq -r '.[0].name' <<<"$output")" = name-1-0001 ]
    requests() { master_metric "curvine_master_op_seconds_count{op=\"$1\"}"; }
    # For other users than root, cv first lists the tree to check that they may remove all of it.
    by_name() { requests unlink; [ "$(id -u)" != 0 ] || requests readdir; }
    local before
    before=$(by_name)
    c fs rm -r :/many
    [ "$(by_name)" = "$before" ] # the master has removed them
    [ "$(requests remove_below)" -ge 6 ]
    run -1 c fs stat :/many
}

@test "what others remove meanwhile ends no walk of a tree" {
    for i in $(seq 100); do mkdir -p "$BATS_TEST_TMPDIR/tree/d$i/a/b" "$BATS_TEST_TMPDIR/tree/d$i/c"; done
    for _ in 1 2; do
        c fs put -r "$BATS_TEST_TMPDIR/tree" :/race
        c fs rm -rf :/race 2>other 3>&- &
        c fs find :/race >/dev/null 2>finds 3>&- &
        c fs chmod -R 755 :/race 2>chmods 3>&- &
        run -0 c fs rm -rf :/race
        wait
        cat other finds chmods
        [ ! -s other ]
        run -1 grep -v 'race: No such file' finds chmods # it was all gone before they began
    done
}

# bats test_tags=long
@test "a tree of 1100 levels is walked and removed" {
    local path=
    for _ in $(seq 1100); do path+=/d; done
    c fs mkdir -p ":/deep$path"
    run -0 c fs du :/deep -o json
    [ "$(jq '.[0].directories' <<<"$output")" = 1101 ]
    c fs rm -r :/deep
    run -1 c fs stat :/deep
}

@test "a directory is not copied into itself, whatever way leads there" {
    c fs mkdir -p :/self/a/b :/self/z
    c fs ln -s /self/a/b :/self/z/link
    for to in :/self/a :/self/a/new :/self/z/../a/b :/self/z/../a/b/new :/self/z/link :/self/z/link/new :/self/z/link/..; do
        run -1 c fs cp -r :/self/a "$to"
        has "copied into itself"
    done
    run -0 c fs find :/self
    [ "$(wc -l <<<"$output")" = 5 ]
    run -0 c fs cp -r :/self/a :/self/z/link/../../z
    c fs stat :/self/z/a/b
    c fs rm -r :/self
}

@test "find: a closed pipe is no failure, a full disk is, a terminal is sent no orders" {
    c fs mkdir :/found
    seq -f ":/found/a-rather-long-name-so-that-the-pipe-is-closed-early-%04g" 1 500 | xargs cv --dir "$CLUSTER" fs touch
    run -0 bash -c 'set -o pipefail; cv --dir "$1" fs find :/found | head -1' - "$CLUSTER"
    [ "$output" = ":/found" ]
    c fs rm -r :/found
    c fs mkdir :/found
    c fs touch $':/found/\e[31mred'
    run -1 bash -c 'cv --dir "$1" fs find :/found >/dev/full' - "$CLUSTER"
    has "No space left on device"
    run -0 c fs find :/found --type f
    [ "$output" = $':/found/\e[31mred' ]
    script -qec "cv --dir $CLUSTER fs find :/found --type f" /dev/null </dev/null >shown 3>&-
    grep -qF ':/found/\x1b[31mred' shown
    c fs rm -r :/found
}

@test "what messages recommend reaches the cluster that was meant, also beside an installed one" {
    printf 'cluster:\n  masters: ["unix:%s/other"]\n' "$PWD" > installed.yaml
    export CURVINE_CONFIG=$PWD/installed.yaml
    run -0 cv local up --dir "$CLUSTER" 3>&-
    # Everything it says to type, typed: with something of this test in place of what is written in capitals.
    echo text > FILE
    typed=$(sed -n 's/^[A-Z][A-Za-z ]*: *\(cv .*\)/\1/p' <<<"$output")
    [ "$(wc -l <<<"$typed")" = 5 ]
    [ "$(grep -c -- "--dir $CLUSTER" <<<"$typed")" = 5 ]
    run -0 bash -ec "$(head -n 1 <<<"$typed")"
    has FILE
    c fs mkdir :/dir
    run -1 c fs rm :/dir
    has "cv --dir $CLUSTER fs rm -r"
    # By another name for it.
    run -1 cv --config "$CLUSTER/curvine.yaml" fs rm :/dir
    has "cv --config $CLUSTER/curvine.yaml fs rm -r"
    run -1 cv --cluster "unix:$CLUSTER/run/master.sock" fs rm :/dir
    has "cv --cluster unix:$CLUSTER/run/master.sock fs rm -r"
    c fs rm -r :/dir :/FILE
    # The one that is found without being told needs no name.
    export CURVINE_CONFIG=$CLUSTER/curvine.yaml
    c fs mkdir :/dir
    run -1 cv fs rm :/dir
    has ": cv fs rm -r"
    c fs rm -r :/dir
}

@test "commands fail at once on a stopped cluster, and name the command that starts it" {
    cv local down --dir "$CLUSTER"
    for command in "fs ls" "cluster status" "load :/" "raft status" "umount -y :/x"; do
        run -4 timeout $((20 * ${CV_PATIENCE:-1})) cv --dir "$CLUSTER" --timeout 1h $command
        has "cv local up --dir $CLUSTER"
    done
    run -4 cv --config "$CLUSTER/curvine.yaml" fs ls
    bash -ec "$(sed -n 's/.*start it: //p' <<<"$output")" 3>&-
    c fs ls
}

@test "nobody there: exit status 4 and where to look" {
    run -4 cv --cluster "unix:$BATS_TEST_TMPDIR/none" --timeout 1s fs ls
    has "is it running?"
}

@test "a directory without a cluster: the message says so, and how to make one" {
    new=$BATS_TEST_TMPDIR/new
    for command in "fs ls" health "restore --drill b" "restore b"; do
        run -2 cv --dir "$new" $command
        has "no cluster in '$new'"
        has "cv local up --dir $new"
    done
    has "cv local down --dir $new"
    has "'Backup and restore' in operations.md"
    CURVINE_ERRORS=json run -2 cv --dir "$new" fs ls
    has '"error": "CV_CONFIG_BAD"'
    run -3 cv --dir "$new" doctor config
    has "cv local up --dir $new"
}

@test "what was acknowledged is there after down and up" {
    c fs mkdir :/kept
    cv local down --dir "$CLUSTER"
    run -4 cv local status --dir "$CLUSTER"
    cluster_start
    c fs stat :/kept
    c fs rm -r :/kept
}

# Peak memory of a command, in KiB.
peak() {
    python3 -c 'import resource, subprocess, sys
subprocess.run(sys.argv[1:], stdout=subprocess.DEVNULL, check=True)
print(resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss)' cv --dir "$CLUSTER" "$@"
}

# bats test_tags=long
@test "listing, walking and adding up take no more memory for 20,000 names than for a hundred, in every form" {
    "$CV_TOOLS/cv-names" "unix:$CLUSTER/run/master.sock" /few 100
    "$CV_TOOLS/cv-names" "unix:$CLUSTER/run/master.sock" /many 20000
    for command in "fs ls" "fs ls -o wide" "fs ls -o json" "fs ls -o yaml" "fs ls -R" "fs find" "fs find -o json" "fs du"; do
        few=$(peak $command :/few) many=$(peak $command :/many)
        echo "$command: $few KiB, $many KiB"
        [ "$many" -lt $((few + 4096)) ]
    done
    # In order of names, and whole.
    c fs ls :/many -o json >listed
    [ "$(jq length listed)" = 20000 ]
    jq -r '.[].name' listed | LC_ALL=C sort -c
    c fs ls :/many | tail -n 1 | grep 'name-0019999$'
    # "head" has seen enough: no error, and at once.
    run -0 bash -o pipefail -c 'cv --dir "$CLUSTER" fs ls :/many | head -n 2'
    c fs rm -r :/few :/many
}
