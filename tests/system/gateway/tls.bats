#!/usr/bin/env bats
# The certificate of cv-gateway.
# run-bats: 15 s
load ../lib
load ../gateway
load ../health

cvc() {
    c "$@"
}

certificate() { # NAME DAYS_AGO DAYS_LEFT: NAME.crt and NAME.key
    mkdir "$1"
    touch "$1/index"
    printf '%s\n' '[ca]' default_ca=d '[d]' "database=$1/index" "new_certs_dir=$1" rand_serial=yes default_md=sha256 copy_extensions=copy \
        policy=p '[p]' commonName=supplied >"$1/conf"
    openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "/CN=$1" -addext subjectAltName=IP:127.0.0.1 \
        -keyout "$1.key" -out "$1/request"
    openssl ca -batch -notext -selfsign -config "$1/conf" -keyfile "$1.key" -in "$1/request" -out "$1.crt" \
        -startdate "$(date -ud "-$2 days" +%Y%m%d%H%M%SZ)" -enddate "$(date -ud "+$3 days" +%Y%m%d%H%M%SZ)"
} 2>/dev/null

# A gateway with a certificate that ends soon.
up_with_first() {
    certificate first 300 10
    certificate second 1 300
    cp first.crt tls.crt
    cp first.key tls.key
    cat first.crt second.crt >trusted.crt
    echo "  tls_key: $PWD/tls.key" >>"$CLUSTER/gateway.yaml"
    set_gateway tls_cert "$PWD/tls.crt"
    export AWS_ENDPOINT_URL=${AWS_ENDPOINT_URL/http:/https:} AWS_CA_BUNDLE=trusted.crt
}

# bats test_tags=long
@test "a new certificate interrupts no transfer and ends the warning, and broken files leave the old one" {
    up
    c fs mkdir :/b
    up_with_first
    raised CERTIFICATE_EXPIRES "about to expire" tls_cert
    cases renewal "$CLUSTER/log/gateway.log"
    until_ok 20 eval '! has_code CERTIFICATE_EXPIRES "" "" && jq -e "type == \"array\"" health.json'
    for version in 1.2 1.3; do
        run -0 curl -sS --cacert second.crt "--tlsv$version" --tls-max "$version" "$AWS_ENDPOINT_URL/b/up"
        has AccessDenied
    done
    cp first.key tls.key
    run -2 cv-gateway -c "$CLUSTER/gateway.yaml"
    has "do not match"
}

@test "cv health names a gateway whose certificate ends, also if it has only a gateway's key" {
    up
    c auth add gateway --role gateway --file gateway.key
    CURVINE_KEY_FILE=$PWD/gateway.key up_with_first
    raised CERTIFICATE_EXPIRES "about to expire" "gateway.tls_cert of process $(pid_of gateway) there"
}
