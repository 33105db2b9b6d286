#!/usr/bin/env bats
# The checks of every store, large files and freezes, on the S3 servers that sites run. Run it by: make s3-servers
# run-bats: 600 s, long, disk
load ../../system/lib
load ../../system/s3
load ../../system/stores
load servers

teardown() {
    [ -n "$BATS_TEST_COMPLETED" ] || tail -n 5 ./*.log || true
    umount -l m 2>/dev/null || true
    cluster_stop
    end_started
}

check_store() {
    uri=s3://data/top params=("${s3_params[@]}")
    samples
    store probe
    check_conditions
    check_attributes
    if store_has further-rights; then check_resuming; fi # to list parts
    check_copies
    if store_has further-rights; then check_descriptions; fi # to read tags
}

# The upload of the checkpoint begins while it is written, and it is large enough for CRCs.
check_large_files() {
    CV_TEST_BOUNDS=writeback_early_bytes=$PART cluster_start --capacity 1GiB
    mkdir m
    c mount --mode fs s3://data/set m "${s3_params[@]}" --param part_size=$PART
    head -c 70M /dev/urandom >checkpoint
    exec 7>m/checkpoint.new
    head -c 30M checkpoint >&7
    until_ok 60 eval 's3_curl "data?uploads=" | grep -q checkpoint'
    tail -c +$(((30 << 20) + 1)) checkpoint >&7
    exec 7>&-
    c sync flush :/set
    s3_get data set/checkpoint.new | cmp - checkpoint
    mv m/checkpoint.new m/checkpoint
    for file in checkpoint m/checkpoint; do echo header | dd of=$file conv=notrunc status=none; done
    echo first >'m/a b+c'
    echo gone >m/gone
    c sync flush :/set
    rm m/gone
    c sync flush :/set
    s3_get data set/checkpoint | cmp - checkpoint
    run ! s3_get data set/gone
}

check_freezing() { # HAS_VERSIONS
    [ "$1" = false ] || s3_curl 'data?versioning=' -X PUT -H 'content-type: application/xml' \
        -d '<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>'
    echo frozen | s3_put data set/shard -
    c freeze s3://data/set :/v1 "${s3_params[@]}" --json >frozen.json
    jq -e ".versions == $1" frozen.json
    [ "$1" = true ] || c pin -r :/v1
    echo other | s3_put data set/shard -
    s3_delete data 'set/a b+c'
    [ "$(c fs cat :/v1/shard ':/v1/a b+c' | xargs)" = "frozen first" ]
    c fs cat :/v1/checkpoint | cmp - checkpoint
}

check_all() { # HAS_VERSIONS
    check_store
    check_large_files
    check_freezing "$1"
}

@test "MinIO" {
    start_minio
    store_lacks=open-uploads check_all true # it lists only those of one key
}

@test "MinIO, with only the five usual rights" {
    start_minio
    keep_rights "$USUAL_POLICY"
    s3_params+=(--param tags=none)
    store_lacks=further-rights check_all false
}

@test "MinIO, with the guide's least policies for a prefix" {
    guide=$CV_ROOT/docs/guides/buckets.md
    reading=$(sed -n '/^```json/,/^```$/ { /```/d; s|BUCKET/data|data/set|; s/BUCKET/data/; p }' "$guide")
    writes=$(grep 'write at all' "$guide" | grep -o 's3:[A-Za-z]*' | jq -Rn '[inputs]')
    start_minio
    keep_rights "$(jq --argjson writes "$writes" '.Statement[1].Action |= [.] + $writes' <<<"$reading")"
    s3_params+=(--param tags=none) # as the guide says for these rights
    check_large_files
    c umount m
    c umount -y --wait :/set
    keep_rights "$reading"
    run -1 c mount --rw s3://data/set :/written "${s3_params[@]}"
    has "the policy must allow s3:"
    c mount s3://data/set :/read "${s3_params[@]}" --param attributes=metadata
    run -1 c fs stat :/read/none
    has "No such file"
    c load -r :/read
    c fs cat :/read/checkpoint | cmp - checkpoint
    check_freezing false
}

@test "SeaweedFS" {
    start_seaweedfs
    store_lacks="open-uploads tag-replies replacing" check_all true
}

@test "Garage" {
    start_garage
    store_lacks=tag-replies check_all false
}

@test "Ceph" {
    start_ceph
    store_lacks=tag-replies check_all true # release 16 cannot decode those of an upload in parts
}
