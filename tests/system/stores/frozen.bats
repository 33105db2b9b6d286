#!/usr/bin/env bats
# cv freeze, while others overwrite, delete and add objects. SEED chooses the objects, their changes and the pages of listings.
# run-bats: 100 s, long
load ../lib
load ../gateway
load ../inventory

write() { # KEY BODY [TIME]
    printf '%s\t{"body": "%s", "time": %s}\n' "$1" "$2" "${3:-$EPOCHSECONDS}" >>keys
}

delete() { # KEY [TIME]
    printf '%s\t{"deleted": true, "time": %s}\n' "$1" "${2:-$EPOCHSECONDS}" >>keys
}

# All bodies have one length, so only an ETag or a version tells them apart.
churn() { # COUNT TIME: each change is a second later than the one before
    python3 - "${SEED:-1}" "$@" <<'END' >>keys
import json, random, sys
r = random.Random(str(sys.argv[1:3]))
for n in range(int(sys.argv[2])):
    key = r.choice(["", "a/", "a/b/", "c/", f"d{r.randrange(9)}/e/"]) + f"f{int(r.random() ** 3 * 12)}"
    change = {"deleted": True} if r.random() < 0.3 else {"body": f"{r.getrandbits(32):08x}"}
    print(key, json.dumps(change | {"time": int(sys.argv[3]) + n}), sep="\t")
END
}

# The present objects, as files below DIRECTORY.
export_to() {
    python3 - "$1" <<'END'
import json, pathlib, sys
for key, row in dict(line.split("\t") for line in open("keys")).items():
    if "body" in (row := json.loads(row)):
        (path := pathlib.Path(sys.argv[1], key)).parent.mkdir(parents=True, exist_ok=True)
        path.write_text(row["body"])
END
}

# By the definition in freeze_digest.c.
digest_of() {
    python3 - "$1" <<'END'
import hashlib, pathlib, sys
top, fields = pathlib.Path(sys.argv[1]), []
for path in sorted(top.rglob("*"), key=lambda path: path.parts):
    name = path.relative_to(top)
    fields += ["d", name] if path.is_dir() else ["f", name, path.stat().st_size, hashlib.md5(path.read_bytes()).hexdigest()]
print(hashlib.sha256("".join(f"{field}\0" for field in fields).encode()).hexdigest())
END
}

freeze() {
    c freeze s3://data :/data "${s3_params[@]}" "$@"
}

# Runs COMMAND while the first listing waits for its second page.
freeze_during() {
    touch hold
    freeze --json >result 2>said &
    local command=$!
    until_ok 30 grep -q holding inventory.log
    "$@"
    rm hold
    wait $command || { cat said; return 1; }
}

# The kernel keeps pages, too.
empty_caches() {
    [ ! -d m ] || { c umount m && rmdir m; }
    c free -r :/data
    mount_data
}

restore_backup() {
    c backup "$PWD/saved"
    c local down
    rm -r "$CLUSTER"/{master,journal}
    c restore saved --keep-id
    up
}

epoch_has_the_bytes() {
    empty_caches
    count_anew
    diff -r expected m
    [ "$(requests LIST)" = 0 ]
    [ "$(requests HEAD)" = 0 ]
    [ "$(requests GET)" -ge "$(find expected -type f | wc -l)" ]
    [ "$(c freeze --json | jq -r '.[0].digest')" = "$(digest_of expected)" ]
}

@test "with versions, a set keeps its bytes through changes, failovers and an empty cache" {
    echo "SEED=${SEED:-1}"
    touch versioning
    churn 300 1000
    write dead/deep/f old 1
    delete dead/deep/f 2
    export_to expected
    inventory bytes "${SEED:-1}"
    up --masters 3
    meanwhile() {
        churn 100 $((EPOCHSECONDS + 2))
        kill_leader
    }
    freeze_during meanwhile
    jq -e --argjson n "$(find expected -type f | wc -l)" '.versions and .files == $n and .bytes == 8 * $n' result
    run ! grep -E 'listing again|no versions' said
    up
    churn 200 $((EPOCHSECONDS + 200))
    epoch_has_the_bytes
    kill_leader
    epoch_has_the_bytes
    through_gateway 'data?list-type=2' | grep -oP '<Key>\K[^<]*' | diff - <(find expected -type f -printf '%P\n' | LC_ALL=C sort)
    run -0 c freeze --check :/data
    has "0 are lost and 0 only cached"
}

@test "a restored backup has the set, and names an expired version" {
    touch versioning
    write d/kept kept1 1
    write d/expires gone1 1
    export_to expected
    inventory
    up
    freeze
    write d/kept kept2
    write d/expires gone2
    restore_backup
    epoch_has_the_bytes
    [ "$(through_gateway data/d/kept)" = kept1 ]

    sed -i /gone1/d keys
    empty_caches
    run -1 cat m/d/expires
    has "Stale file handle"
    run -1 c fs cat :/data/d/expires
    has "/data/d/expires"
    run -1 c freeze --check :/data
    [[ $output =~ lost\ +:/data/d/expires ]]
    lacks d/kept
    [ "$(cat m/d/kept)" = kept1 ]
    [ "$(c fs ls -1 :/data/d | xargs)" = "expires kept" ]
}

