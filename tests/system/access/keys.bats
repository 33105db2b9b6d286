#!/usr/bin/env bats
# Who may connect to a closed cluster, and what a key may do there. Replayed handshakes: tests/unit/rpc/test_handshake.c.
# run-bats: 65 s
load ../lib
load ../masters
load ../keys

error_text() { grep "^CV_ERR($1," "$CV_ROOT/src/base/error.def" | cut -d'"' -f2; }

@test "missing, wrong, foreign, expired and revoked keys are refused, audited and explained" {
    found 1 --closed
    cvc auth add good --file good.key
    [ "$(stat -c %a good.key)" = 600 ]
    as good fs mkdir :/d
    run -1 cv -c client.yaml fs ls :/
    has "no key of it was found: ask for one (cv auth add)"
    run -1 cv -c client.yaml cluster status
    has CV_KEY_NEEDED
    sed -E 's/:.{8}/:00000000/' good.key >wrong.key
    run -1 as wrong fs ls :/
    has "the secret of the key is wrong"
    mkdir other
    cp client.yaml other
    run -0 cv -c other/client.yaml auth init --closed
    lacks "runs already"
    run -1 as other/cluster fs ls :/
    has "the key is of another cluster"
    echo nonsense >bad.key
    run -2 as bad fs ls :/
    has "read the key in 'bad.key'"
    cvc auth add brief --expires 1s --file brief.key
    until_ok 20 eval 'as brief fs ls :/ 2>&1 | grep "the key has expired"'
    cvc auth revoke good
    run -1 as good fs ls :/
    has "the key was revoked"
    cvc auth add good >again.key
    run -1 as good fs ls :/
    CURVINE_KEY=$(cat again.key) cv -c client.yaml fs ls :/d
    run -1 cvc auth add good
    run -1 cvc auth show good --file n1/cluster.key

    cv-worker -c other/client.yaml format --cluster $CLUSTER --dir "[SSD:64MiB]$PWD/other/worker"
    start stranger cv-worker -c other/client.yaml -s "worker.dirs=[SSD:64MiB]$PWD/other/worker" -s worker.listen=127.0.0.1 -s worker.port=0 \
        -s worker.http_port=0 -s "cluster.run_dir=$PWD/other"
    until_ok 20 grep 'cannot register.*of another cluster' stranger.log
    audited '.result == "CV_KEY_FOREIGN" and (.about | test("cv-worker"))'
    for code in NEEDED WRONG FOREIGN EXPIRED REVOKED; do audited ".op == \"connect\" and .result == \"CV_KEY_$code\""; done
    cvc log audit --changes | grep 'KEY: revoke good'
    cvc auth list --json | jq -e 'map(.name + " " + .state) == ["brief expired", "good valid"]'
    cvc log audit --json >audit.log
    run ! grep -r -e "$(cut -d: -f2 again.key)" -e "$(sed -n 's/^CV.*://p' n1/cluster.key)" ./*.log n1/master n1/journal
}

@test "a role limits commands, paths and blocks" {
    found 1 --closed
    for role in read-only read-write admin gateway; do cvc auth add $role --role $role --file $role.key; done
    head -c 1M /dev/urandom >data
    as read-write fs put data :/data
    as read-only fs cat :/data | cmp - data
    run -1 as read-only fs rm :/data
    has "the key is read-only"
    run -1 as read-only fs put data :/more
    has "$(error_text KEY_READ_ONLY) (CV_KEY_READ_ONLY)"
    trespass admin layout "$(inode_of :/data)"
    trespass read-only read
    run -1 trespass read-only write
    has CV_KEY_READ_ONLY
    audited '.op == "block_write" and .key == "read-only" and (.about | test("at the worker"))'
    mkdir store
    for command in "mount file://$PWD/store :/s" "log audit" "auth add more" "config set log.level=debug" "fsck"; do
        # shellcheck disable=SC2086
        run ! as read-write $command
        has CV_KEY_TOO_WEAK
    done
    run ! as read-write copy :/ "file://$PWD/store"
    audited '.key == "read-write" and .result == "CV_KEY_TOO_WEAK"'
    as admin mount "file://$PWD/store" :/s
    as admin auth add more --role read-only --file more.key
    as more fs ls :/s
    run -1 trespass admin buckets
    has CV_KEY_TOO_WEAK

    run -1 as gateway fs cat :/data
    run -0 trespass gateway gateway "$(cut -d: -f1 read-write.key)" /made
    has "$(cat read-write.key)"
    run -1 trespass gateway gateway "$(cut -d: -f1 read-only.key)" /refused
    has CV_KEY_READ_ONLY
    run -1 trespass gateway gateway "$(cut -d: -f1 admin.key)" /refused
    has CV_KEY_TOO_WEAK
    run -1 trespass read-write gateway "$(cut -d: -f1 more.key)" /refused
    has CV_KEY_TOO_WEAK
}

@test "a key for a subtree reaches nothing else, by name or by number" {
    found 1 --closed
    mkdir store
    cvc mount "file://$PWD/store" :/theirs-attached
    cvc mount --mode scratch :/t
    cvc fs mkdir -p :/t/ours :/t/theirs
    head -c 1M /dev/urandom >data
    for file in theirs/secret theirs/removed ours/removed; do cvc fs put data :/t/$file; done
    cvc fs rm :/t/theirs/removed :/t/ours/removed
    cvc load -r :/t/theirs
    cvc auth add ours --subtree :/t/ours --file ours.key
    cvc auth add all --file all.key
    as ours fs mkdir -p :/t/ours/a/b
    as ours fs put data :/t/ours/a/b/f
    as ours fs cat :/t/ours/a/b/f | cmp - data
    for command in "ls :/" "ls :/t" "cat :/t/theirs/secret" "stat :/t/nothing" "mv :/t/ours/a :/t/a" "mkdir :/t/new" "rm -r :/t/theirs" "chmod 777 :/t" \
        "ln :/t/theirs/secret :/t/ours/link"; do
        # shellcheck disable=SC2086
        run -1 as ours fs $command
        has CV_OUTSIDE_SUBTREE
    done
    secret=$(inode_of :/t/theirs/secret)
    trespass all layout "$secret"
    trespass all read
    for what in getattr open read write; do
        run -1 trespass ours $what "$secret"
        has CV_OUTSIDE_SUBTREE
    done
    audited '.op == "block_read" and .key == "ours" and .result == "CV_OUTSIDE_SUBTREE"'
    audited '.op == "getattr" and .key == "ours"'
    run ! as ours top --once
    has CV_OUTSIDE_SUBTREE
    for command in "top --once" "top --once --json" "cluster status --json" "health --json" "node list --json" "jobs list --json" \
        "sync status --json" "sync errors" "cost --json" "fs df --json" "scrub status" "log slow" "log events" \
        "log removed" "cost --teams"; do
        # shellcheck disable=SC2086
        run as ours $command
        [ "$status" != 2 ]
        lacks theirs
    done
    run -0 as ours mount
    lacks theirs
    run -1 as ours trash list
    has "trash list :/PATH"
    run -0 as ours trash list :/t/ours
    has ours/removed
    lacks theirs
    as ours trash purge :/t/ours
    cvc trash list | grep theirs/removed
    as ours load -r :/t/ours
    as ours jobs list --json | jq -e 'length == 1'
    run -1 as ours jobs show 1

    # A worker drives the job with the key's rights, wherever a link leads by then.
    as ours fs ln -s /t/theirs :/t/ours/way
    as ours copy --detach :/t/ours/a :/t/ours/copy
    until_ok 20 eval 'as ours fs cat :/t/ours/copy/b/f | cmp - data'
    run ! as ours copy :/t/ours/way :/t/ours/loot
    run ! cvc fs stat :/t/ours/loot/secret

    CURVINE_KEY_FILE=all.key CURVINE_CONFIG=client.yaml start holder "$CV_TOOLS/cv-trespass" session
    until_ok 20 test -s holder.log
    run -1 trespass ours close "$(cat holder.log)"
    trespass all close "$(cat holder.log)"
}

@test "the next daemon of a mount has its session, also when a link leads to a new file with the key" {
    found 1 --closed
    cvc fs mkdir -p :/t/ours
    cvc auth add ours --subtree :/t/ours --file first.key
    ln -s first.key ours.key
    mount_as ours :/t/ours
    exec {open}>ours.mnt/log
    cp -p first.key second.key
    ln -sf second.key ours.key
    rm first.key
    echo one >&$open
    cv mount restart "$PWD/ours.mnt"
    echo two >&$open
    sync ours.mnt/log
    kill -9 "$(answer_of 20 daemon_of "${started[ours]}")"
    until_ok 20 grep -q 'continuing as daemon 3' ours.log
    echo three >&$open
    exec {open}>&-
    cvc fs cat :/t/ours/log | cmp - <(printf '%s\n' one two three)
    run ! grep 'has ended at the master' ours.log
}

@test "a mount of a subtree has hard links and own directories, follows a rotation, and ends with its key" {
    found 1 --closed
    cvc fs mkdir -p :/t/ours :/t/theirs
    head -c 3M /dev/urandom >data
    cvc fs put data :/t/theirs/shared
    cvc fs ln :/t/theirs/shared :/t/ours/shared
    cvc auth add ours --subtree :/t/ours --file ours.key
    mount_as ours :/t/ours
    cmp data ours.mnt/shared
    mkdir -p ours.mnt/a/b
    for i in 1 2 3; do cp data ours.mnt/a/b/$i; done
    ln ours.mnt/a/b/1 ours.mnt/link
    rm -r ours.mnt/a
    cmp data ours.mnt/link
    as ours fs cat :/t/ours/link | cmp - data

    cp ours.key old.key
    exec {open}>ours.mnt/log
    cvc auth rotate ours --overlap 3s --file ours.key
    as old fs ls :/t/ours
    until_ok 20 eval 'as old fs ls :/t/ours 2>&1 | grep CV_KEY_EXPIRED'
    cat data >&$open
    exec {open}>&-
    cvc fs cat :/t/ours/log | cmp - data
    run ! grep 'has ended at the master' ours.log

    cvc auth revoke ours
    until_ok 20 eval 'mkdir ours.mnt/$RANDOM 2>&1 | grep "Permission denied"'
    grep 'the key was revoked' ours.log
    until_ok 20 eval 'cvc cluster status --json | jq -ne "input.sessions == 0"'
}

@test "a key squashes root, or all users" {
    needs_root "to be squashed"
    found 1 --closed
    cvc fs mkdir :/d
    cvc fs chmod 777 :/d
    head -c 1M /dev/urandom >data
    cvc fs put data :/d/private
    cvc fs chmod 600 :/d/private
    cvc auth add root --squash root --file root.key
    cvc auth add all --as 5000:6000 --file all.key
    for key in root all; do
        as $key fs mkdir :/d/$key
        run -1 as $key fs cat :/d/private
        run -1 as $key fs chown 0 :/d/$key
        trespass n1/cluster layout "$(inode_of :/d/private)"
        run -1 trespass $key read
        has EACCES
        as $key load :/d/$key -r
    done
    cvc fs stat :/d/all --json | jq -e '.owner == "5000" and .group == "6000"'
    cvc fs stat :/d/root --json | jq -e '.owner == "nobody" or .owner == "65534"'
}

@test "on the host of a local cluster its owner needs no key, and the kernel says who others are" {
    needs_root "to be another user"
    local dir port
    dir=$(mktemp -d "$CV_TMP"/cv-keys-XXXXXX)
    CLUSTER=$dir cluster_start --masters 3 --capacity 256MiB
    start down bash -c "trap 'cv local down --dir $dir; rm -rf $dir; exit' TERM; while sleep 0.1; do :; done"
    cv --dir "$dir" cluster status --json | jq -e '.access == "closed"'
    port=$(awk '/^master/ { m = 1 } m && $1 == "port:" { print $2; exit }' "$dir/curvine.yaml")
    head -c 1M /dev/urandom >data
    for name in private public; do cv --cluster "127.0.0.1:$port" fs put data :/$name; done
    cv --dir "$dir" fs chmod 600 :/private
    cv --dir "$dir" fs chmod 644 :/public
    install -m 755 "$CV_BIN/cv" "$CV_TOOLS/cv-trespass" .
    CURVINE_CONFIG=$dir/curvine.yaml ./cv-trespass layout "$(cv --dir "$dir" fs stat :/private --json | jq '.. | .inode? // empty')"
    chmod 755 .
    nobody() { CURVINE_MASTERS=127.0.0.1:$port setpriv --reuid 65534 --regid 65534 --clear-groups "$@"; }
    run -1 nobody ./cv-trespass read
    has CV_KEY_NEEDED
    chmod a+x "$dir" "$dir"/run*
    nobody ./cv --cluster "127.0.0.1:$port" fs cat :/public | cmp - data
    run -1 nobody ./cv --cluster "127.0.0.1:$port" fs cat :/private
    run -1 nobody ./cv-trespass read
    has EACCES
    run -1 nobody ./cv --cluster "127.0.0.1:$port" auth list
    stop down
}

@test "an administrator of a subtree sets quotas below its top, and sees no others" {
    found 1 --closed
    cvc fs mkdir -p :/t/ours/sub :/t/theirs
    for path in :/t :/t/ours :/t/theirs; do cvc quota set $path --bytes 1GiB; done
    cvc auth add ours --role admin --subtree :/t/ours --file ours.key
    cvc auth add writer --file writer.key
    as ours quota set :/t/ours/sub --bytes 1MiB
    as ours quota list :/t/ours --json | jq -e 'map(.path) == [":/t/ours", ":/t/ours/sub"]'
    for command in "set :/t/ours --bytes 2GiB" "remove :/t/ours" "get :/t" "get :/t/theirs" "list"; do
        # shellcheck disable=SC2086
        run -1 as ours quota $command
        has CV_OUTSIDE_SUBTREE
    done
    run -1 as writer quota remove :/t/ours
    has CV_KEY_TOO_WEAK
}

@test "a cluster that was founded closed remembers it without the file's help, and the file follows the access" {
    found 1 --closed
    stop worker
    sed -i /^closed/d n1/cluster.key
    rm "$(find n1/worker -name access)"
    start worker cv-worker -c n1/node.yaml
    until_ok 20 grep -rqx closed --include=access n1/worker
    stop_node 1
    mv n1/cluster.key kept.key
    find n1/master n1/journal -name access -delete
    start_node 1
    until_ok 20 grep -rqx closed --include=access n1/master
    until_ok 20 rm n1/run/master.sock
    run ! cv -c client.yaml --timeout 2s fs ls :/
    mv kept.key n1/cluster.key
    chmod 644 n1/cluster.key
    until_ok 30 cvc auth close
    grep -x closed n1/cluster.key
    [ "$(stat -c %a n1/cluster.key)" = 644 ]
    cvc auth open
    run ! grep -x closed n1/cluster.key
}

@test "a mount sees at once that a directory above its subtree has lost its name" {
    found 1 --closed
    cvc fs mkdir -p :/teams/red
    cvc auth add red --subtree :/teams/red --file red.key
    mount_as red :/
    stat red.mnt/teams/red
    cvc fs mv :/teams :/former
    [ ! -e red.mnt/teams/red ]
}
