#!/usr/bin/env bats
# Other services and web servers, all on loopback. HDFS has tests/clouds/hdfs.
# run-bats: 35 s

load ../lib
load ../s3
load ../stores

setup_file() {
    s3_install
}

teardown() {
    [ ! -d c ] || cluster_stop
    end_started
}

@test "oss, cos, gs and r2 get the conditions that each understands" {
    s3_start data-125
    s3_proxy --headers
    samples
    params=("${s3_params[@]}" --param endpoint="$s3_proxy_endpoint" --param addressing=path)
    for scheme in oss cos gs; do
        uri=$scheme://data-125/$scheme
        store --identity=none put a small
        refused STALE_IDENTITY --identity=none put a other
        holds a small
    done
    CV_TEST_BOUNDS=least store put large large
    run -0 store --counters --base="$(identity large):large" --offset=0 --length=1 put large large
    has "sent $LARGE copied 0"
    [ "$(grep -c 'PUT content-md5' proxy.log)" = "$(grep -c '^PUT' proxy.log)" ]
    run ! grep 'PUT if-' proxy.log
    [ "$(grep -o 'PUT x-...-forbid-overwrite' proxy.log | cut -c7-9 | paste -s)" = $'oss\tcos' ]
    grep -q 'GET accept-encoding: gzip' proxy.log

    # This copy reads the store while it writes to it.
    CV_TEST_BOUNDS=ufs_window=2000000 store --upload="$(store begin twin)" --base="$(identity large):large" copy twin
    holds twin large

    uri=r2://data-125/gs
    : >proxy.log
    run -0 store --counters --base="$(identity large):large" --offset=0 --length=1 put large large
    has "sent $PART copied"
    run ! grep -E 'expect|source-if-match' proxy.log
    store --identity=none --base="$(identity a):a" copy b
    grep -q 'cf-copy-destination-if-none-match' proxy.log
    store --identity=none put parted large
    grep -q 'POST if-none-match' proxy.log
}

@test "a web server with index pages and without ranges is attached, read and followed" {
    mkdir -p 'www/pub/a dir' www/pub/empty
    head -c 3000000 /dev/urandom >www/pub/large
    echo odd >'www/pub/a dir/ü & 100%+#?'
    : >www/pub/nothing
    port=$(free_port)
    start web python3 -m http.server --bind 127.0.0.1 --directory www "$port"
    uri=http://127.0.0.1:$port/pub params=()
    until_ok 20 curl -s "$uri"
    [ "$(store --offset=2000000 --length=99 get large | cksum)" = "$(tail -c +2000001 www/pub/large | head -c 99 | cksum)" ]
    refused EROFS probe
    cluster_start --capacity 1GiB
    run ! cv --dir c mount "$uri/nowhere" :/w
    has "404: if the server has no index pages, give manifest=FILE"
    cv --dir c mount "$uri" :/w --param max_staleness=0
    [ "$(cv --dir c fs cat ':/w/a dir/ü & 100%+#?')" = odd ]
    cv --dir c fs get -r :/w got
    diff -r got www/pub
    before=$(identity large)
    echo new >www/pub/large
    refused STALE_IDENTITY --identity="$before" --length=2 get large
    [ "$(cv --dir c fs cat :/w/large)" = new ]
}

@test "a web server with ranges: a manifest, broken responses, redirects" {
    s3_start_any data
    samples
    s3_put data d/large large
    s3_put data small small
    printf '\xef\xbb\xbfsmall\r\n\r\n%064d  ./d/large\r\ngone\r\n../out\r\nsmall' 0 | s3_put data SUMS -
    s3_proxy --headers --method GET --path large --cut 1000000 --count 2
    uri=$s3_proxy_endpoint/data params=(--param manifest=SUMS --param 'authorization=Bearer hush')
    [ "$(keys)" = "d/ d/large gone small" ]
    [[ $(store stat d) = dir* ]]
    refused ENOENT stat e
    holds d/large large
    grep -q 'range: bytes=2000000-' proxy.log
    grep -q hush proxy.log
    printf 'SHA256 (./d/large) = %064d\n' 0 | s3_put data TAGGED -
    [ "$(params=(--param manifest=TAGGED) && keys)" = "d/ d/large" ]
    echo "$uri/small" | s3_put data URLS -
    (params=(--param manifest=URLS) && refused "no whole URLs" check)
    before=$(identity small)
    echo equal | s3_put data small -
    refused STALE_IDENTITY --identity="$before" --length=2 get small

    : >proxy.log
    port=$(free_port)
    start front "$CV_ROOT/tests/s3/fault-proxy" --listen "$port" --to "$s3_port" --count 99 --redirect "$s3_proxy_endpoint"
    until_ok 20 grep -q ready front.log
    uri=http://127.0.0.1:$port/data
    holds d/large large
    run ! grep hush proxy.log
}

@test "https: the certificate and its name are checked, and no redirect leaves TLS" {
    mkdir www
    samples
    cp large small www
    certificate
    port=$(free_port) plain=$(free_port)
    start plain python3 -m http.server --bind 127.0.0.1 --directory www "$plain"
    start web "$CV_ROOT/tests/support/tools/https-server" "$port" www "http://127.0.0.1:$plain"
    until_ok 20 curl -s --cacert ca.pem "https://localhost:$port"
    until_ok 20 curl -s "http://127.0.0.1:$plain"
    uri=https://localhost:$port params=()
    refused "give ca_file" get small
    params=(--param ca_file="$PWD/ca.pem")
    uri=https://127.0.0.1:$port refused "subject name" get small
    refused "redirects to an address without TLS" get away/small
    run ! grep small plain.log
    cluster_start --capacity 1GiB
    cv --dir c mount "$uri" :/w "${params[@]}"
    cv --dir c fs get -r :/w got
    diff -r got www
    params=(--param insecure=yes)
    holds small small
}

@test "a directory that is renamed while it is attached is unavailable until it is back" {
    mkdir src
    echo one >src/f
    cluster_start --capacity 1GiB
    cv --dir c mount "file://$PWD/src" :/s
    cv --dir c fs ls :/s
    mv src away
    run ! cv --dir c sync :/s
    run cv --dir c mount
    has "if it was moved, move it back"
    mv away src
    until_ok 20 cv --dir c sync :/s
    [ "$(cv --dir c fs cat :/s/f)" = one ]
}
