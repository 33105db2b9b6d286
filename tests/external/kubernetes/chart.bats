#!/usr/bin/env bats
# What the chart renders, without a cluster.
# run-bats: 5 s

bats_require_minimum_version 1.5.0

CHART=$BATS_TEST_DIRNAME/../../../kubernetes/chart
WORKER='.[] | select(.kind == "DaemonSet" and .metadata.name == "curvine-worker").spec.template.spec'
ALL=gateway.enabled=true,serviceMonitor.enabled=true,fluid.enabled=true

# The manifests as one JSON array.
render() {
    helm template curvine "$CHART" -n ns "$@" > "$BATS_TEST_TMPDIR/all.yaml"
    /usr/bin/python3 -c 'import json, sys, yaml; json.dump([d for d in yaml.safe_load_all(sys.stdin) if d], sys.stdout)' \
        < "$BATS_TEST_TMPDIR/all.yaml" > "$BATS_TEST_TMPDIR/all.json"
}
ask() { jq -cr "$1" "$BATS_TEST_TMPDIR/all.json"; }

@test "the chart has the project's version" {
    version=$(sed -n 's/^VERSION := //p' "$CHART/../../Makefile")
    [ "$(grep -c "ersion: $version$" "$CHART/Chart.yaml")" = 2 ]
}

@test "the daemons accept its configuration" {
    render --set "$ALL" --set config.master.sessions_max=2000000,workers.temporary=true \
        --set-json 'workers.tiers=[{"tier":"MEM","path":"/dev/shm","size":"1GiB"},{"tier":"HDD","path":"/a"},{"tier":"SSD","path":"/b","leaving":true}]'
    ask '.[] | select(.metadata.name == "curvine-config") | .data["curvine.yaml"]' > "$BATS_TEST_TMPDIR/curvine.yaml"
    run -0 "$CV_BIN/cv" -c "$BATS_TEST_TMPDIR/curvine.yaml" config show worker.dirs --json
    [ "$(jq -c '.[0].value' <<< "$output")" = '["[MEM:1GiB]/tiers/dev/shm","[HDD]/tiers/a"]' ]
    "$CV_BIN/cv" -c "$BATS_TEST_TMPDIR/curvine.yaml" config show worker.temporary --json | jq -e '.[0].value == true'
}

@test "bad values are refused by name" {
    for pair in worker.enabled=true:worker masters.count=2:count hostDir=/a/../b:hostDir 'workers.tiers[0].tier=NVME:tier' \
        config.master.port=1:'the chart sets' 'externalMasters={a}:externalMasters' masters.storageClass=curvine:'cannot keep'; do
        run -1 helm template curvine "$CHART" --set "${pair%%:*}"
        [[ $output == *"${pair#*:}"* ]]
    done
}

@test "with rdma, workers and mounts use the host's network, and the worker may only pin memory" {
    render --set rdma=verbs
    [ "$(ask '[.[] | select(.spec.template.spec.hostNetwork) | .metadata.name] | sort | join(" ")')" = "curvine-mount curvine-worker" ]
    [ "$(ask '.[] | select(.metadata.name == "curvine-mount") | .spec.updateStrategy.rollingUpdate.maxSurge')" = 0 ]
    command=$(ask '.[] | select(.kind == "DaemonSet" and .metadata.name == "curvine-worker") | .spec.template.spec.containers[0].command[2]')
    [[ $command == *" cv-worker "*" --set worker.rdma=verbs "* ]]
    setpriv --reuid 8995 --inh-caps +ipc_lock true || return 0
    [ "$(bash -c "${command%% cv-worker *} grep -E '^(Uid|CapPrm)' /proc/self/status" | cut -f 2 | xargs)" = "8995 0000000000004000" ]
}

@test "a cluster that runs elsewhere gets only the driver" {
    run -1 helm template curvine "$CHART" --set 'externalMasters={a:8995}'
    [[ $output == *"needs key.existingSecret"* ]]
    render --set 'externalMasters={a:8995},key.existingSecret=theirs,workers.enabled=false'
    [ "$(ask '[.[] | select(.kind | test("Set$|Deployment")) | .metadata.name] | sort | join(" ")')" = \
        "curvine-controller curvine-driver curvine-mount curvine-supervisor" ]
}

