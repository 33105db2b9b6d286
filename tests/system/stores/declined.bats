#!/usr/bin/env bats
# A store may refuse or misunderstand each optional request. The upload then goes the plain way, and keeps what protects the object.
# run-bats: 15 s
load ../lib
load ../mock
load ../stores

STATUSES="400 403 500 501 200" CRC=x-amz-checksum-crc32

picky() { mock_start s3 --crc checks "$@"; }
count() { count_lines "$1" s3.log; }

uploads_with_md5() { # RULE...
    local rule
    truncate -s $((13 * PART)) huge
    for rule; do
        picky --decline "$rule"
        store put huge huge
        [ "$(count '^PUT .*partNumber=.* 200 content-md5$')" = 13 ]
        [[ $rule != trailer* || $(count "$CRC") -le 3 ]]
    done
    holds huge huge
}

@test "the test with a wrong CRC, as SeaweedFS responds to it" {
    uploads_with_md5 trailer=500
}

# bats test_tags=long
@test "any other response to that test, or to a right CRC" {
    uploads_with_md5 trailer={400,403,501} right-crc={400,403,500,501}
}

# bats test_tags=long
@test "a copy of an object or of a part; the condition, the encryption and the ACL stay" {
    samples
    for status in $STATUSES; do
        picky --decline "copy=$status" --decline "part-copy=$status"
        curl -fsS -T large -H 'x-amz-server-side-encryption: aws:kms' -H 'x-amz-grant-read: id="friend"' "$s3_endpoint/data/a"
        base=$(identity a)
        run -0 store --counters --base="$base:a" --identity=none copy b
        has "sent $LARGE copied 0"
        refused STALE_IDENTITY --base="$base:a" --identity=none copy b
        run -0 store --counters --base="$base:a" --identity="$base" --offset=5 --length=7 put a large
        has "sent $LARGE copied 0"
        for key in a b; do
            holds $key large
            curl -fsSI "$s3_endpoint/data/$key" | grep -q aws:kms
            curl -fsS "$s3_endpoint/data/$key?acl" | grep -q friend
        done
    done
}

@test "an ACL that the store fails to return is not dropped, unless the user says so" {
    echo small >small
    picky --decline acl=500
    store put a small
    run -1 store --deadline=2 --base="$(identity a):a" copy b
    has "give acl=none"
    refused ENOENT stat b
    params+=(--param acl=none)
    store --base="$(identity a):a" copy b
    holds b small
}

@test "a store without ACLs or tags, or keys that may not read them" {
    echo small >small
    for status in 400 403 501; do
        picky --decline "acl=$status" --decline "tags=$status"
        store put a small
        store --base="$(identity a):a" copy b
        store --identity="$(identity a)" put a small
        holds b small
    done
}

# bats test_tags=long
@test "the list of an upload's parts, and its abort" {
    samples
    for status in $STATUSES; do
        picky --decline "parts=$status" --decline "abort=$status"
        id=$(store begin a)
        store --upload="$id" --identity=none put a large
        holds a large
        [ "$(count '^DELETE .*uploadId') $(count '^POST .*uploads=')" = "$((status == 500 ? 3 : 1)) 2" ]
    done
}

# Write-back goes on after any result but a deadline or a lost connection.
@test "the list of open uploads" {
    for status in $STATUSES; do
        picky --decline "uploads=$status"
        refused EOPNOTSUPP uploads
        [ "$(count uploads=)" -le 3 ]
    done
}

@test "an upload that the store has lost, and still lists, begins again" {
    samples
    picky --lists-lost
    store --upload=lost put a large
    holds a large
}

@test "a directory bucket gets a CRC in place of Content-MD5, and whole directories as prefixes" {
    samples
    picky
    uri=s3://data--use1-az4--x-s3/top
    store probe
    for file in small large; do
        CV_TEST_BOUNDS=least store put $file $file
        holds $file $file
    done
    [ "$(count '^PUT')" = "$(count "^PUT .* $CRC\$")" ]
    store uploads large
}
