#!/usr/bin/env bats
# cv fs cat, head, tail, put, get, cp, df, du, blocks: content through the library, on a whole local cluster.
# run-bats: 30 s
load ../lib

setup_file() {
    cluster_new
    export CLUSTER
    cluster_start --capacity 2GiB
}

teardown_file() {
    cluster_remove
}

# A tree with what trees have: empty, tiny, middling and large files, holes, links, odd names.
make_tree() {
    mkdir -p tree/deep/er "tree/with space"
    : > tree/empty
    seq 20 > tree/small
    head -c 5000 /dev/urandom > "tree/with space/above inline"
    head -c 3000001 /dev/urandom > tree/deep/odd
    head -c $((100 << 20)) /dev/urandom > tree/large
    truncate -s 80M tree/holes
    printf x | dd of=tree/holes bs=1 seek=70000000 conv=notrunc status=none
    ln -s ../small tree/deep/link
    for i in $(seq 60); do echo "$i" > "tree/deep/er/$i"; done
    seq 3000 | tee tree/of-1970 tree/of-1969 >tree/ends-in-a-hole
    truncate -s 5M tree/ends-in-a-hole
    touch -d @0 tree/of-1970
    touch -d @-1000.5 tree/of-1969
    chmod 640 tree/small
    touch -d '2020-02-02 02:02:02.123456789' tree/small
}

modes_and_times() { find "$1" -type f -printf '%P %m %T@\n' | sort; }

# No names but those that belong there: nothing half done is left.
no_leftovers() {
    run -0 c fs find :/ --name '.*.cv-*'
    [ -z "$output" ]
    run -0 find . -name '.*.cv-*'
    [ -z "$output" ]
}

@test "what is written and nowhere else is reported: node list and cluster status say how much" {
    dirty() {
        c node list -o json | jq '[.[] | select(.role == "worker") | .dirty] | add'
    }
    told() { # that it is what it was, and that much more
        local more=$(($(dirty) - before))
        [ "$more" -ge "$1" ] && [ "$more" -le $(($1 + (1 << 20))) ]
    }
    before=$(dirty) # the first test here: nobody wrote before it
    head -c 5000000 /dev/urandom > one
    c fs put one :/dirty
    until_ok 15 told 5000000
    status_says_so() {
        [ "$(c cluster status -o json | jq '[.nodes[] | select(.role == "worker") | .dirty] | add')" = "$(dirty)" ]
    }
    until_ok 15 status_says_so
    # What came from an under file system is not dirty, also when it is cached.
    mkdir src
    head -c 9000000 /dev/urandom > src/clean
    c mount "file://$PWD/src" :/clean
    [ "$(c fs cat :/clean/clean | sha256sum)" = "$(sha256sum <src/clean)" ]
    until_ok 15 told 5000000
    c umount -y :/clean
    c fs rm :/dirty
    until_ok 15 told 0
}

@test "a tree goes in and comes out the same, holes and times included" {
    make_tree
    run -0 c fs put -r tree :/
    has "put: 70 files"
    for file in $(cd tree && find . -maxdepth 1 -type f -printf '%P\n' | grep -x '[a-z]*'); do
        c fs stat -o json ":/tree/$file" | jq -e '.accessed and .accessed == .modified'
    done
    run -0 c fs get -r :/tree back
    has "get: 70 files"
    diff -r tree back
    diff <(modes_and_times tree) <(modes_and_times back)
    [ "$(readlink back/deep/link)" = ../small ]
    [ "$(du -k back/holes | cut -f1)" -lt 1024 ]
    run -0 c fs cp -r :/tree :/copy
    run -0 c fs get -r :/copy again
    diff -r tree again
    diff <(modes_and_times tree) <(modes_and_times again)
    no_leftovers
    run -0 c fs du -o json :/tree
    [ "$(jq '.[0].bytes' <<<"$output")" = "$(find tree -type f -printf '%s\n' | awk '{n += $1} END {print n}')" ]
    used_over() { # what a worker holds comes with its next heartbeat
        [ "$(c fs df -o json | jq '.[-1].used')" -gt "$1" ]
    }
    until_ok 15 used_over $((100 << 20))
    run -0 c fs blocks -o json :/tree/large
    [ "$(jq '[.[] | select(.state | startswith("whole")) | .length] | add' <<<"$output")" = $((100 << 20)) ]
    c fs rm -r :/tree :/copy
}

