#!/usr/bin/env bats
# docs/operating/kubernetes.md on a real Kubernetes: make kubernetes. The tests build on each other, so a failure skips
# the rest, unless KEEP_GOING is set.

bats_require_minimum_version 1.5.0
load cluster
load ../../system/shown

setup() { [ ! -e "$BATS_FILE_TMPDIR/failed" ] || [ -n "${KEEP_GOING:-}" ] || skip "an earlier step has failed"; }
teardown() {
    [ -z "${BATS_TEST_COMPLETED:-}${BATS_TEST_SKIPPED:-}" ] || return 0
    echo "--- teardown"
    touch "$BATS_FILE_TMPDIR/failed"
    kubectl get pod,pvc -A | head -40
    kubectl get events -A --field-selector type=Warning | tail -15
}

@test "helm install gives a healthy, closed cluster" {
    serve_buckets lake results
    mkdir -p /var/lib/lab
    cp "$BATS_TEST_DIRNAME/reader" /var/lib/lab
    perl -e 'srand 1; print pack "N", rand 2**32 for 1 .. 2 << 20' | tee $S3/lake/big > /var/lib/lab/original
    for n in 0 1 2; do disk $n; done
    run -0 install_chart
    echo "$output" > "$BATS_TEST_TMPDIR/said"
    shown chart "$BATS_TEST_TMPDIR/said"
    prints closed jq -r .access <(cv cluster status --json)
    prints 3 jq .voters <(cv raft status --json)
    cv fs df --volumes > "$BATS_TEST_TMPDIR/volumes"
    grep MEM "$BATS_TEST_TMPDIR/volumes"
    grep SSD "$BATS_TEST_TMPDIR/volumes"
    prints 1 k get pdb curvine-master -o jsonpath='{.status.disruptionsAllowed}'
    prints 1 mounts
}

@test "the image has the daemons' home, the pages that messages name, and no systemd" {
    prints 8995 k exec deploy/curvine-controller -- stat -c %u /var/lib/curvine
    k exec deploy/curvine-controller -- grep -x '## Lost masters' /usr/share/doc/curvine-common/kubernetes.md
    k exec deploy/curvine-controller -- test ! -e /lib/systemd/systemd
}

@test "two pods share a claim; others get it read-only, by subPath, and without root" {
    type_doc 'A claim' 1
    pod one shared
    SECURITY='runAsUser: 1000' pod two shared
    MOUNT='readOnly: true' pod looker shared
    ready one two looker
    inside one 'echo from one > /data/one; mkdir /data/part; echo part > /data/part/file; ln -s /etc /data/out; ln -s .. /data/up'
    inside two 'echo from two > /data/two'
    prints 'from one' inside two 'cat /data/one'
    prints 'from two' inside looker 'cat /data/two'
    says 'Read-only file system' inside looker 'touch /data/no'
    says 'Permission denied' inside two 'echo no > /data/one'
    MOUNT='subPath: part' pod part shared
    MOUNT='subPath: out' pod out shared
    MOUNT='subPath: up' pod up shared
    ready part
    prints file inside part 'ls /data'
    until_ok has_event out 'failed to prepare subPath'
    until_ok has_event up 'failed to prepare subPath'
    prints 1 pgrep -fc '^cv-fuse serve'
    kubectl delete pod part out up looker
}

@test "fsGroup opens a volume that is closed to others" {
    class closed 'directory-mode: "0700"'
    claim closed closed
    SECURITY='runAsUser: 1000, runAsGroup: 1000, fsGroup: 2000' pod member closed
    SECURITY='runAsUser: 1001, runAsGroup: 1001' pod stranger closed
    ready member stranger
    prints 2000 inside member 'mkdir /data/d; echo x > /data/d/f; sync /data/d/f; stat -c %g /data/d/f'
    says 'Permission denied' inside stranger 'ls /data'
    kubectl delete pod member stranger
}

@test "a full claim gives EDQUOT, and is expanded while it is in use" {
    prints $((64 << 20)) inside one 'df -B1 --output=size /data | tail -1 | tr -d " "'
    says 'Disk quota exceeded' inside one 'dd if=/dev/zero of=/data/full bs=1M count=100 conv=fsync'
    type_doc 'A claim' 2
    until_ok prints 1Gi kubectl get pvc shared -o jsonpath='{.status.capacity.storage}'
    until_ok inside one 'dd if=/dev/zero of=/data/full bs=1M count=100 conv=fsync'
    inside one 'cp /lab/original /data/big; sync /data/big'
}

