#!/usr/bin/env bats
# TLS on the HTTP ports, and who decides whether a cluster is closed.
# run-bats: 10 s
load ../lib
load ../masters
load ../keys

certificate() { # NAME: NAME.pem with its key in it
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "/CN=$1" -addext subjectAltName=IP:127.0.0.1 -keyout - -out - \
        >"$1.pem" 2>/dev/null
}

@test "the HTTP port speaks TLS 1.3 with http_tls, and takes up a new certificate" {
    found 1 --closed
    port=$(free_port)
    page() { curl -fsS --cacert "$1.pem" "${@:2}" "https://127.0.0.1:$port/metrics" | grep -q '^curvine_worker'; }
    stop worker
    run -2 cv-worker -c n1/node.yaml -s cluster.http_tls=true
    has "set tls_cert"
    certificate first
    certificate second
    cp first.pem node.pem
    settings=(-c n1/node.yaml --set "worker.http_port=$port" --set "cluster.tls_cert=$PWD/node.pem")
    start worker cv-worker "${settings[@]}"
    until_ok 20 curl -fs "http://127.0.0.1:$port/readyz"
    stop worker

    start worker cv-worker "${settings[@]}" --set cluster.http_tls=true
    until_ok 20 page first
    run ! page first --tls-max 1.2
    run ! curl -fsS "http://127.0.0.1:$port/metrics"
    cv "${settings[@]}" --set cluster.http_tls=true support report.tar.gz
    tar -Oxf report.tar.gz | grep -a '^# TYPE curvine_worker' >/dev/null
    { openssl x509 -in second.pem && openssl pkey -in first.pem; } >node.pem
    until_ok 20 grep 'http: use the certificate' worker.log
    page first
    cp second.pem node.pem
    until_ok 20 page second
    run ! page first
}

@test "a master without its key and its own note is closed before it serves" {
    found 1 --closed
    until_ok 20 grep -rqx closed --include=access n1/master
    cvc auth close
    stop worker
    stop_node 1
    rm n1/cluster.key n1/master/access n1/run/master.sock -f
    start_master_of 1
    until_ok 20 rm n1/run/master.sock
    cv -c client.yaml --timeout 5s fs mkdir :/early >early.log 2>&1 3>&- &
    early=$!
    until_ok 20 eval "ss -Htnp state established 'dport = :${mport[1]}' | grep 'pid=$early,'"
    start_journal_of 1
    until_ok 20 grep 'access to the cluster: closed' m1.log
    status=0
    wait $early || status=$?
    [ $status != 0 ]
}

@test "a key file of an earlier cluster does not close an open one" {
    found 1
    until_ok 20 grep -rqx open --include=access n1/master
    run -0 cvc auth init --closed
    has "since the cluster runs already: cv "
    has "auth close"
    stop_node 1
    start_node 1
    until_ok 20 rm n1/run/master.sock
    until_ok 20 cv -c client.yaml fs mkdir :/d
    cvc cluster status --json | jq -e '.access == "open"'

    # A daemon that has only that file to go by follows the leader.
    stop worker
    find n1/worker -name access -delete
    start worker cv-worker -c n1/node.yaml
    until_ok 20 grep -rqx open --include=access n1/worker
}