@test "without versions, each file has its bytes or an error, also after a restore" {
    churn 300 1000
    inventory bytes "${SEED:-1}"
    up
    freeze_during churn 100 2000
    export_to expected
    jq -e '.versions == false' result
    grep "cv .*freeze --pin :/data" said
    churn 50 3000
    export_to later
    restore_backup
    mount_data
    count_anew
    diff <(cd expected && find . | sort) <(cd m && find . | sort)
    touch lost
    for name in $(find expected -type f -printf '%P\n' | sort); do
        if cmp -s "expected/$name" "later/$name"; then
            cmp "expected/$name" "m/$name"
        else
            if cat "m/$name"; then return 1; fi
            echo ":/data/$name" >>lost
        fi
    done
    [ -s lost ]
    [ "$(requests LIST)" = 0 ]
    [ "$(requests HEAD)" = 0 ]
    { c freeze --check :/data --json || true; } | jq -r '.[] | select(.state == "lost").path' | sort | diff - lost
    [ "$(c freeze :/data --json | jq -r .digest)" = "$(digest_of expected)" ]
}

@test "a pinned set outlives its objects, and nothing imports into it" {
    write d/f first
    write d/same same
    inventory
    up
    freeze --pin --param max_staleness=0
    write d/f other
    write d/new new
    run -3 c freeze --check :/data
    [[ $output =~ only\ cached\ +:/data/d/f ]]
    count_anew
    c load -r :/data
    run -1 c fs stat :/data/d/new
    [ "$(c fs cat :/data/d/f)" = first ]
    [ -z "$(counted)" ]
    run -1 c refresh :/data
    has CV_FROZEN
    c mount s3://data :/live "${s3_params[@]}"
    c load s3://data/d/new
    c unpin -r :/data
    run -0 c mount
    has "read-only, frozen"

    c thaw :/data
    [ "$(c fs cat :/data/d/f)" = other ]
    c freeze :/data --json | jq -e '.files == 3 and .changed'
    c freeze :/data --json | jq -e '.changed == false'
    count_anew
    [ "$(c fs cat :/data/d/same)" = same ]
    [ "$(requests GET)" = 0 ]
    run -1 c free -r --names :/data
    has CV_FROZEN
    [ "$(c fs ls -1 :/data/d | xargs)" = "f new same" ]
}

@test "an attachment in use gets versions, and keeps its cache" {
    touch versioning
    write cached bytes1 1
    write freed bytes1 1
    inventory
    attach
    c fs cat :/data/cached :/data/freed
    c free :/data/freed
    c freeze :/data
    write cached bytes2
    delete freed
    count_anew
    [ "$(c fs cat :/data/cached)" = bytes1 ]
    [ "$(requests GET)" = 0 ]
    [ "$(c fs cat :/data/freed)" = bytes1 ]
}

@test "--as-of shows an earlier time, with the modes of that time" {
    touch versioning
    printf 'f\t{"body": "old", "time": 1000, "meta": {"mode": "33152"}}\n' >keys
    write f new 200000
    write young/f new 200000
    inventory
    up
    freeze --as-of 1970-01-02T00:00:00Z --param attributes=metadata
    mount_data
    [ "$(ls m)" = f ]
    [ "$(cat m/f) $(stat -c %a m/f)" = "old 600" ]
    run -1 freeze --as-of 1970-01-03T00:00:00Z
    has "as of another time"
    run -1 c freeze s3://data :/future "${s3_params[@]}" --as-of 2200-01-01
    has "still to come"
}

# Servers cache that header. That of versitygw is often a second old.
@test "a freeze has the newest objects, although the store's header Date is late" {
    touch versioning
    write f old 1000
    inventory
    up
    write f new $((EPOCHSECONDS + 2))
    freeze
    [ "$(c fs cat :/data/f)" = new ]
}

