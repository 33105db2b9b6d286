#!/usr/bin/env bats
# Rules that only Azure or Google has, and that would block a name or cost money.
# run-bats: 60 s

load ../system/lib
load ../system/stores
load clouds

teardown() { end_cloud_test; }

blob() { curl -sf "${@:2}" "$endpoint/data/$1&$sas"; }
foreign_block() { blob "$1?comp=block&blockid=AAAA" -T small; }

azure() {
    cloud az
    samples
    sas=$(sdk sas rwd)
}

@test "Azure: uncommitted blocks and Data Lake's files block no name" {
    azure
    store put old small
    for key in new old; do
        foreign_block $key
        store put $key large
        holds $key large
    done
    foreign_block huge
    CV_TEST_BOUNDS=ufs_whole_mib=1 store --identity=none put huge large
    holds huge large

    store put spark small
    echo spark >of-data-lake
    CV_TEST_BOUNDS=ufs_whole_mib=1 refused "Data Lake's API has made the old blob" put spark large
    holds spark small
    store --identity="$(identity spark)" put spark large
    holds spark large

    id=$(store begin left)
    store --upload="$id" --share --offset=0 --length=$PART put left large
    run ! foreign_block left
    store --upload="$id" abort left
    foreign_block left
    store --upload="$id" abort left
    blob 'left?comp=blocklist&blocklisttype=all' | grep AAAA
}

@test "Azure: an abort beside a blob keeps the blob, and names the blocks that stay" {
    azure
    store put old small
    before=$(identity old)
    id=$(store begin old)
    store --upload="$id" --share --offset=0 --length=$PART put old large
    run -0 store --upload="$id" abort old
    has "'old' in az://data: an abandoned upload leaves $PART bytes of uncommitted blocks"
    [ "$(identity old)" = "$before" ]
    store put old large
    run -0 store --upload="$id" abort old
    lacks uncommitted
    foreign_block old
}

@test "Azure: a connection string names its account in one cloud" {
    cloud azurite
    samples
    store put a small
    no_proxy='*' cluster_start --capacity 256MiB
    string="DefaultEndpointsProtocol=http;AccountName=tester;AccountKey=$ACCOUNT_KEY;EndpointSuffix"
    c mount --mode fs az://data :/d --param connection_string="$string=localhost:$port"
    c load "abfs://data@tester.dfs.localhost:$port/a"
    run ! c load abfs://data@tester.dfs.core.chinacloudapi.cn/a
    AZURE_STORAGE_CONNECTION_STRING=$string=localhost:$port c mount update :/d
    AZURE_STORAGE_CONNECTION_STRING=$string=other.localhost:$port run -1 c mount update :/d
    has "names another service"
}

@test "Azure: a large blob keeps its MD5 and is not copied for a chmod; a snapshot is no fault of the keys" {
    azure
    truncate -s 257M huge
    md5=$(openssl md5 -binary huge | base64)
    blob 'a?' -T huge -H 'x-ms-blob-type: BlockBlob' -H "x-ms-blob-content-md5: $md5"
    run -0 store --counters --base="$(identity a):a" --attributes=600:1:2:0 copy a
    has "PUT 1 "
    store --param=part_size=128MiB --base="$(identity a):a" copy b
    [[ $(blob 'b?' -I) = *"$md5"* ]]
    store --previous=b put b large
    [[ $(blob 'b?' -I) != *"$md5"* ]]
    blob 'b?comp=snapshot' -X PUT
    refused EPERM delete b
    has "snapshots first"
}

@test "Google: metadata changes in place, if the account may do that" {
    cloud gs
    samples
    store put a small
    before=$(identity a)
    store --base="$before:a" --attributes=600:1:2:0 copy a
    [ "$(identity a)" = "$before" ]
    [[ $(store attributes a) = "600 1 2 "* ]]
    touch humble
    store --base="$before:a" --attributes=640:1:2:0 copy a
    [[ $(store attributes a) = "640 1 2 "* ]]
}

@test "Google: attaching names parts that were left, and one busy name costs no connections" {
    cloud gs
    samples
    store begin left
    cluster_start --capacity 256MiB
    run -0 c mount --rw "$uri" :/d "${params[@]}"
    has "unfinished uploads: 1."
    touch hot
    run -0 store --counters put status small
    has "retries 1"
    has "connections 32"
    echo 1 429 rateLimitExceeded >refuse
    run -0 store --counters put status small
    has "connections 4"
}
