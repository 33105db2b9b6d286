#!/usr/bin/env bats
# What loads cost, in GETs. At the prices of S3 a HEAD costs one, and a LIST 12.5.
# run-bats: 35 s
load ../lib
load ../gateway
load ../inventory

expire() {
    c mount update :/data --param max_staleness=3s
    sleep 3.1 # the promise itself
    count_anew
    began=$SECONDS
}

periods() { # that have begun since then, on a slow machine
    echo $(((SECONDS - began) * 10 / 24 + 1))
}

# DIRECT is a HEAD and a GET for each file, or a LIST for each directory.
costs() { # DIRECT LOOK-UPS COMMAND...
    local cold warm
    count_anew
    "${@:3}" >/dev/null
    cold=$(price)
    count_anew
    "${@:3}" >/dev/null
    warm=$(price)
    expire
    "${@:3}" >/dev/null
    echo "# $3: direct $1, cold $cold, warm $warm, after max_staleness $(price)" >&3
    [ "$cold" -le $(($1 * 2 + $2 * 14)) ]
    [ "$warm" = 0 ]
    [ "$(price)" -le $(($1 * $(periods))) ]
}

data_set() {
    printf '%s\n' a/b/d{1..8}/f{10..49} >keys
    inventory
    attach --param max_staleness=1h
    mount_data
}

some_keys() { # COUNT
    cut -f1 keys | shuf -n "$1" --random-source=<(yes "${SEED:-1}")
}

epoch() {
    some_keys 320 | (cd m && xargs cat)
}

@test "the price of one file through the mount" {
    data_set
    costs 2 4 cat m/a/b/d3/f20
}

# bats test_tags=long
@test "the price of one file through the gateway" {
    data_set
    costs 2 4 through_gateway data/a/b/d3/f20
}

@test "the price of ls" {
    data_set
    costs 12 3 ls -l m/a/b/d3
}

# bats test_tags=long
@test "the price of find" {
    data_set
    costs 138 11 find m
}

@test "one LIST renews a small tree, and shows what has changed in it" {
    data_set
    find m >/dev/null
    sed -i 's|d3/f20|d9/new|; /d5/d' keys
    printf 'a/b/\t{"body": ""}\n' >>keys
    expire
    find m -type f -printf '%P\n' | LC_ALL=C sort | diff - <(grep -v body keys | LC_ALL=C sort)
    [ "$(requests LIST)" -le $(($(periods) + 2)) ] # a/b takes its new time from the new d9
    expire
    find m >/dev/null
    [ "$(requests LIST)" -le "$(periods)" ]
}

@test "the price of an epoch" {
    data_set
    costs 640 10 epoch
}

@test "a small directory costs one LIST, however many of its files are read" {
    data_set
    printf '%s\n' a/README a/b/README >>keys # or else a recursive LIST for the time of "a" serves all
    count_anew
    cat m/a/b/d1/f10 m/a/b/d2/f1{0,1} m/a/b/d3/f{10..49} >/dev/null
    [ "$(requests LIST) $(requests HEAD)" = "5 1" ]
    count_anew
    printf '%s\n' m/a/b/d4/f1{0..7} | xargs -P8 -n1 cat >/dev/null
    [ "$(requests LIST) $(requests HEAD)" = "1 0" ]
}

@test "the entries that a look-up has brought hide no name, and do not outlive cv refresh" {
    printf '%s\n' {a,b,c,d}/{both,both/f,old} wide/{1000..2100} wide/{z,z/f} >keys
    inventory
    attach --param max_staleness=1h
    c fs stat :/data/{a,wide}
    count_anew
    c fs stat :/data/a/both :/data/a/%~=both
    [ "$(requests LIST) $(requests HEAD)" = "1 0" ] # for the time of the directory
    c fs stat :/data/{a/both/f,wide/z/f,wide/%~=z} :/data/{b,c,d}/both
    sed -i s/old/new/ keys
    c fs stat :/data/b/new
    [ "$(c fs ls -1 :/data/c | xargs)" = "%~=both both new" ]
    c refresh :/data/c
    run -1 c fs stat :/data/d/old
}

@test "a search for a module pays no LIST for each missing name, and finds a new object" {
    printf '%s\n' package/{__init__.py,sub/f} >keys
    inventory
    attach --param max_staleness=1h
    mount_data
    stat m/package
    search() { python3 -c 'import os; print(sum(os.path.exists(f"m/package/{n}.so") for n in range(20)))'; }
    count_anew
    echo package/19.so >>keys
    [ "$(search)" = 1 ]
    [ "$(requests LIST)" -le 5 ] # one, unless the machine stalls
}

@test "a key that is only a directory costs the gateway one HEAD" {
    data_set
    c fs stat :/data/a/b
    count_anew
    run -22 through_gateway data/a/b
    [ "$(price)" = 1 ]
    echo a/b >>keys
    until_ok 20 through_gateway data/a/b
}

