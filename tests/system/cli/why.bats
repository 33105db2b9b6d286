#!/usr/bin/env bats
# cv why: the way a read from this host takes, and what makes it faster. What it recommends is typed, and helps.
# run-bats: 45 s, unshare
load ../lib

setup_file() {
    WORK=$(mktemp -d "$CV_TMP"/cv-bats-XXXXXX)
    export WORK CLUSTER=$WORK/c
    cd "$WORK"
    mkdir src
    head -c 5M /dev/urandom > src/large
    cluster_start --capacity 1GiB
    c mount "file://$WORK/src" :/s
}

teardown_file() {
    cluster_stop
    rm -rf "$WORK"
}

setup() {
    cd "$WORK"
    declare -gA started=()
}

# Fields of the answer about a path, on one line.
why() {
    c why "$1" --json | jq -r "[$2] | join(\" \")"
}

# Type what it says.
follow() {
    local action=$(why "$1" .action)
    echo "action: $action"
    [[ $action == cv\ * ]]
    eval "${action%% starts what is down}" 3>&-
}

@test "a file that is not cached comes from the store, until the recommended command has run" {
    run -0 c why :/s/large
    has "5.00 MiB of 5.00 MiB are not cached"
    has "file://$WORK/src/large"
    [ "$(why :/s/large '.slowest, .cached, .size, .mount, .reads[0].from')" = "store 0 5242880 :/s store" ]
    [ "$(why :/s/large '.compared_ago < 60000')" = true ]
    [ "$(why :/s .action)" = "cv --dir $WORK/c load -r :/s" ]
    follow :/s/large
    [ "$(why :/s/large '.slowest, .cached, .action, (.reads | length)')" = "local 5242880  1" ]
    run -0 c why :/s/large
    has "fast: cached on this host"
    has "$(c fs blocks :/s/large --json | jq -r '.[0].worker')"
}

@test "each block says how it came to its worker, and that it left" {
    for f in read loaded; do echo "$f" > "src/$f"; done
    truncate -s 600M src/many
    c sync :/s
    [ "$(why :/s/read '.blocks[0].history, .object_size')" = "the worker remembers no fetch 5" ]
    c fs cat :/s/read
    c load :/s/loaded
    [[ $(why :/s/read '.blocks[0].history') == "fetched "*" ago "*"a read"*", pid "* ]]
    [[ $(why :/s/loaded '.blocks[0] | .from, .history') == "local fetched "*" ago by cv load"* ]]
    c free :/s/loaded
    [[ $(why :/s/loaded '.blocks[0] | .from, .history') == "store fetched "*"evicted or freed since" ]]
    run -0 c why :/s/many
    has "the other 2 blocks: add --blocks"
    [ "$(c why :/s/many --blocks --json | jq '.blocks | length')" = 10 ]
    rm src/{read,loaded,many}
    c sync :/s
}

@test "what is only in the cache is said to be, and that it waits for its worker" {
    c fs put src/large :/own
    echo small | c fs put - :/small
    c fs touch :/empty
    c fs touch :/zeros
    c fs truncate --size 1MiB :/zeros
    run -0 c why :/own
    has "none: it is in no store"
    [ "$(why :/own '.slowest, .object, .mount')" = "local  " ]
    [ "$(why :/small '.slowest, .cached')" = "master 0" ]
    [ "$(why :/zeros .slowest)" = zeros ]
    run -0 c why :/empty
    has "there is nothing to read"
    local pid=$(c local status --json | jq -r '.[] | select(.daemon == "cv-worker") | .pid')
    kill "$pid"
    until_ok 30 eval '[ "$(why :/own ".slowest")" = nowhere ]'
    run -3 c why :/own
    has "cannot be read now"
    [ "$(why :/s/large .slowest)" = nowhere ]
    until_ok 20 eval 'c local status | grep "cv-worker.*stopped"' # one that is still ending would not be started
    follow :/own
    until_ok 30 eval '[ "$(why :/own .slowest)" = local ]'
}

@test "a worker whose socket cannot be opened is read over the network" {
    c load :/s/large
    local socket=$(find c -name 'worker*.sock' -type s)
    mv "$socket" "$socket.away"
    run -0 why :/s/large '.slowest, .action'
    mv "$socket.away" "$socket"
    has "network let this user open"
    has "$socket"
}

# cv on a host that booted another time than this one.
elsewhere() {
    cat /proc/sys/kernel/random/uuid > boot
    unshare -rm sh -euc 'mount --bind boot /proc/sys/kernel/random/boot_id; exec "$@"' - cv --dir "$WORK/c" "$@"
}

@test "from another host cached blocks come over the network" {
    unshare -rm true || skip "no user namespaces here"
    c load :/s/large
    run -0 elsewhere why :/s/large
    has "as fast as the network: 5.00 MiB of 5.00 MiB"
    has "run a worker on this host, too"
    run -0 elsewhere why :/s/large --json
    [ "$(jq -r '[.slowest, .cached, .reads[0].from] | join(" ")' <<<"$output")" = "network 5242880 network" ]
}

@test "blocks of a worker that does not respond are fetched by the next one" {
    truncate -s 2G src/big
    sed "s|dirs: .*|dirs: [\"[SSD:1GiB]$WORK/two\"]\n  socket: $WORK/two.sock|; s/http_port: .*/http_port: 0/" c/curvine.yaml > two.yaml
    cv-worker --config two.yaml format --cluster "$(cat c/cluster-id)" > two.id
    start two cv-worker --config two.yaml
    c sync :/s
    until_ok 20 eval '[ "$(why :/s/big ".reads | length")" = 2 ]'
    run -0 c why :/s/big
    has "$(cat two.id)  "
    lacks "in place of"
    stop two
    run -0 c why :/s/big
    has "in place of one that does not answer"
    lacks "$(cat two.id)"
    has "2.00 GiB of 2.00 GiB are not cached"
    rm src/big
}

@test "of a large directory only the first 1000 names are checked" {
    mkdir -p src/many/below
    echo 1 > src/many/below/a
    head -c 1M src/large > src/many/b
    c sync :/s > changes
    [ "$(why :/s/many '.files, .more, .size, .slowest')" = "2 false 1048578 store" ]
    (cd src/many && seq 1100 | split -l 1 -a 4)
    c sync :/s > changes
    [ "$(why :/s/many .more)" = true ]
    run -0 c why :/s/many
    has "cv --dir $WORK/c load -r :/s/many"
    c load -r :/s/many
    run -0 c why :/s/many
    has "not known for the whole directory; in the first 1000 names: fast"
    has "load -r --check :/s/many"
}

@test "a path that does not exist, and a store that does not respond" {
    c fs ls :/s
    echo new > src/new
    run -1 c why :/s/new/below
    has "No such file"
    has "cv --dir $WORK/c refresh :/s"
    run -2 c why
    run -2 c why "$WORK/src/large"
    has "not below a Curvine mount"
    until_ok 30 c free :/s/large # fails until the worker of an earlier test counts as down
    c local down
    mv src gone
    cluster_start
    until_ok 30 eval 'why :/s/large .why | grep "does not answer: directory"'
    [ "$(why :/s/large .action)" = "cv --dir $WORK/c health explain BUCKET_SILENT" ]
    mv gone src
}