@test "a pod reads a bucket, from the worker of its node" {
    type_doc 'A bucket' 1 's|BUCKET|lake|'
    COMMAND='/lab/reader, /data/big, /lab/original' pod read-bucket lake
    COMMAND='/lab/reader, /data/big, /lab/original, /data/log' pod read-claim shared
    ready read-bucket read-claim
    until_ok is_past read-bucket 1
    until_ok is_past read-claim 1
    says 'Read-only file system' inside read-bucket 'touch /data/no'
    # The daemon has the worker's own files open.
    says ' /tiers/' sh -c "ls -l /proc/$(pgrep -f '^cv-fuse serve')/fd"
    run ! grep -r lab-secret /var/log/pods
}

@test "the gateway serves a volume's files" {
    local key address
    key=$(cv auth add s3 --json | jq -r .key)
    address=$(host_of curvine-gateway)
    prints 'from one' curl -fsS --aws-sigv4 aws:amz:us-east-1:s3 --user "$key" -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' \
        "http://$address:9900/volumes/$(kubectl get pvc shared -o jsonpath='{.spec.volumeName}')/one"
    run ! k exec deploy/curvine-gateway -- test -e /etc/curvine/cluster.key
}

@test "a deleted claim leaves its objects, unless the class says otherwise" {
    type_doc 'A class with a bucket' 1 's|BUCKET|results|'
    class purged "bucket: 's3://results', bucket.endpoint: '$ENDPOINT', bucket-mode: fs, delete-objects: 'true',
                  csi.storage.k8s.io/provisioner-secret-name: results"
    local name
    local -A volume
    for name in results purged; do claim $name $name; pod $name $name; done
    ready results purged
    for name in results purged; do
        volume[$name]=$(kubectl get pvc $name -o jsonpath='{.spec.volumeName}')
        inside $name "echo $name > /data/file"
        until_ok prints $name cat "$S3/results/${volume[$name]}/file"
    done
    kubectl delete pod,pvc results purged
    kubectl wait --for=delete --timeout=2m "${volume[@]/#/pv/}"
    cv sync flush
    [ ! -e "$S3/results/${volume[purged]}/file" ]
    prints results cat "$S3/results/${volume[results]}/file"
}

@test "bad input shows as an event, with its cause" {
    class typo 'fs-pth: /x'
    class keyless 'bucket: "s3://lake", csi.storage.k8s.io/provisioner-secret-name: none'
    class escape 'fs-path: /volumes/../..'
    for name in typo keyless escape; do claim $name $name; done
    kubectl create secret generic wrong --from-literal=AWS_ACCESS_KEY_ID=lab --from-literal=AWS_SECRET_ACCESS_KEY=wrong
    local bucket="volumeAttributes: {bucket: 's3://lake', bucket.endpoint: '$ENDPOINT'}"
    static s-typo 'volumeAttributes: {curvine-pth: /x}'
    static s-keyless "$bucket, nodePublishSecretRef: {name: none, namespace: default}"
    static s-wrong "$bucket, nodePublishSecretRef: {name: wrong, namespace: default}"
    static s-link "volumeAttributes: {curvine-path: /volumes/$(kubectl get pvc shared -o jsonpath='{.spec.volumeName}')/out}"
    for name in s-{typo,keyless,wrong,link}; do pod "$name" "$name"; done
    until_ok has_event typo 'unknown parameter "fs-pth"'
    until_ok has_event keyless 'secrets "none" not found'
    until_ok has_event escape 'expected an absolute path without'
    until_ok has_event s-typo 'unknown parameter "curvine-pth"'
    until_ok has_event s-keyless 'secrets "none" not found'
    until_ok has_event s-wrong 'cannot attach s3://lake.*[Ss]ignature'
    until_ok has_event s-link 'symlinks are not followed'
    kubectl delete pod,pvc s-{typo,keyless,wrong,link}
    kubectl delete pvc typo keyless escape
    kubectl delete pv -l test=one
}