@test "the ServiceMonitor reaches a port of each daemon, under the job names of the alerts" {
    render --set "$ALL"
    [ "$(ask '[.[] | select(.kind == "ServiceMonitor") | .spec.endpoints[].port] | sort')" = \
        "$(ask '[.[] | select(.kind == "Service" and .metadata.name == "curvine-metrics") | .spec.ports[].name] | sort')" ]
    [ "$(ask '[.[] | select(.kind == "Service" and .metadata.name == "curvine-metrics") | .spec.ports[].targetPort] | sort')" = \
        "$(ask '[.[].spec.template.spec | (.containers, .initContainers)[]?.ports[]?.name | select(endswith("-http"))] | sort')" ]
    for job in $(sed -n 's/.*job_name: //p' "$CHART/../../packaging/monitoring/prometheus.yml"); do
        ask '.[] | select(.kind == "ServiceMonitor") | .spec.endpoints[].relabelings[0].replacement' | grep -x "$job"
    done
}

@test "Fluid's profile starts the entry point with the masters" {
    render --set "$ALL,masters.count=1"
    [ "$(ask '.[] | select(.kind == "ThinRuntimeProfile") | [.metadata.name] + .spec.fuse.command | join(" ")')" = \
        "curvine-profile cv-kube fluid --masters=curvine-master-0.curvine-master.ns.svc.cluster.local:8995" ]
}

@test "certificates, annotations, variables and pull secrets reach their pods" {
    render --set "$ALL,key.access=tls,tls.secret=own,tls.metrics=true,gateway.tlsSecret=web,workers.rackLabel=zone" \
        --set 'workers.podAnnotations.a=b,stores.env[0].name=PROXY,stores.env[0].value=p,image.pullSecrets[0].name=pull'
    having() { ask "[.[] | select(tostring | contains(\"$1\")) | .metadata.name | ltrimstr(\"curvine-\")] | sort | join(\" \")"; }
    [ "$(having HTTPS)" = "gateway master mount worker" ]
    [ "$(having PROXY)" = "master worker" ]
    [ "$(having gateway.crt)" = gateway ]
    [ "$(ask '.[] | select(.spec.template.metadata.annotations.a) | .metadata.name')" = curvine-worker ]
    [ "$(ask '.[].spec.fuse.imagePullSecrets[]?.name')" = pull ]
    run -1 helm template curvine "$CHART" --set tls.secret=own
}

@test "a worker announces its pod's address of either family, and no port takes only IPv4" {
    announced() { POD_IP=$1 bash -c "echo $(ask "$WORKER.containers[0].command[2]" | sed 's/.*worker.advertise=\([^ ]*\).*/\1/')"; }
    render --set "$ALL"
    [ "$(announced 192.0.2.5) $(announced 2001:db8::5)" = "192.0.2.5 [2001:db8::5]" ]
    run -1 grep -F 0.0.0.0 "$BATS_TEST_TMPDIR/all.yaml"
    render --set key.access=tls,tls.secret=own
    [ "$(announced 192.0.2.5) $(announced 2001:db8::5)" = "192-0-2-5.ns.pod.cluster.local 2001-db8--5.ns.pod.cluster.local" ]
}

@test "pods choose only nodes on which they run, in one zone on request, and within the user's own affinity" {
    render --set "$ALL,zone=a,image.architectures={arm64}" --set-json 'workers.affinity={"nodeAffinity": {
        "requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [
            {"matchExpressions": [{"key": "pool", "operator": "In", "values": ["x"]}]}, {"matchExpressions": [{"key": "pool", "operator": "In", "values": ["y"]}]}]}}}'
    terms='.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms[] | [.matchExpressions[] | .operator, .values[]] | join(" ")'
    ours="In linux NotIn fargate NotIn virtual-kubelet In arm64 In a"
    [ "$(ask ".[].spec.template.spec | objects | $terms" | sort | uniq -c | xargs)" = "8 $ours 1 In x $ours 1 In y $ours" ]
    ask '.[] | select(.kind == "StatefulSet").spec.template.spec.affinity.podAntiAffinity' | grep hostname
    [ "$(ask '[.. | strings | fromjson? | objects | .Guard, .Wiper | objects | .spec.affinity] | unique')" = '[null]' ]
}

