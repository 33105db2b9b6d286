#!/usr/bin/env bats
# What every store must do (tests/system/stores.bash) on Azure, Google and Alibaba, and what each does in its own way.
# run-bats: 300 s

load ../system/lib
load ../system/stores
load clouds

teardown() { end_cloud_test; }

check_names() {
    local name
    for name in a a.b a-c 'ü +;=,&?#%41'; do
        store put "names/$name/f" small
        holds "names/$name/f" small
    done
    store put names/a.a /dev/null
    store mkdir names/empty
    [ "$(store list names/ | cut -d/ -f2- | paste -sd'|')" = 'a-c/|a.a|a.b/|a/|empty/|ü +;=,&?#%41/' ]
    [ "$(store --after=names/a.b/ --max=1 list names/ | paste -sd'|')" = 'dir 0 - names/a/|more' ]
    store --recursive list names/ | cut -d' ' -f4- | LC_ALL=C sort -cu
    [ "$(store list names/a/)" = "$(store stat names/a/f)" ]
    uri=$uri/names/empty store check
    uri=$uri/names/a.a refused ENOTDIR check
    name=$(identity names/a/f)
    echo equal >same-size
    store put names/a/f same-size
    refused STALE_IDENTITY --identity="$name" --length=3 get names/a/f
}

conforms() { # CLOUD CONDITIONS
    cloud "$1"
    samples
    uri+=/top
    run -0 store probe
    has "conditions=$2 "
    params+=(--param conditions="$2")
    run -0 store --counters --identity=none put one small
    has "GET 0 HEAD 0 PUT 1 DELETE 0 LIST 0 POST 0"
    [ "$maker" != azure ] || store_lacks+=" open-uploads"
    [ "$maker" != google ] || store_lacks+=" part-copies tags"
    check_conditions
    check_attributes
    check_resuming
    check_copies
    check_descriptions
    check_names
    [[ $(sdk show 'top/c/a +ü') = "$(md5sum <large | cut -c-32) "* ]]
}

# The SDK writes an object. It is copied, gets a new mode, and new content in one request and in parts.
keeps_all() {
    sdk put top/theirs small
    store --base="$(identity theirs):theirs" copy copied
    store --base="$(identity copied):copied" --attributes=600:1:2:0 copy copied
    store --previous=theirs put rewritten other
    store --previous=theirs put parted large
    sdk show top/{theirs,copied,rewritten,parted} | tee shown
    [ "$(cut -d' ' -f2- shown | uniq | wc -l)" = 1 ]
    [ "$(cut -c-32 shown)" = "$(md5sum small small other large | cut -c-32)" ]
    [[ $(store attributes copied) = "600 1 2 "* ]]
}

# Throttling passes; damage and lost answers make no wrong object.
outlasts() { # STATUS CODE
    echo "3 $*" >refuse
    run -0 store --counters put throttled small
    has "retries 3"
    for passing in 408 429 500 502 503 504; do # what the makers' SDKs retry
        echo "1 $passing Busy" >refuse
        holds throttled small
    done
    store --recursive list >dense
    touch sparse
    store --recursive list | diff dense -
    [[ $(store stat names/a) = dir* ]]
    rm sparse
    [ "$maker" = azure ] || refused ENAMETOOLONG put "$(printf %01021d 0)" small
    uri=${uri/data/nowhere} refused "name, or create it" check
    local proxy how
    for how in "--flip --count 2" "--storm ${SEED:-1}"; do
        proxy=$(free_port)
        # shellcheck disable=SC2086
        start "proxy$proxy" "$CV_ROOT/tests/s3/fault-proxy" --listen "$proxy" --to "$port" $how
        until_ok 20 grep -q ready "proxy$proxy.log"
        params+=(--param endpoint="${endpoint/$port/$proxy}")
        head -c 100000 large >middle
        store put middle middle
        holds middle middle
    done
    samples
    uri+=/storm
    CV_PATIENCE=10 check_conditions
    CV_PATIENCE=10 check_copies
}

@test "Azurite alone" {
    store_lacks=whole-copies
    conforms azurite put+delete
    keeps_all
}

@test "Azure" {
    conforms az put+delete
    keeps_all
    refused "ends with a dot" put 'dot.' small
    echo 1 409 BlobArchived >refuse
    refused "rehydrate it first" --length=1 get one
    echo 1 412 LeaseIdMissing >refuse
    refused "holds a lease" delete one
    outlasts 503 ServerBusy
}

