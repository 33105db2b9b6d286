#!/usr/bin/env bats
# Writes of src/ufs, by cv-ufs: to a directory, to S3 servers written by others, and through a proxy that makes faults.
# run-bats: 65 s

load ../lib
load ../s3
load ../stores

setup_file() {
    s3_install
}

bucket() { # [s3_start_any]
    "${1:-s3_start}" data second
    uri=s3://data/top params=("${s3_params[@]}")
    samples
}

directory() {
    mkdir dir
    uri=file://$PWD/dir params=()
    samples
}

hurt() { # OPTION...: of the proxy
    [ ! -e proxy.log ] || { stop proxy && rm proxy.log; }
    s3_proxy "$@"
    params=("${s3_params[@]}" --param endpoint="$s3_proxy_endpoint")
}

@test "a directory: conditions, attributes, resuming, copies, renames; nothing hidden stays" {
    directory
    setfattr -n user.test -v 1 dir || skip "no extended attributes here"
    store probe
    check_conditions
    check_attributes
    check_resuming
    check_copies
    check_renames
    store --target=.. put link
    [ "$(readlink dir/link)" = .. ]
    refused EXDEV put link/out small
    store --attributes=4755:0:0:0 put program small
    [ "$(stat -c %a dir/program)" = 755 ]
    [ -z "$(find dir -name '.curvine*')" ]
}

@test "a bucket: conditions, attributes, resuming, copies" {
    bucket
    run -0 store probe
    has conditions=put+delete
    [ -z "$(find s3.data -name '.curvine*')" ]
    params+=(--param conditions=put+delete)
    run -0 store --counters --identity=none put one small
    has "HEAD 0 PUT 1"
    check_conditions
    check_attributes
    check_resuming
    check_copies
    check_descriptions
    s3_get data 'top/c/a +ü' | cmp - large
    refused OPNOTSUPP --base=one rename two
    run -0 store --counters --xattr="user.big=$(printf %03000d 0)" put one small
    has "cannot hold 1 of the extended attributes"
    truncate -s $(((5 << 40) + 1)) huge
    refused "5 TiB" put huge huge
}

@test "a copy between buckets stays in the store; one from another store passes through" {
    directory
    cp large dir/large
    base=$(identity large):large
    s3_start data second
    uri=s3://data/top params=("${s3_params[@]}")
    run -0 store --counters --base-uri="file://$PWD/dir" --base="$base" copy large
    has "sent $LARGE copied 0"
    touch -d yesterday dir/large
    refused SOURCE_CHANGED --base-uri="file://$PWD/dir" --base="$base" copy late
    [ -z "$(store uploads)" ]
    base=$(identity large):large uri=s3://second
    run -0 store --counters --base-uri=s3://data/top --base="$base" copy far
    has "sent 0 copied $LARGE"
    s3_get second far | cmp - large
}

@test "conditions hold on services that ignore or refuse them" {
    bucket s3_start_any
    for how in ignore refuse; do
        hurt --$how-conditions --count 1000000
        run -0 store probe
        has "conditions=none the service does not enforce"
        check_conditions
    done
}

@test "a lost or duplicated response is no conflict; another program's write in between is one" {
    bucket
    s3_params+=(--param conditions=put+delete)
    for how in lose double; do
        hurt --$how --method PUT
        store --identity=none put $how small
        holds $how small
        hurt --$how --method POST --path uploadId
        store --identity="$(identity $how)" put $how large
        grep -q hurt proxy.log
        holds $how large
    done
    echo equal >theirs # as long as ours
    hurt --lose --method PUT --then "'$CV_ROOT/tests/s3/s3-client' put data top/raced theirs"
    refused STALE_IDENTITY --identity=none put raced small
    holds raced theirs
    hurt --lose --method DELETE --then "'$CV_ROOT/tests/s3/s3-client' put data top/raced other"
    refused STALE_IDENTITY --identity="$(identity raced)" delete raced
    holds raced other
}

@test "damage on the way and wrong ETags never make a wrong object" {
    bucket
    hurt --flip --method PUT --count 2
    store put small small
    holds small small
    hurt --flip --method PUT
    CV_TEST_BOUNDS=least store put large large # such a part has no Content-MD5
    holds large large
    hurt --etag 00000000000000000000000000000000 --method PUT --count 1000000
    run -0 store put small other
    has "$(md5sum <other | cut -c-32)"
    refused BAD_CHECKSUM put small large
    holds small other
}

@test "an error inside '200 OK' is an error; refusals name their cause" {
    bucket
    hurt --status 200 --code InternalError --method POST --path uploadId
    store put large large
    holds large large
    hurt --status 200 --code InvalidPart --method POST --path uploadId
    refused InvalidPart put never large
    [ -z "$(store uploads)" ]
    hurt --status 403 --method PUT
    refused s3:PutObject probe
    hurt --status 403 --method DELETE --count 2
    refused s3:DeleteObject probe
    hurt --status 400 --code ExpiredToken --method PUT
    refused "session_token has expired" put never small
    hurt --status 503 --count 1000000
    run -1 store --deadline=1 put never small
    params=("${s3_params[@]}")
    [ "$(keys)" = large ]
}

# bats test_tags=long
@test "writes come through a storm of resets, 503s, truncated, lost and duplicated responses" {
    echo "SEED=${SEED:=1}"
    bucket
    hurt --storm "$SEED"
    params+=(--param conditions=put+delete)
    CV_PATIENCE=10 check_conditions
    CV_PATIENCE=10 check_copies
    [ "$(grep -c hurt proxy.log)" -gt 10 ]
}
