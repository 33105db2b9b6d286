#!/usr/bin/env bats
# The guides of docs/guides, typed as they stand against a real S3 server. Only /mnt lies elsewhere.
# run-bats: 20 s
load lib
load s3

setup_file() {
    s3_install
}

teardown() {
    [ -z "${CLUSTER:-}" ] || { cv local down --force --dir "$CLUSTER" 3>&- || true; rm -rf "$CLUSTER"; }
    end_started
}

begin() { # OPTION of cv local up...
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    s3_start bucket old new
    CLUSTER=$(mktemp -d "$CV_TMP"/cv-guide-XXXXXX)
    cv local up --dir "$CLUSTER" --capacity 512MiB "$@" >up.log 2>&1 3>&-
    export CURVINE_CONFIG=$CLUSTER/curvine.yaml AWS_ENDPOINT_URL=$s3_endpoint AWS_REGION=$s3_region
    export AWS_ACCESS_KEY_ID=$s3_access AWS_SECRET_ACCESS_KEY=$s3_secret
}

typed() { # GUIDE
    sed -n 's/^    //p' "$CV_ROOT/docs/guides/$1.md" | sed "s|/mnt/|$PWD/mnt/|g; s/BUCKET/bucket/; s/OLD/old/; s/NEW/new/" >typed.sh
    bash -euo pipefail -x typed.sh >typed.log 2>&1 3>&- || { cat typed.log; return 1; }
    cat typed.log
}

@test "training data is fetched once, and read from the cache" {
    begin
    mkdir images
    for n in 0001 0002 0003; do head -c 100000 /dev/urandom >images/$n.jpg; done
    s3_tree bucket images images/
    run -0 typed training
    has 300000
    [ "$(s3_fetched | sort | uniq -c | awk '{ print $1 }' | xargs)" = "1 1 1" ]
}

@test "a checkpoint is in the bucket at the end, though it was removed and restored" {
    begin
    run -0 typed checkpoints
    [ "$(s3_get bucket run7/latest)" = step-100 ]
    [ "$(s3_get bucket run7/step-100/model.pt | wc -c)" = $((20 << 20)) ]
}

@test "a model comes to three workers, and leaves the bucket once" {
    begin --workers 3
    head -c 1M /dev/urandom >weights
    s3_put bucket models/small/model.safetensors weights
    run -0 typed models
    has "$(sha256sum <weights | cut -d' ' -f1)"
    [ "$(s3_fetched | wc -l)" = 1 ]
}

@test "for analytics, only the end of a table's file is fetched" {
    begin
    head -c 8M /dev/urandom >part
    s3_put bucket warehouse/events/part-0.parquet part
    run -0 typed analytics
    [ "$(cv fs du --cached :/warehouse --json | jq '.[0].cached')" = $((1 << 20)) ]
    mountpoint mnt/spill
}

@test "a bucket moves with keys from files" {
    begin
    unset "${!AWS_@}"
    export AWS_SHARED_CREDENTIALS_FILE=/dev/null AWS_CONFIG_FILE=/dev/null AWS_EC2_METADATA_DISABLED=true
    s3_fill old images/ 20
    s3_fill new images/stray 1
    (umask 077 && printf '%s\n' "${s3_params[@]}" | grep '=' | tee old.conf >new.conf)
    run -0 typed moving
    diff -r "$s3_data/old/images" "$s3_data/new/images"
}
