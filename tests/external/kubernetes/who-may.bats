#!/usr/bin/env bats
# The table of who may do what, on the chart with its defaults and a gateway. "make kubernetes" runs it with IPv6 pods.
# The callers run the programs of build/ on the node. The stranger runs them in the network of an ordinary pod.

bats_require_minimum_version 1.5.0
load cluster
load ../../system/hub
load ../../system/who-may

CV_ROOT=$TOP RELEASE=/var/lib/curvine-kubernetes/curvine.curvine

address_of() { k get pod "$1" -o jsonpath='{.status.podIP}' | sed 's/.*:.*/[&]/'; }

# A caller finds the masters as a pod does. Only root has the cluster key.
run_as() {
    local as=(env CURVINE_CONFIG=/run/callers/root/curvine.yaml)
    case $1 in
    guest) as=(setpriv --reuid nobody --regid nogroup --clear-groups) ;;
    stranger) as=(nsenter --net --target "$(pid_of default stranger main)" sh -ec 'mount -t tmpfs none /var/lib; exec "$@"' -) ;;
    esac
    env -C / PATH="/run/callers/bin:$PATH" HOME=/run/callers CURVINE_CONFIG=/run/callers/curvine.yaml unshare --mount sh -ec '
        mount --bind /run/callers/resolv.conf /etc/resolv.conf
        mount --bind /run/callers/fuse /dev/fuse
        exec "$@"' - "${as[@]}" "${@:2}"
}

set_up_callers() {
    mkdir -p /run/callers/{bin,root}
    cp "$TOP"/build/{bin/cv,bin/cv-fuse,tools/cv-rights} /run/callers/bin
    cp -a /dev/fuse /run/callers/fuse
    chmod 666 /run/callers/fuse # as distributions have it
    echo "nameserver $(tr -d '[]' <<< "$NODE_HOST")" > /run/callers/resolv.conf
    k get configmap curvine-config -o jsonpath='{.data.curvine\.yaml}' | grep -B 9 -m 1 run_dir | tee /run/callers/{,root/}curvine.yaml
    (umask 077 && k exec deploy/curvine-controller -- cat /etc/curvine/cluster.key > /run/callers/root/cluster.key)
}

@test "the chart installs, and a pod writes to a claim" {
    serve_buckets data
    mkdir -p /var/lib/lab
    for n in 0 1 2; do disk $n; done
    install_chart
    claim own curvine
    pod stranger own
    ready stranger
    inside stranger 'head -c 1M /dev/urandom > /lab/file; cp /lab/file /data; sync /data/file; cmp /lab/file /data/file'
    cv doctor network
    [ -z "${LAB_IPV6:-}" ] || prints fd77 jq -r '[.items[].status.podIPs[].ip[:4]] | unique[]' <(kubectl get pod -A -o json)
}

@test "each caller can do what the manual says" {
    cd "$BATS_FILE_TMPDIR"
    { echo salaries; seq 100000; } > $S3/data/hr.csv
    hub_model models/org/m 1 1
    "$TOP/tests/support/tools/mock-hub" "$PWD/hub" 7100 7101 "$NODE_HOST" &> hub.log 3>&- &
    until_ok curl -s --noproxy '*' "http://$NODE_HOST:7100"
    BUCKET_SECRET=lab-secret
    cv mount --rw s3://data :/data --param "endpoint=$ENDPOINT" --param access_key=lab --param secret_key=$BUCKET_SECRET
    cv mount hf:// :/hub --param "endpoint=http://$NODE_HOST:7100"
    set_up_callers
    says CV_KEY_NEEDED run_as stranger cv fs ls :/
    worker=$(address_of "$(pod_of worker)")
    GATEWAY=$(host_of curvine-gateway):9900 WORKER=$worker:8997 WORKER_SOCKET=$RELEASE/run/worker.sock PUBLIC_HOST=
    HTTP="$worker:9002 $(address_of "$(pod_of mount)"):9005 $(address_of "$(pod_of gateway)"):9006"
    for n in 0 1 2; do HTTP+=" $(echo "$(address_of curvine-master-$n)":900{1,4})"; done
    # The image has no such group, and the gateway's own key cannot act for an administrator.
    compare_table '/curvine-users/d; /role admin/ s/rlw | - /- | - /'
}

@test "an account of the node reads neither the node's mount nor its cache" {
    says salaries run_as root cat $RELEASE/mount/root/data/hr.csv
    says 'Permission denied' run_as guest cat $RELEASE/mount/root/data/hr.csv
    run -0 run_as root grep -rls salaries ${RELEASE}_cache /dev/shm
    prints '' run_as guest grep -rls salaries ${RELEASE}_cache /dev/shm
}