requests() { master_metric "curvine_master_op_seconds_count{op=\"$1\"}"; }
backing_files() { find "$CLUSTER/worker/files" -type f | wc -l; }

@test "small files go into a bundle, without a look-up or a request for the time of each" {
    mkdir many
    head -c 2000000 /dev/urandom | split -b 20000 - many/
    local walks setattrs files
    walks=$(requests walk) setattrs=$(requests setattr) files=$(backing_files)
    c fs put -r many :/
    [ "$(requests walk)" -le $((walks + 10)) ]
    [ "$(requests setattr)" = "$setattrs" ]
    [ "$(backing_files)" -le "$files" ]
    c fs get -r :/many back
    diff -r many back
    c fs rm -r :/many
}

@test "cat, head and tail show the requested part" {
    seq 100000 > numbers
    c fs put numbers :/numbers
    c fs cat :/numbers | cmp - numbers
    [ "$(c fs head :/numbers)" = "$(head numbers)" ]
    [ "$(c fs head -n 0 :/numbers)" = "" ]
    [ "$(c fs head -n 70000 :/numbers | md5sum)" = "$(head -n 70000 numbers | md5sum)" ]
    [ "$(c fs tail -n 3 :/numbers)" = "$(tail -n 3 numbers)" ]
    [ "$(c fs tail -n 200000 :/numbers | md5sum)" = "$(md5sum < numbers)" ]
    [ "$(c fs tail -b 12 :/numbers)" = "$(tail -c 12 numbers)" ]
    printf 'no line feed at the end' | c fs put - :/unended
    [ "$(c fs tail -n 1 :/unended)" = "no line feed at the end" ]
    run -0 bash -c "cv --dir $CLUSTER fs cat :/numbers | head -n 1"
    has 1
    run -1 c fs cat :/nowhere
    has "read :/nowhere"
    run -1 c fs cat :/
    has EISDIR
}

@test "standard input becomes a file, whatever its size" {
    head -c 20000000 /dev/urandom > data
    c fs put - :/stream < data
    c fs cat :/stream | cmp - data
    c fs put - :/stream < /dev/null
    run -0 c fs stat :/stream -o json
    [ "$(jq .size <<<"$output")" = 0 ]
    run -2 c fs put - :/ < data
    has "is a directory"
    no_leftovers
}

@test "what fails is named one by one, the rest is done, and the status says so" {
    mkdir src
    echo good > src/good
    mkfifo src/pipe
    run -1 c fs put -r --json src :/partly
    [ "$(jq -r 'select(.event == "failed") | .path' <<<"$output")" = src/pipe ]
    [ "$(jq -c 'select(.event == "done") | [.files, .bytes, .failed]' <<<"$output")" = "[1,5,1]" ]
    [ "$(c fs cat :/partly/good)" = good ]
    run -1 c fs put src :/
    has "add -r"
    run -1 c fs put nowhere src/good :/
    has "failed: nowhere"
    has "put: 1 file,"
    run -1 c fs get :/nowhere .
    has "failed: :/nowhere"
    run -1 c fs cp -r :/partly :/partly/inside
    has "cannot be copied into itself"
    run -2 c fs cp :/good local
    has "fs put copies into the namespace"
    run -1 c fs put src/good src/good :/not/there
    has "fs mkdir -p"
    no_leftovers
}

@test "an interrupted get leaves nothing under the final name" {
    head -c $((200 << 20)) /dev/zero | tr '\0' x > big
    c fs put big :/big
    mkdir out
    start get cv --dir "$CLUSTER" fs get --threads 1 :/big out/big
    until_ok 10 bash -c 'ls -A out | grep -q "^.big.cv-" || [ -e out/big ]'
    kill -INT "${started[get]}" || [ -e out/big ]
    wait "${started[get]}" || got=$?
    unset "started[get]"
    if [ -e out/big ]; then
        cmp big out/big # it was faster
    else
        [ "$got" = 1 ]
        [ -z "$(ls -A out)" ]
    fi
}

@test "a block size beyond what workers take counts as their largest" {
    local CLUSTER=$CLUSTER/large-blocks
    cluster_start --capacity 256MiB
    c local down
    sed -i 's/^master:/&\n  block_bytes: 1GiB/' "$CLUSTER/curvine.yaml"
    cluster_start
    head -c 100000 /dev/urandom >file
    c fs put file :/file && c fs get :/file back || true
    c local down
    cmp file back
}