@test "a cache on the root disk leaves a fifth of it free, unless the user has chosen otherwise" {
    reserve() { render "$@" && ask "$WORKER.containers[0].command[2]" | sed -n 's/.*worker.reserve_bytes=\([^ ]*\).*/\1/p'; }
    [ "$(reserve)" = 20% ]
    [ "$(reserve --set config.worker.reserve_bytes=2GiB)" = "" ]
    [ "$(reserve --set-json 'workers.tiers=[{"tier":"SSD","path":"/mnt/nvme"}]')" = "" ]
    [ "$(reserve --set workers.onRootDisk=null)" = "" ] # values of an earlier release
}

@test "masters and workers learn the address of a metadata service only on request" {
    render
    run ! grep 169.254 "$BATS_TEST_TMPDIR/all.yaml"
    render --set "$ALL,stores.metadataService=google"
    [ "$(ask '[.. | objects | select(any(.env[]?; . == {name: "GCE_METADATA_HOST", value: "169.254.169.254"})).name] | sort | join(" ")')" = \
        "master prepare worker" ]
}

@test "the guard does not tolerate the taint of Karpenter" {
    render
    [ "$(ask '.. | strings | fromjson? | objects | .Guard // empty | .spec.tolerations')" = '[{"effect":"NoExecute","operator":"Exists"}]' ]
}

@test "the hook learns where workers will keep data, and may see the nodes" {
    render --set-json 'workers.tiers=[{"tier":"SSD","path":"/a"}]' --set workers.nodeSelector.pool=x
    [ "$(ask '[.. | strings | fromjson? | objects | select(.Wiper).Workers][0].affinity')" = "$(ask "$WORKER.affinity")" ]
    [ "$(ask '[.. | strings | fromjson? | objects | select(.Wiper).Workers][0] | del(.affinity)')" = \
        '{"enabled":true,"nodeSelector":{"pool":"x"},"tiers":[{"path":"/a","tier":"SSD"}],"tolerations":[]}' ]
    [ "$(ask '.[] | select(.kind == "ClusterRole" and .metadata.name == "ns.curvine-before-rollout").rules[].resources[]')" = nodes ]
}

@test "a recovery reaches the hook, brings the rights that it needs, and restarts no pod by itself" {
    may() { ask "[.[] | select(.kind == \"Role\" and .metadata.name == \"curvine-$1\").rules[] | \"\\(.verbs[]) \\(.resources[]) \\(.resourceNames[]? // \"any\")\"][]"; }
    pods() { ask '[.[] | select(.kind | test("Set$|Deployment")).spec.template]'; }
    render --set 'stores.envFrom[0].secretRef.name=keys'
    before=$(pods)
    [[ $(may before-rollout) != *deletecollection* ]]
    [ "$(ask '.[] | select(.kind == "StatefulSet").spec.template.spec.initContainers[0].envFrom[0].secretRef.name')" = keys ]
    render --set 'stores.envFrom[0].secretRef.name=keys' --set masters.recover.incarnation=2,masters.recover.from=s3://b/c,masters.recover.secret=store
    [ "$(pods)" = "$before" ]
    [ "$(ask '[.. | strings | fromjson? | objects | select(.Wiper).Recover][0]')" = '{"from":"s3://b/c","incarnation":2,"secret":"store"}' ]
    may master | grep -x 'get secrets store'
    for right in 'create configmaps any' 'patch configmaps curvine-state' 'deletecollection pods any' 'patch statefulsets curvine-master'; do
        may before-rollout | grep -x "$right"
    done
    run -1 helm template curvine "$CHART" --set masters.recover.incarnation=2
    run -1 helm template curvine "$CHART" --set masters.recover.incarnation=1,masters.recover.from=/b
    render --set masters.recover=null # values of an earlier release
}

@test "cv learns its release, the controller may read logs, and the driver may see pods" {
    render
    [ "$(ask '.[] | select(.metadata.name == "curvine-config").data.kubernetes')" = "ns curvine 3 curvine-controller" ]
    ask '.[] | select(.kind == "Role" and .metadata.name == "curvine-controller").rules[].resources[]' | grep -x pods/log
    [ "$(ask '.[] | select(.kind == "DaemonSet" and .metadata.name == "curvine-driver").spec.template.spec.serviceAccountName')" = \
        "$(ask '.[] | select(.kind == "ClusterRoleBinding" and .metadata.name == "ns.curvine-driver").subjects[].name')" ]
}
