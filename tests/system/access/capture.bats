#!/usr/bin/env bats
# What somebody on the network sees of a closed cluster that has its defaults.
# run-bats: 10 s
load ../lib
load ../masters
load ../keys
load ../s3

setup_file() {
    s3_install
}

holds_secret_of() { # FILE KEY_FILE: in hexadecimal digits, or as bytes
    python3 -c 'import sys
digits, seen = sys.argv[2], open(sys.argv[1], "rb").read()
sys.exit(not (digits.encode() in seen or bytes.fromhex(digits) in seen))' "$1" "$(sed -n 's/^CV.*://p' "$2")"
}

@test "the traffic of a closed cluster holds no secret, and file content stays as it is" {
    found 3 --closed
    for n in 1 2 3; do # a scheduled backup needs its master's socket
        stop "m$n"
        start_master_of "$n"
    done
    s3_start data copies backups
    gateway_port=$(free_port)
    seq -f 'file content %g' 10000 >content
    s3_put data content content
    cvc auth add boss --role admin --file boss.key
    capture closed "$s3_port" "$gateway_port"

    as boss auth add hosts --file hosts.key
    as boss auth add gateway --role gateway --file gateway.key
    as boss auth rotate hosts --file hosts.key
    as boss mount s3://data :/data "${s3_params[@]}"
    as boss mount update :/data "${s3_params[@]}" --param max_staleness=5s
    as hosts fs cat :/data/content | cmp - content
    as hosts fs put - :/own < <(seq -f 'written content %g' 10000)
    as boss copy --detach :/data s3://copies "${s3_params[@]}"
    until_ok 30 eval 's3_get copies content | cmp - content'
    as boss backup --every 1h s3://backups/curvine "${s3_params[@]}"
    as hosts fs mkdir :/confidential-name # after the backup, which the bucket gets by HTTP
    as boss doctor buckets
    CURVINE_KEY_FILE=gateway.key start gateway cv-gateway -c client.yaml -s "gateway.listen=127.0.0.1:$gateway_port" -s gateway.http_port=0
    until_ok 30 curl -fsS -o got --aws-sigv4 aws:amz:us-east-1:s3 -u "$(grep ^CV hosts.key | head -1)" \
        -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "http://127.0.0.1:$gateway_port/data/content"
    cmp got content
    kill_node "$(leads)" # all connect again, and the next leader gives the keys to the worker
    s3_put data second content
    until_ok 30 eval 'as hosts refresh :/data && as hosts fs cat :/data/second | cmp - content'
    end_capture

    grep -qaF "Credential=$s3_access" closed
    grep -qaF 'written content 9999' closed
    run -1 grep -caF -e "$s3_secret" -e confidential-name closed
    for key in n1/cluster.key {boss,hosts,gateway}.key; do run -1 holds_secret_of closed "$key"; done

    # The capture would have shown it.
    cvc auth open
    capture open
    until_ok 20 cv -c client.yaml mount s3://copies :/copies "${s3_params[@]}"
    end_capture
    grep -qaF "$s3_secret" open
}
