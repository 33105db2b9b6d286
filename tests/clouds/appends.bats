#!/usr/bin/env bats
# Azure's append blobs, which grow while they are read.
# run-bats: 60 s

load ../system/lib
load clouds

teardown() {
    [ ! -d m ] || c umount --force m || true
    end_cloud_test
}

blob() { # PYTHON; the file "log" gets the same bytes
    "$CLOUDS/sdks/bin/python" -c "import os, time; from azure.storage.blob import BlobClient
b = BlobClient('$endpoint', 'data', 'd/log', None, {'account_name': 'tester', 'account_key': '$ACCOUNT_KEY'},
               api_version='2023-11-03')
def create(): b.create_append_blob(); open('log', 'w').close()
def append(n): b.append_block(data := os.urandom(n)); open('log', 'ab').write(data)
$1"
}

attach_as() { # NAME [OPTION...]
    c mount "$uri" ":/$1" "${params[@]}" --param max_staleness=never "${@:2}"
    c fs stat ":/$1/d/log"
}

fetched() { CLUSTER=c worker_metric curvine_worker_fill_bytes_total; }

follows_growth() { # HOW-TO-REPLACE [OPTION...]
    cluster_start --capacity 1GiB
    blob 'create(); time.sleep(1); append(4 << 20); append((2 << 20) + 100)' # a creation time has whole seconds
    attach_as grown "${@:2}"
    attach_as writable --rw "${@:2}"
    attach_as replaced "${@:2}"
    mkdir m
    c mount :/grown m
    cp log old
    blob 'append(5)'
    exec 7<m/d/log
    cmp - old <&7
    c fs cat :/writable/d/log | cmp - old

    for bytes in 7 $((3 << 20)); do
        before=$(fetched)
        blob "append($bytes)"
        c refresh :/grown/d
        cmp m/d/log log
        c fs cat :/grown/d/log | cmp - log
        [ "$(fetched)" = $((before + 112 + (bytes > 7) * bytes)) ]
    done
    cat old - <&7 | cmp - log
    exec 7<&-
    run -1 tee -a m/d/log <<<more

    blob "$1; create(); time.sleep(1); append(4 << 20); append(4 << 20); append(4 << 20)"
    never_mixes
    c refresh :/grown/d
    cmp m/d/log log
}

never_mixes() {
    c fs cat :/replaced/d/log >got || true
    [ ! -s got ] || cmp got log
    c fs cat :/replaced/d/log | cmp - log
}

@test "with versioning an append blob stays readable and cached while it grows, but not when it is overwritten" {
    touch versioning
    cloud az
    follows_growth pass
    c freeze :/replaced
    c free -r :/replaced
    cp log old
    blob 'append(5)'
    c fs cat :/replaced/d/log | cmp - old
}

@test "with append_only=yes a growing append blob stays cached without versioning" {
    cloud azurite
    follows_growth 'b.delete_blob()' --param append_only=yes
}

@test "with append_only=yes a blob that was written within one second stays cached, too" {
    cloud azurite
    cluster_start --capacity 1GiB
    blob 'while create() or append(3 << 20) or (p := b.get_blob_properties()).creation_time != p.last_modified: b.delete_blob()
time.sleep(1)' # until then, its creation time does not identify it
    attach_as grown --param append_only=yes
    c fs cat :/grown/d/log | cmp - log
    before=$(fetched)
    blob 'append(5)'
    c refresh :/grown/d
    c fs cat :/grown/d/log | cmp - log
    [ "$(fetched)" = $((before + 5)) ]
}

@test "without versioning and append_only, a longer blob counts as another one" {
    cloud azurite
    cluster_start --capacity 1GiB
    blob 'create(); time.sleep(1); append(5)'
    attach_as replaced
    blob 'append(5)'
    never_mixes
}
