#!/usr/bin/env bats
# The parts of large objects carry a CRC in place of an MD5, but only where the store is known to check it.
# run-bats: 30 s, long
load ../lib
load ../mock
load ../s3
load ../stores
load ../writeback

PARTS=13 CRC=x-amz-checksum-crc32

upload() {
    uri=s3://data params=("${params[@]:-${s3_params[@]}}")
    head -c $((PARTS * PART)) /dev/urandom >huge
    store put huge huge
    holds huge huge
}

parts() { # END: of the server's line
    grep -c "^PUT .*partNumber=.* $1\$" s3.log || [ $? = 1 ] || unreadable s3.log
}

@test "a store that refuses a wrong CRC gets no MD5, and a small object does not test for that" {
    mock_start s3 --crc checks
    upload
    [ "$(parts "400 $CRC") $(parts "200 $CRC") $(parts content-md5)" = "1 $PARTS 0" ]
    samples
    store put large large
    [ "$(parts "$CRC") $(parts content-md5)" = "$((PARTS + 1)) 3" ]
}

@test "a store that only repeats a CRC gets an MD5" {
    mock_start s3 --crc repeats
    upload
    [ "$(parts "$CRC") $(parts "200 content-md5")" = "1 $PARTS" ]
}

@test "a store that takes a trailer for content keeps no trailer" {
    mock_start s3
    upload
    [ "$(parts 200)" = $((PARTS + 1)) ]
}

@test "a store gets an MD5 if only some of its servers understand a trailer" {
    mock_start s3 --crc fickle
    upload
    [ "$(parts "200 content-md5")" = $PARTS ]
}

@test "a store that refuses a right CRC gets an MD5" {
    mock_start s3 --crc unannounced
    upload
    [ "$(parts "200 content-md5")" = $PARTS ]
}

@test "parts whose CRC spoils the completion travel once more" {
    mock_start s3 --crc incomplete
    upload
    [ "$(parts "200 $CRC") $(parts "200 content-md5")" = "$PARTS $PARTS" ]
}

@test "versitygw refuses a damaged part, which travels again" {
    s3_start data
    s3_proxy --method PUT --path 'partNumber=3&' --count 1 --flip
    params=("${s3_params[@]}" --param endpoint="$s3_proxy_endpoint")
    upload
    [ "$(grep -c '^PUT .*partNumber=' proxy.log)" = $((PARTS + 2)) ]
}

@test "early parts carry a CRC and are compared without an MD5, so they travel once whatever their ETags are" {
    mock_start s3 --crc checks --opaque
    CV_TEST_BOUNDS=writeback_early_bytes=$PART attach --mode fs --param part_size=$PART
    head -c 27M /dev/urandom >file
    ls m # or the look-up of the new name would ask for a directory
    exec 7>m/file
    python3 -c 'import os; os.write(7, open("file", "rb").read(16 << 20))'
    until_ok 30 eval '[ "$(parts "200 $CRC")" = 3 ]'
    for f in file m/file; do echo header | dd of=$f bs=1 seek=6000000 conv=notrunc status=none; done
    tail -c +$(((16 << 20) + 1)) file >&7
    exec 7>&-
    c sync flush :/s
    curl -sf "http://127.0.0.1:$s3_port/data/file" | cmp - file
    [ "$(grep -c 'partNumber=2&' s3.log) $(parts "200 $CRC") $(parts content-md5)" = "2 7 0" ]
    run ! grep prefix=file%2F s3.log # no look at the key asks for a directory
}

@test "a worker sends parts with a CRC while it reads them, so it holds little of each" {
    s3_start data
    s3_proxy --method PUT --path 'partNumber=3&' --count 1 --flip
    s3_params=(--param endpoint="$s3_proxy_endpoint" "${s3_params[@]}")
    attach --mode fs
    head -c 200000001 /dev/urandom >file
    c sync pause :/s
    c fs put file :/s/file
    worker=$(cv local status --dir c --json | jq -r '.[] | select(.daemon == "cv-worker") | .pid')
    peak_mib() { awk '$1 == "VmHWM:" { print int($2 / 1024) }' "/proc/$worker/status"; }
    before=$(peak_mib)
    c sync resume :/s
    c sync flush :/s
    cmp file "$s3_data/data/file"
    [ "$(grep -c '^PUT .*partNumber=' proxy.log)" = 14 ]
    [ $(($(peak_mib) - before)) -lt 80 ]
}