@test "the time of a set has passed when cv returns" {
    touch versioning
    write f old 1000
    inventory
    attach
    c freeze :/data
    write f new
    c freeze --check :/data
    c freeze s3://data :/again "${s3_params[@]}" --as-of "$(c freeze :/data --json | jq -r '.as_of[:19]')Z"
    [ "$(c fs cat :/{data,again}/f)" = oldold ]
    # The master's margin alone would exceed this deadline. So may a stall, and then the next attempt begins anew, at another path.
    hurried() { c freeze s3://data ":/hurried$BASHPID" "${s3_params[@]}" --timeout 2s; }
    until_ok 20 hurried
}

# The clock that dates the objects is an hour ahead of the header Date, and of ours.
@test "a freeze says so if it leaves out a change that may be older than the command" {
    touch versioning
    write d/f old 1000
    write gone old 1000
    inventory
    attach
    warns() { # HOURS
        run -0 c freeze :/data
        has "the set lacks changes that the store dates up to"
        [[ $output =~ up\ to\ ([0-9]+)\ s ]]
        [ $(((BASH_REMATCH[1] + 1800) / 3600)) = "$1" ]
        c thaw :/data
    }
    run -0 c freeze :/data
    lacks "the set lacks"
    c thaw :/data
    write d/f new $((EPOCHSECONDS + 3600))
    warns 1
    delete gone $((EPOCHSECONDS + 7200))
    warns 2
    write young/deep/f young $((EPOCHSECONDS + 10800))
    warns 3
}

@test "a failed freeze leaves nothing half frozen" {
    write f body
    inventory
    up
    run -1 freeze --digest "$(printf %064d 0)"
    has "is detached again"
    run -1 freeze --as-of 1d
    has "old versions"
    touch restless
    run -1 freeze
    has "no two listings agreed, last about ':/data/restless"
    [ "$(c mount --json | jq 'map(select(.kind == "attached")) | length')" = 0 ]
    attach
    run -1 c freeze :/data
    [ "$(c freeze --json | jq length)" = 0 ]
    rm restless
    echo denied >versioning
    run -0 c freeze :/data
    has s3:GetObjectVersion
    [ "$(c fs cat :/data/f)" = body ]
}

@test "two commands freeze one attachment, and a third goes on after a killed one" {
    churn 300 1000
    export_to expected
    inventory bytes "${SEED:-1}"
    attach
    touch hold
    start killed cv --dir "$CLUSTER" freeze :/data
    until_ok 30 grep -q holding inventory.log
    stop killed KILL
    c freeze --json | jq -e '.[0].state == "freezing"'
    c freeze :/data --json >first &
    first=$!
    c freeze :/data --json >second &
    rm hold
    wait $!
    wait $first
    [ "$(jq -r .digest first second | uniq)" = "$(digest_of expected)" ]
}

@test "a writable attachment is flushed first, and is not frozen itself" {
    mkdir store
    up
    c mount --mode fs "file://$PWD/store" :/back
    run -1 c freeze :/back
    has "freeze URI :/NEW"
    c sync pause :/back
    echo unsaved | c fs put - :/back/f
    run -1 c freeze "file://$PWD/store" :/set
    has "is detached again"
    c sync resume :/back
    c freeze "file://$PWD/store" :/set --json | jq -e '.files == 1'
    touch -d @1 store
    run -1 c mount update --rw :/set
    has CV_FROZEN
    [ "$(stat -c %Y store)" = 1 ] # no probe was written
    echo changed >store/f
    run -1 c fs cat :/set/f
    has CV_STALE_IDENTITY
}

@test "Google and Azure give the frozen versions" {
    printf '%s\n' 'd/changed 1 older' 'd/changed 2 first' 'd/removed 3 there' 'dead/f 4 old' 'dead/f 5' >versions
    port=$(free_port)
    start histories "$CV_ROOT/tests/s3/histories" "$port" versions
    until_ok 20 grep -q ready histories.log
    up
    place=(--param endpoint="http://127.0.0.1:$port" --param credentials=none --json)
    c freeze gs://data :/google --param api=native "${place[@]}" | jq -e .versions
    c freeze az://data :/azure --param account=tester --param directories=markers "${place[@]}" | jq -e .versions
    printf '%s\n' "d/changed $((EPOCHSECONDS + 2)) other" "d/removed $((EPOCHSECONDS + 2))" >>versions
    for set in google azure; do
        [ "$(c fs ls -1 :/$set)" = d ]
        [ "$(c fs cat :/$set/d/{changed,removed})" = firstthere ]
        c freeze --check :/$set
    done
    printf '%s\n' 'kept 6 old' "d/changed $((EPOCHSECONDS + 3600))" >>versions # a clock that is ahead has dated this deletion
    run -0 c freeze gs://data :/again --param api=native "${place[@]}"
    has "the set lacks changes"
}

@test "Ansible freezes once, demands a digest, and thaws" {
    command -v ansible >/dev/null || skip "needs ansible"
    mkdir -p store ansible_collections/curvine
    cp -r "$CV_ROOT/ansible" ansible_collections/curvine/cluster
    echo bytes >store/f
    up
    bucket() {
        CURVINE_CONFIG=$CLUSTER/curvine.yaml ANSIBLE_HOME=$PWD/home ANSIBLE_COLLECTIONS_PATH=$PWD ansible localhost \
            -m curvine.cluster.bucket -a "path=/set uri=file://$PWD/store freeze=$1" </dev/null 2>&1 3>&- | cat
    }
    run bucket true
    has "CHANGED"
    run bucket "$(c freeze :/set --json | jq -r .digest)"
    has "SUCCESS"
    run bucket "$(printf f%063d 0)"
    has "has the digest"
    run bucket false
    has "CHANGED"
    [ "$(c freeze --json | jq length)" = 0 ]
}
