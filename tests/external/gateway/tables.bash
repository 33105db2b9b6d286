# The programs of install-tables: `load tables` after `load ../../system/s3`.
# shellcheck disable=SC2154

setup_file() {
    s3_install
    tools=$("$BATS_TEST_DIRNAME/install-tables")
    export tools PATH=$tools/python/bin:$tools/minio/bin:$PATH AWS_EC2_METADATA_DISABLED=true
}

minio_start() { # BUCKET...
    local bucket
    s3_begin
    MINIO_ROOT_USER=$s3_access MINIO_ROOT_PASSWORD=$s3_secret MINIO_SITE_REGION=$s3_region MINIO_BROWSER=off MINIO_UPDATE=off \
        start s3 minio server --quiet --certs-dir certs --address "127.0.0.1:$s3_port" minio
    for bucket; do
        until_ok 60 "$CV_ROOT/tests/s3/s3-client" bucket "$bucket"
    done
}
