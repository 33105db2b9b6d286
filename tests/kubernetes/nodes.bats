#!/usr/bin/env bats
# Three nodes, with TLS, as a cloud runs them: each is drained and replaced by an empty one. The lab's first node is the control plane.

bats_require_minimum_version 1.5.0
load cluster

setup() { [ ! -e "$BATS_FILE_TMPDIR/failed" ] || skip "an earlier step has failed"; }
teardown() {
    [ -z "${BATS_TEST_COMPLETED:-}${BATS_TEST_SKIPPED:-}" ] || return 0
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

@test "the chart installs under GKE's rule, with our own certificate" {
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

@test "a node that may not stop is held" {
    local node
    node=$(cv fs df --json | jq -r '[.[] | select(.host)] | max_by(.only_here).host')
    kubectl annotate node "$node" curvine/maintenance=1h
    run ! drain "$node" --pod-selector app.kubernetes.io/component=guard --timeout 10s
    [[ $output == *"disruption budget"* ]]
    until_ok says 'it is held: files would be unreadable' k logs deploy/curvine-controller
    kubectl uncordon "$node"
    kubectl annotate node "$node" curvine/maintenance-
    until_ok settled
}

@test "all nodes are drained and replaced in turn, and every file is right" {
    for n in 2 3 4; do
        drain node$n
        kill -9 "$(cat /run/node$n.pid)"
        kubectl delete node node$n
        k delete pod --field-selector spec.nodeName=node$n --force
        add_node $n
        until_ok kubectl wait --for=condition=Ready node/node$n
        until_ok settled
    done
    in_new_pod 'sha256sum -c sums; [ $(wc -l < sums) = 30 ]'
    cv fsck
}

@test "a sync as by Argo CD mends a sick master, and restarts the others only then" {
    k set image pod/curvine-master-0 master=localhost/pause:1
    until_ok says MASTER_DOWN cv health
    helm template $(values) --set masters.podAnnotations.synced=again -s templates/hooks.yaml |
        k apply -l app.kubernetes.io/component=before-rollout -f -
    k wait --for=condition=Complete job/curvine-before-rollout --timeout 5m
    prints OnDelete k get statefulset curvine-master -o jsonpath='{.spec.updateStrategy.type}'
    helm template $(values) --set masters.podAnnotations.synced=again -s templates/masters.yaml | k apply -f -
    until_ok says 'restarting the sick master curvine-master-0' k logs deploy/curvine-controller
    until_ok prints RollingUpdate k get statefulset curvine-master -o jsonpath='{.spec.updateStrategy.type}'
    k rollout status statefulset curvine-master --timeout 10m
}
