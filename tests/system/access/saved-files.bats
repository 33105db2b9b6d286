#!/usr/bin/env bats
# Keys, certificates and sizes as people save and type them; and which servers a client with a key trusts.
# run-bats: 6 s
load ../lib
load ../replicas

small_cluster() {
    cluster_new
    cluster_start --capacity 0.25GiB 2>up.log
}

@test "sizes have fractions, and key files come from any editor" {
    small_cluster
    c fs mkdir :/d
    [ "$(c quota set :/d --bytes 1.5TiB --json | jq .bytes_limit)" = $((3 << 39)) ]
    [ "$(c quota set :/d --bytes 10Gi --json | jq .bytes_limit)" = $((10 << 30)) ]
    for size in 1,5TiB 1.5 1.TiB 0.0001KiB 16384.5PiB; do run -2 c quota set :/d --bytes $size; done
    c auth add me --role read-only --file plain
    for encoding in UTF-8 UTF-16LE UTF-16BE; do
        printf '\ufeff# für Jörg\r\n %s\u00a0\r\n' "$(cat plain)" | iconv -t $encoding >saved
        CURVINE_KEY_FILE=saved run -1 c fs mkdir :/e
        has CV_KEY_READ_ONLY
    done
}

@test "a certificate in another format is named, and the printed command converts it" {
    small_cluster
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key -out pem -subj /CN=ca 2>/dev/null
    openssl x509 -in pem -outform DER -out 'in DER'
    openssl crl2pkcs7 -nocrl -certfile pem -out 'PKCS #7'
    openssl crl2pkcs7 -nocrl -certfile pem -outform DER -out '#7'
    base64 pem >'PEM in Base64'
    base64 'in DER' >'DER in Base64'
    for format in 'in DER' 'PKCS #7' '#7' 'PEM in Base64' 'DER in Base64'; do
        run -2 c --set "cluster.tls_ca=$PWD/$format" fs ls
        has "$format; convert it"
        rm -f new.pem
        eval "$(grep -oP 'plain PEM: \K.*new.pem' <<<"$output")"
        c --set cluster.tls_ca="$PWD/new.pem" fs ls
    done
    openssl pkcs12 -export -in pem -inkey key -passout pass:x -out p12
    run -2 c --set cluster.tls_ca="$PWD/p12" fs ls
    has "PKCS #12"
    sed 's/^/  /; s/$/\r/' pem | iconv -t UTF-16 >wide
    c --set cluster.tls_ca="$PWD/wide" fs ls
}

@test "a key that was only found is not given up for an open cluster" {
    small_cluster
    mkdir -p home/curvine
    c auth add me --file home/curvine/client.key
    c local down
    rm -r "$CLUSTER"
    small_cluster
    c auth open
    master=$(c node list | awk '$1 == "master" { print $4 }')
    export XDG_CONFIG_HOME=$PWD/home
    run ! cv --cluster "$master" fs mkdir :/secret
    has CURVINE_KEY=none
    CURVINE_KEY=none cv --cluster "$master" fs mkdir :/secret
}
