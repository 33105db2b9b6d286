#!/usr/bin/env bats
# cv in a pod of the chart, which it knows by the file "kubernetes" beside its configuration.
# run-bats: 20 s, long
load ../lib
load ../replicas
load ../advice

# As in the controller: the daemons' directories are named, and not there.
become_pod() {
    mkdir pod
    cp "$CLUSTER/cluster.key" pod
    sed -E "s#$CLUSTER/(journal|master|worker)\"#/absent/\\1\"#" "$CLUSTER/curvine.yaml" >pod/curvine.yaml
    echo 'ns mine 3 mine-controller' >pod/kubernetes
}
in_pod() {
    if [ -e hosts ]; then
        unshare --mount sh -c 'mount --bind hosts /etc/hosts && exec "$@"' - cv --config "$PWD/pod/curvine.yaml" "$@"
    else
        cv --config "$PWD/pod/curvine.yaml" "$@"
    fi
}
action_of() { { in_pod health --json || true; } | jq -er --arg code "$1" 'first(.[] | select(.code == $code)).action'; }

@test "cv doctor finds nothing wrong, and cv support has the logs of the pods" {
    local_cluster
    become_pod
    in_pod doctor --json | tee /dev/stderr | jq -e 'all(.state != "wrong")'
    mkdir bin
    printf '#!/bin/sh\necho "the $1 of $2"\n' >bin/cv-kube
    chmod +x bin/cv-kube
    PATH=$PWD/bin:$PATH in_pod support all.tar.gz --json | jq -e '.missing == 0'
    [ "$(tar -xzOf all.tar.gz --wildcards '*logs/master.log' '*metrics/worker.txt' | xargs)" = "the logs of master the metrics of worker" ]
    PATH=$PWD/bin:$PATH run -3 in_pod doctor network
    has "the workers span the zones the zones of worker"
    rm pod/kubernetes
    run -3 in_pod doctor directories
}

@test "advice names pods and nodes" {
    needs_root "to give a master the name of a pod"
    local_cluster --workers 2
    become_pod
    echo '127.0.0.1 localhost mine-master-1.pods' >hosts
    sed -i "s/^  masters: \\[/&\"mine-master-1.pods:$(free_port)\", /" pod/curvine.yaml
    [ "$(answer_of 30 action_of MASTER_DOWN)" = \
        "look at its pod: kubectl -n ns describe pod mine-master-1; kubectl -n ns logs mine-master-1 --all-containers" ]
    run -1 in_pod node drain nobody
    has "try: kubectl -n ns exec deploy/mine-controller -- cv --config $PWD/pod/curvine.yaml node list;"
    kill_daemon worker-2
    [[ $(answer_of 60 action_of WORKER_DOWN) == *"kubectl -n ns get pods -l "*"instance=mine,"*"=worker "*" spec.nodeName=local-2" ]]
    c local down
    for command in health "raft status" "fs ls" "doctor masters"; do
        # shellcheck disable=SC2086
        run ! in_pod --timeout 3s $command
        has "kubectl -n ns get pods"
        [[ $output != *systemctl* ]]
    done
}

@test "a mount whose daemon runs outside of this container is not called dead" {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    needs_root "to hide processes"
    local_cluster
    mkdir "$CLUSTER/m"
    c mount :/ "$CLUSTER/m"
    run -0 unshare --pid --fork --mount-proc cv --dir "$CLUSTER" mount --json
    [ "$(jq -r --arg at "$CLUSTER/m" '.[] | select(.where == $at).state' <<<"$output")" = ok ]
    c umount "$CLUSTER/m"
}