@test "the directories that a new key implies cost no LIST for their times" {
    echo t/old/f >keys
    inventory
    attach --rw --param max_staleness=1h
    c fs ls :/data :/data/t
    for day in {1..3}; do through_gateway "data/t/$day/attempt/f" -X PUT -d x; done
    count_anew
    c fs stat :/data/t/{1..3} :/data/t/{1..3}/attempt
    [ "$(requests LIST)" = 0 ]
}

@test "the gateway pays no LIST for the time of a directory, unless it shows that time" {
    printf '%s\t{"time": 1600000000, "body": ""}\n' t/{a,b}/{1,2}/f t/{c,d}/1/f t/empty/ >keys
    inventory
    attach --rw --param max_staleness=1h --param attributes=none
    list() { through_gateway "data?delimiter=%2F&list-type=2&prefix=${1//\//%2F}"; }
    list t/
    count_anew
    for prefix in t/a/ t/a/{1,2}/; do list "$prefix"; done
    [ "$(requests LIST)" = 3 ]
    count_anew
    list t/b/1
    run -22 through_gateway data/t/c/ -I
    [ "$(requests LIST)" = 2 ]

    through_gateway data/t/d/1/f -I
    curl -sSf "$AWS_ENDPOINT_URL/webhdfs/v1/data/t/d/1?op=GETFILESTATUS&delegation=$(c auth token local-s3)" |
        grep '"modificationTime":1600000000'
    through_gateway data/t/empty/ -I | grep -i '^last-modified: .* Sep 2020'
}

@test "the directories of a nested table in a writable attachment share the LISTs for their times" {
    for key in t/{1..3}/{1..2}/{1..3}; do printf '%s/f\t{"time": 1600000%s}\n' "$key" "${key//[t\/]/}"; done >keys
    inventory
    attach --rw --param max_staleness=1h
    c fs ls :/data
    count_anew
    c fs ls -l :/data/t :/data/t/{1..3} :/data/t/{1..3}/{1..2} :/data/t/{1..3}/{1..2}/{1..3} >/dev/null
    [ "$(requests LIST)" -le $((28 + 1)) ] # one for each directory, and one for all times
    mount_data
    [ "$(stat -c %Y m/t/{1,2/1,2/2/1,3/1/2} | xargs)" = "1600000123 1600000213 1600000221 1600000312" ]
}

@test "one partition of a large table does not pay a HEAD for each other one" {
    printf '%s\n' t/{1000..2099}/f >keys
    inventory
    attach --param max_staleness=1h --param attributes=metadata
    c fs ls :/data/t >/dev/null
    expire
    listings=$(master_metric curvine_master_ufs_listings_total)
    through_gateway data/t/1500/f
    [ "$(master_metric curvine_master_ufs_listings_total)" = "$listings" ] # a listing would send its HEADs later
    [ "$(requests HEAD)" -le 20 ]
}

@test "a directory stays when the file that vouched for it has gone, and goes with its last key" {
    printf '%s\n' a/b/{f,g} x >keys
    inventory
    attach --param max_staleness=0
    c fs stat :/data/a/b/f :/data/x
    sed -i '/f/d; s|x|x/y|' keys
    c fs stat :/data/a/b
    run -1 c fs stat :/data/a/b/f
    [ "$(c fs ls -1 :/data/x)" = y ]
    c fs stat :/data/a/b/g
    sed -i /g/d keys
    run -1 c fs stat :/data/a
}

# bats test_tags=long
@test "one flat listing renews a tree, and skips what nobody has visited" {
    printf '%s\n' set/a{100..199}/{x,y}/f{1..6} set/unvisited/{1000..9999} set/z/{changed,gone} >keys
    inventory
    attach --param max_staleness=1h
    c fs ls -R :/data/set/a{100..199} :/data/set/z >/dev/null
    sed -i 's/gone/new/; s/changed/&\t{"size": 77}/' keys
    expire
    reads_on() {
        c fs stat :/data/set/a{199..100}/{x,y}/f1 >/dev/null
        counted | grep -q 'start-after=set%2Funvisited'
    }
    until_ok 60 reads_on
    [ "$(requests LIST)" -le $((3 * $(periods))) ]
    c mount update :/data --param max_staleness=never
    until_ok 10 eval '[ "$(c fs ls -1 :/data/set/z | xargs)" = "changed new" ]'
}

@test "with prefetch=no scattered reads fetch their own bytes, and a busy chunk is cached" {
    printf 'index\t{"size": 10000000000}\n' >keys
    inventory
    attach --param prefetch=no --param max_staleness=never
    mount_data
    read_pages() { # COUNT STEP
        python3 -c 'import os, sys
fd = os.open("m/index", os.O_RDONLY)
os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_RANDOM)
os.pread(fd, 4096, 1 << 33)
for n in range(int(sys.argv[1])):
    assert len(os.pread(fd, 4096, (1 << 20) + n * 101 % 256 * int(sys.argv[2]))) == 4096' "$@"
    }
    read_pages 100 $((8 << 20))
    [ "$(counted | awk '$1 == "GET" { n += $2 } END { print n }')" -le $((4 * 100 * 4096)) ]
    count_anew
    read_pages 256 4096
    [ "$(requests GET)" -le 90 ]
}