@test "Azure with a hierarchical namespace" {
    store_lacks=tags
    conforms hns put+delete
    refused ENOTEMPTY delete names/a/
    refused ENOTDIR mkdir one
    store delete one/
    holds one small
    sas=$(sdk sas rw)
    for key in one names/a; do restrict top/$key; done
    store --base="$(identity one):one" copy moved
    store --previous=moved put moved large
    store put folder/first small
    store --previous=names/a mkdir folder
    proxy=$(free_port)
    start proxy "$CV_ROOT/tests/s3/fault-proxy" --listen "$proxy" --to "$port" --method PUT --lose
    until_ok 20 grep -q ready proxy.log
    store --param=endpoint="${endpoint/$port/$proxy}" --identity=none --previous=one put unanswered small
    for key in moved folder unanswered; do is_restricted top/$key; done
    for file in small large; do
        again=(--identity="$(identity moved)" --tag="$(wc -c <$file)" --previous=moved put moved "$file")
        touch no-acls
        refused EACCES "${again[@]}"
        store --previous=folder/first put folder/first $file # it has the default ACL
        rm no-acls
        [ "$(store "${again[@]}" | awk '{ print $2 ":" $3 }')" = "$(identity moved)" ]
        is_restricted top/moved
    done
    touch humble
    run -0 store --counters --previous=one put ours small
    has "cannot hold the owner"
    [ "$(access_of top/ours)" = "$ACL \$superuser web" ]
}

@test "folders that Hadoop has written are directories, also for az://" {
    cloud wasbs
    samples
    check_names
    store mkdir names/a
    [ "$(uri=az://data store list names/)" = "$(store list names/)" ]
    [[ $(uri=az://data store stat names/empty) = dir* ]]
    uri=az://data
    store delete names/empty/
    refused ENOENT stat names/empty
    store delete names/a.a/
    store stat names/a.a
}

@test "fake-gcs-server alone" {
    conforms fake-gcs put
    [[ $(curl -sf "$endpoint/storage/v1/b/data/o") != *.curvine-upload* ]]
    gzip <large >packed
    store --description=$'content-encoding: gzip\n' put packed packed
    store --pieces=3 get packed >got
    cmp got packed
}

@test "Google" {
    conforms gs put+delete
    keeps_all
    grep -q 'NEARLINE.*cryptoKeys/k/cryptoKeyVersions/1"' shown
    for n in {1..33}; do echo "$n" | dd of=huge bs=$PART seek=$((n - 1)) status=none; done
    run -0 store --counters put huge huge
    has "PUT 34 DELETE 0 LIST 1 POST 3"
    holds huge huge
    store delete huge
    [[ $(curl -sf "$endpoint/storage/v1/b/data/o") != *.curvine-upload* ]]
    outlasts 429 rateLimitExceeded
}

@test "Alibaba" {
    conforms oss create
    keeps_all
    for key in copied rewritten parted; do run ! curl -sf "$endpoint/data/top/$key"; done
    [[ $(sdk show top/twin) = *'"acl": "default"'* ]]
    store --param=addressing=domain --param=endpoint="http://localhost:$port" --base="$(identity one):one" copy by-domain
    holds by-domain small
    refused "check secret_key" --param=secret_key=wrong stat one
    outlasts 503 DownloadTrafficRateLimitExceeded
}

@test "Alibaba: keys that may not read ACLs keep private objects private, and public ones public" {
    cloud oss
    samples
    sdk put private small
    store put public small
    touch humble
    for key in private public; do store --previous=$key put $key other; done
    run ! curl -sf "$endpoint/data/private"
    curl -sf "$endpoint/data/public"
}

@test "Alibaba: writing needs versioning, or the user's word" {
    cloud oss
    refused "versioning, or accept this with --param conditions=create" --param=conditions= probe
    touch versioned
    run -0 store --param=conditions= probe
    has conditions=none
}

@test "listings of more than a page" {
    for name in azurite fake-gcs oss; do
        cloud $name
        sdk fill many/ 1010
        run -0 --separate-stderr store --counters list many/
        [ "$(cut -d/ -f2 <<<"$output")" = "$(seq -w 0 1009)" ]
        [[ $stderr = *"LIST 2 "* ]]
        run -0 store --counters --after=many/1004 --recursive list
        has "LIST 1 "
        [ "$(grep -c many/ <<<"$output")" = 5 ]
    done
}