@test "the driver, cv-fuse, the mount's pod and the leading master are killed under readers" {
    local leader daemon
    kill -9 "$(pid_of curvine "$(pod_of driver)" driver)"
    readers_go_on
    daemon=$(pgrep -f '^cv-fuse serve')
    kill -9 "$daemon"
    readers_go_on
    run ! prints "$daemon" pgrep -f '^cv-fuse serve'
    k delete pod "$(pod_of mount)"
    readers_go_on
    leader=$(cv raft status --json | jq -r '.members[] | select(.role == "leader") | .address | split(".")[0]')
    kill -9 "$(pid_of curvine "$leader" master)"
    readers_go_on
    until_ok healthy
}

@test "an upgrade with a bad value changes nothing" {
    local before
    before=$(k get pod -o name)
    run -1 type_doc Upgrade 1 's|image.tag=VERSION|config.master.no_such=1|'
    [[ $output == *"mend the values below config"*no_such* ]]
    until_ok prints "$before" k get pod -o name
}

@test "the chart is upgraded under readers and a writer, one master at a time" {
    local supervisor watcher
    supervisor=$(pod_of supervisor)
    inside one 'touch /data/log.on'
    until_ok inside one 'test -s /data/log'
    kubectl -n curvine get statefulset curvine-master -w -o jsonpath='{.status.readyReplicas}{"\n"}' > "$BATS_TEST_TMPDIR/ready" 3>&- &
    watcher=$!
    type_doc Upgrade 1 's|VERSION|2|; s|--set |--set-string |'
    kill $watcher
    prints 2 sh -c "sort -n $BATS_TEST_TMPDIR/ready | head -1"
    until_ok prints "$supervisor" k get pod -o jsonpath='{.items[?(@.spec.containers[0].image=="localhost/curvine:1")].metadata.name}'
    inside one 'rm /data/log.on'
    until_ok says '^wrote ' kubectl logs read-claim
    readers_go_on
    inside one "seq $(kubectl logs read-claim | sed -n 's/^wrote //p') | cmp - /data/log"
    until_ok healthy
}

@test "the kubelet knows the use of a claim" {
    until_ok says 'kubelet_volume_stats_capacity_bytes.*"shared"} 1.073741824e\+09' kubectl get --raw /api/v1/nodes/node1/proxy/metrics
    until_ok says 'kubelet_volume_stats_used_bytes.*"shared"} 1.1[0-9]*e\+08' kubectl get --raw /api/v1/nodes/node1/proxy/metrics
}

@test "a master that has lost its volume comes back as a new member" {
    node_of() { cv raft status --json | jq -r '.members[] | select(.address | startswith("curvine-master-1.")) | .node + " " + .vote'; }
    local before
    before=$(node_of)
    disk 3
    type_doc 'A master has lost its volume' 1
    until_ok k wait --for=condition=Ready pod/curvine-master-1
    until_ok healthy
    run -0 node_of
    [[ $output =~ ^[0-9a-f]{16}\ voter$ ]]
    [ "$output" != "$before" ]
    prints 3 jq .voters <(cv raft status --json)
    readers_go_on
    kubectl delete pod read-claim read-bucket two
}

@test "200 claims are bound and mounted without a process for each" {
    ours() { pgrep -f '^cv-(fuse|kube) (serve|supervise|driver)'; }
    memory() { for pid in $(ours); do cat "/proc/$pid/smaps_rollup"; done | awk '$1 == "Pss:" { kib += $2 } END { print kib }'; }
    milliseconds() { date +%s%3N; }
    local before processes kib began bound mounted
    before=$(mounts) processes=$(ours | wc -l) kib=$(memory) began=$(milliseconds)
    for n in $(seq 0 199); do LABEL=many claim_text "many-$n" curvine; done | kubectl create -f - > /dev/null
    until_ok prints 200 sh -c 'kubectl get pvc -l test=many | grep -c Bound'
    bound=$(milliseconds)
    jq -n 'range(4) as $p | [range(50) | "many-\($p * 50 + .)"] as $names |
        {apiVersion: "v1", kind: "Pod", metadata: {name: "many-\($p)", labels: {test: "many"}}, spec: {terminationGracePeriodSeconds: 0,
         containers: [{name: "main", image: "localhost/curvine:1", command: ["sleep", "infinity"],
                       volumeMounts: [$names[] | {name: ., mountPath: "/data/\(.)"}]}],
         volumes: [$names[] | {name: ., persistentVolumeClaim: {claimName: .}}]}}' | kubectl create -f -
    ready many-{0..3}
    mounted=$(milliseconds)
    for n in 0 1 2 3; do inside many-$n 'for d in /data/*; do echo $d > $d/name; done'; done
    prints 200 sh -c 'cat /var/lib/curvine-kubernetes/curvine.curvine/mount/root/volumes/*/name | sort -u | wc -l'
    [ "$(mounts)" -ge 200 ]
    prints "$processes" sh -c "pgrep -fc '^cv-(fuse|kube) (serve|supervise|driver)'"
    echo "# for each claim: bound in $(((bound - began) / 200)) ms, mounted in $(((mounted - bound) / 200)) ms;" \
        "$processes processes with $((kib / 1024)) MiB before, $(($(memory) / 1024)) MiB after" >&3
    [ $(($(memory) - kib)) -lt $((200 * 256)) ]
    kubectl delete pod,pvc -l test=many --wait=false > /dev/null
    until_ok prints 0 sh -c 'kubectl get pv | grep -c many-'
    [ "$(mounts)" -le "$before" ]
}

