# Three nodes with TLS, for tests that build on each other. `load cluster` first.

setup() { [ ! -e "$BATS_FILE_TMPDIR/failed" ] || skip "an earlier step has failed"; }
teardown() {
    [ -z "${BATS_TEST_COMPLETED:-}${BATS_TEST_SKIPPED:-}" ] || return 0
    echo "--- teardown"
    touch "$BATS_FILE_TMPDIR/failed"
    kubectl get node,pod -A -o wide
    kubectl get events -A --field-selector type=Warning | tail -15
    k logs deploy/curvine-controller --tail=20
}

add_node() {
    "$BATS_TEST_DIRNAME/node" "$1" &>>"/var/log/node$1" 3>&- &
    echo $! >"/run/node$1.pid"
}

values() { echo -f "$BATS_TEST_DIRNAME/nodes.yaml" -n curvine curvine "$TOP/kubernetes/chart"; }
workers() { cv fs df --json | jq -r '[.[] | select(.host) | .host + " " + .state] | sort | join(", ")'; }
guards() { k get pod -l app.kubernetes.io/component=guard --field-selector status.phase=Running -o name | wc -l; }
drain() { kubectl drain --ignore-daemonsets --delete-emptydir-data --timeout 10m "$@"; }
settled() { prints "node2 up, node3 up, node4 up" workers && prints 3 guards && healthy; }

in_new_pod() {
    pod user shared
    until_ok ready user
    inside user "cd /data; $1"
    kubectl delete pod user
}

all_files_are_right() { in_new_pod 'sha256sum -c sums; [ $(wc -l < sums) = 30 ]'; }

install_on_three_nodes() {
    cd "$BATS_FILE_TMPDIR"
    kubectl taint node node1 control-plane:NoSchedule
    for n in 0 1 2; do disk $n; done
    for n in 2 3 4; do add_node $n; done
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout tls.key -out tls.crt -subj /CN=lab -days 900 \
        -addext 'subjectAltName=DNS:*.curvine-master.curvine.svc.cluster.local,DNS:*.curvine.pod.cluster.local'
    kubectl create namespace curvine
    k create secret generic own --from-file tls.key --from-file tls.crt --from-file ca.crt=tls.crt
    until_ok kubectl wait --for=condition=Ready node/node{2,3,4}
    helm install $(values) --wait --timeout 10m
    until_ok settled
    prints tls jq -r .access <(cv cluster status --json)
    says 'worker.rack=zone[234]' k exec ds/curvine-worker -- sh -c 'tr "\0" " " < /proc/1/cmdline'
    claim shared curvine
    in_new_pod 'for i in $(seq 30); do head -c 300K /dev/urandom > f$i; done; sha256sum f* > sums; sync f*'
}
