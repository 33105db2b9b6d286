#!/usr/bin/env bats
# A host in FIPS mode, in its strictest form: OpenSSL has no provider of algorithms but the FIPS module of Debian 13.
# run-bats: 15 s, long
load ../../system/lib
load ../../system/s3
load ../../system/gateway

setup_file() {
    s3_install
    cd "$BATS_FILE_TMPDIR" || return 1
    module=$(find "$("$BATS_TEST_DIRNAME/install" fips trixie amd64)" -name fips.so)
    openssl fipsinstall -module "$module" -out module.cnf
    cat >openssl.cnf <<END
openssl_conf = start
$(cat module.cnf)
module = $module
[start]
providers = providers
alg_section = algorithms
[providers]
fips = fips_sect
base = base
[base]
activate = 1
[algorithms]
default_properties = fips=yes
END
}

in_fips_mode() { OPENSSL_CONF=$BATS_FILE_TMPDIR/openssl.cnf "$@"; }
cv() { in_fips_mode command cv "$@"; }

@test "the mode is in force" {
    in_fips_mode openssl sha256 /dev/null
    run ! in_fips_mode openssl md5 /dev/null
    up
    for daemon in journal master worker gateway; do
        grep -z ^OPENSSL_CONF= "/proc/$(pid_of $daemon)/environ"
    done
}

@test "a cluster with TLS encrypts the keys of a bucket, and uploads to it" {
    s3_start data
    up
    c auth close --tls
    attach --mode fs
    for size in 100 70M; do
        head -c $size /dev/urandom >$size
        c fs put $size :/data/$size
        c sync flush
        s3_get data $size | cmp - $size
    done
    c verify -r :/data
}

@test "the gateway computes ETags and checksums" {
    up
    c fs mkdir :/b
    cases multipart
}
