#!/usr/bin/env bats
# What ends or fills up is announced, and the advice mends it.
# run-bats: 50 s, long
load ../lib
load ../replicas
load ../advice

state_of() { c auth list --json | jq -r --arg name "$1" '.[] | select(.name == $name) | .state + " " + .subtree'; }

@test "keys, quotas and tables" {
    CV_TEST_BOUNDS=meta_quotas=64 local_cluster
    c auth add soon --expires 24s
    c auth add past --expires 1ms || true
    mend KEY_UNUSABLE
    mend KEY_EXPIRES
    healthy

    c fs mkdir :/shared
    c auth add guest --subtree :/shared
    c fs mv :/shared :/private
    c fs mkdir :/shared
    [ "$(state_of guest)" = "valid :/private" ]
    c fs rm -r :/private
    [ "$(state_of guest)" = "no directory :/shared" ]
    mend KEY_UNUSABLE
    healthy

    c quota set :/shared --bytes 1MiB --files 2
    head -c 1000K /dev/zero | c fs put - :/shared/f
    raised QUOTA_NEARLY_FULL
    [ "$(master_metric 'curvine_master_quota_used_percent{path=":/shared"}')" = 97 ]
    mend QUOTA_NEARLY_FULL
    c fs touch :/shared/g
    mend QUOTA_FULL
    healthy
    c fs mkdir -p :/many/{1..58}
    for n in {1..58}; do c quota set :/many/$n; done
    obey TABLE_NEARLY_FULL "remove some" eval 'for n in {1..10}; do c quota remove :/many/$n; done'
    healthy
}

@test "a gateway is a node, also for the next leader" {
    local_cluster --gateway
    until_ok 20 eval '[ "$(nodes_of gateway state)" = up ]'
    kill_daemon gateway
    mend GATEWAY_DOWN
    healthy
    kill_daemon gateway
    kill_daemon master
    start master cv-master -c "$CLUSTER/curvine.yaml"
    raised GATEWAY_DOWN
    run -3 c cluster status
    has "gateways: 0 of 1"
    c node remove "$(nodes_of gateway address)"
    healthy
}

certify() { # NAME DAYS
    openssl req -new -key key -subj "/CN=$1" | openssl x509 -req -CA ca -CAkey key -days "$2" -extfile <(echo subjectAltName=IP:127.0.0.1) >new
    cat key >>new
    mv new "$1.pem"
}

@test "a worker whose certificate has expired fails no read" {
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key -out ca -subj /CN=ca -days 900
    cluster 3
    c local down
    for name in curvine worker-2 worker-3; do
        certify $name 900
        sed -i "s|^cluster:|&\n  tls_cert: $PWD/$name.pem|" "$CLUSTER/$name.yaml"
    done
    cluster_start
    c auth close --tls
    c auth add far --file far.key
    mkdir in
    for n in $(seq 12); do head -c 100K /dev/urandom >"in/$n"; done
    c fs put -r in :/
    c mount "file://$PWD/in" :/lake
    rm "$CLUSTER"/run/worker*.sock # as on another host
    far=(env CURVINE_KEY_FILE=far.key cv --cluster "$(nodes_of master address)" --set "cluster.tls_ca=$PWD/ca")
    for name in worker-2 worker-3; do
        certify $name -1
        raised CERTIFICATE_EXPIRED
        nodes_of worker state | grep -x expired
        for dir in in lake; do
            "${far[@]}" fs get -r :/$dir $name-$dir
            diff -r in $name-$dir
        done
        obey CERTIFICATE_EXPIRED tls_cert certify $name 900
        healthy
    done
    certify curvine -1
    raised CERTIFICATE_EXPIRED
    run ! "${far[@]}" health
    has "a certificate has expired"
    [ "${#lines[@]}" -le 4 ]
}

@test "the advice for a paused write-back, a dead worker and a cluster without a leader" {
    cluster 1 'worker_down_ms: 4s'
    mkdir lake
    c mount "file://$PWD/lake" :/lake --mode fs
    c sync pause :/lake
    head -c 1M /dev/urandom | tee f | c fs put - :/lake/f
    mend UNSAVED_PAUSED
    healthy
    until_ok 40 cmp f lake/f
    c fs put f :/f
    kill_daemon worker
    mend WORKER_DOWN
    healthy
    kill_daemon journal
    mend NO_LEADER
    healthy
    c fs cat :/f | cmp - f
}
