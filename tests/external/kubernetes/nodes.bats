#!/usr/bin/env bats
# Three nodes, with TLS, as a cloud runs them: each is drained and replaced by an empty one. The lab's first node is the control plane.

bats_require_minimum_version 1.5.0
load cluster
load nodes

@test "the chart installs under GKE's rule, with our own certificate" {
    install_on_three_nodes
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
    all_files_are_right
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