@test "after the supervisor's end, a restart of the container is enough" {
    RESTART=Always COMMAND='bash, -c, "while cat /data/one; do sleep 1; done"' pod again shared
    ready again
    k delete pod "$(pod_of supervisor)"
    until_ok says '^[1-9]' kubectl get pod again -o jsonpath='{.status.containerStatuses[0].restartCount}'
    until_ok prints 'from one' inside again 'cat /data/one'
    kubectl delete pod again one
}

@test "a cluster that does not respond shows on claim and pod, and refuses an upgrade" {
    k scale statefulset curvine-master --replicas=0
    until_ok prints '' pod_of master
    claim late curvine
    pod late shared
    run -1 type_doc Upgrade 1 's|VERSION|1|; s|--set |--set-string |'
    [[ $output == *"not all masters are well"* ]]
    until_ok has_event late 'MountVolume.*the Curvine cluster does not answer'
    until_ok has_event late '(^| )the Curvine cluster does not answer'
    prints Pending kubectl get pvc late -o jsonpath='{.status.phase}'
    k scale statefulset curvine-master --replicas=3
    ready late
    until_ok prints Bound kubectl get pvc late -o jsonpath='{.status.phase}'
    prints 'from one' inside late 'cat /data/one'
    kubectl delete pod late
}

@test "uninstalling is refused while a claim or an unsaved file exists" {
    run -1 type_doc Uninstall 1
    [[ $output == *"refusing to uninstall: first delete the claim default/"* ]]
    kubectl delete pvc --all
    kubectl delete pv lake
    until_ok prints 0 sh -c 'kubectl get pv | grep -c pvc-'
    run ! says lake cv mount
    cmp $S3/lake/big /var/lib/lab/original
    cv fs put /etc/passwd :/small
    run -1 type_doc Uninstall 1
    [[ $output == *"refusing to uninstall: no bucket has :/small"* ]]
    helm rollback curvine 3 -n curvine --wait
    prints deployed jq -r .info.status <(helm status curvine -n curvine -o json)
}

@test "without hooks the data stays for the next installation" {
    helm uninstall curvine -n curvine --no-hooks --wait
    until_ok prints '' k get pod -o name
    prints 0 mounts
    install_chart
    says '^root:' cv fs cat :/small
    cv fs rm :/small
}

@test "a higher count adds masters, and a lower one is refused" {
    for n in 4 5; do disk $n; done
    type_doc Upgrade 1 's|image.tag=VERSION|masters.count=5|'
    prints 5 jq .voters <(cv raft status --json)
    run -1 type_doc Upgrade 1 's|image.tag=VERSION|masters.count=3|'
    [[ $output == *"first take the last ones out with cv raft remove"* ]]
}

@test "uninstalling leaves nothing" {
    type_doc Uninstall 1
    kubectl delete storageclass results purged closed typo keyless escape
    k delete secret results
    until_ok prints $'configmap/kube-root-ca.crt\nserviceaccount/default' \
        k get all,configmap,secret,pvc,serviceaccount,role,rolebinding,pdb -o name
    run ! says curvine kubectl get csidriver,storageclass,clusterrole,clusterrolebinding,csinode -o json
    prints 0 mounts
    prints '' find /var/lib/curvine-kubernetes /var/lib/kubelet/plugins_registry /dev/shm -mindepth 1
    run ! pgrep '^cv'
    run ! says staging find $S3/results
}
