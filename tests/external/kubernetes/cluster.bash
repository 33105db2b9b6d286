# What cluster.bats needs inside the lab.
TOP=$(cd "$BATS_TEST_DIRNAME/../../.." && pwd)
S3=/var/lib/s3/data ENDPOINT=http://$NODE_HOST:7070
export HELM_CACHE_HOME=/run/helm HELM_CONFIG_HOME=/run/helm HELM_DATA_HOME=/run/helm

k() { kubectl -n curvine "$@"; }
cv() { k exec deploy/curvine-controller -- cv "$@"; }
inside() { kubectl exec "$1" -- bash -euc "$2"; }
pod_of() { k get pod -l "app.kubernetes.io/component=$1" -o jsonpath='{.items[*].metadata.name}'; }

# The cluster IP of a service, as a URL has it.
host_of() { k get service "$1" -o jsonpath='{.spec.clusterIP}' | sed 's/.*:.*/[&]/'; }

# until_ok COMMAND...: for up to two minutes, times CV_PATIENCE.
until_ok() {
    local end=$((SECONDS + 120 * ${CV_PATIENCE:-1}))
    until "$@" > "$BATS_TEST_TMPDIR/last" 2>&1; do
        [ $SECONDS -lt $end ] || { echo "gave up on: $*"; cat "$BATS_TEST_TMPDIR/last"; return 1; }
        sleep 1
    done
}
prints() { [ "$("${@:2}")" = "$1" ]; }
says() { "${@:2}" 2>&1 | grep -E -- "$1"; }
has_event() { says "$2" kubectl get events --field-selector "involvedObject.name=$1" -o jsonpath='{.items[*].message}'; }

# type_doc TITLE N [SED]: run the Nth block of commands under that heading of the manual.
type_doc() {
    local lines
    lines=$(awk -v title="## $1" -v which="$2" '
        /^## / { on = $0 == title; n = 0 }
        !/^    / { if ($0 != "") inside = 0; next }
        on { n += !inside; inside = 1; if (n == which) print substr($0, 5) }' "$TOP/docs/operating/kubernetes.md" |
        sed "s|ACCESS_KEY|lab|; s|SECRET_KEY|lab-secret|; s|ENDPOINT|$ENDPOINT|; ${3:-}")
    [ -n "$lines" ] || { echo "no block $2 under '$1'"; return 1; }
    echo "$lines"
    (cd "$TOP" && bash -euc "$lines")
}

serve_buckets() { # NAME...
    mkdir -p "${@/#/$S3/}"
    S3_ACCESS=lab S3_SECRET=lab-secret S3_XATTRS=1 "$TOP/tests/s3/serve" "${ENDPOINT#*//}" "${S3%data}" &> /var/log/s3 3>&- &
    until_ok curl -s --noproxy '*' $ENDPOINT
}

install_chart() { type_doc Install 2 's|REGISTRY/curvine|localhost/curvine -f tests/external/kubernetes/values.yaml|'; }

# disk NAME: a volume of the default class, for a master.
disk() {
    mkdir -p "/var/lib/disks/$1"
    kubectl apply -f - <<END
{apiVersion: storage.k8s.io/v1, kind: StorageClass, provisioner: kubernetes.io/no-provisioner,
 metadata: {name: local, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}}
---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: disk-$1},
 spec: {storageClassName: local, capacity: {storage: 20Gi}, accessModes: [ReadWriteOnce], local: {path: /var/lib/disks/$1},
        nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]}]}}}}
END
}

claim_text() {
    echo "--- "
    echo "{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: $1, labels: {test: ${LABEL:-one}}},
           spec: {storageClassName: $2, accessModes: [ReadWriteMany], resources: {requests: {storage: 64Mi}}}}"
}
claim() { claim_text "$@" | kubectl apply -f -; }

# class NAME PARAMETERS
class() {
    kubectl apply -f - <<< "---
{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: $1}, provisioner: curvine, parameters: {$2}}"
}

# static NAME CSI-FIELDS: a volume and its claim.
static() {
    kubectl apply -f - <<END
---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: $1, labels: {test: one}},
 spec: {capacity: {storage: 1Gi}, accessModes: [ReadWriteMany], csi: {driver: curvine, volumeHandle: $1, $2}}}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: $1},
 spec: {storageClassName: "", volumeName: $1, accessModes: [ReadWriteMany], resources: {requests: {storage: 1Gi}}}}
END
}

# pod NAME CLAIM, with the volume at /data. SECURITY, MOUNT: more fields; COMMAND: instead of sleeping.
pod() {
    kubectl apply -f - <<END
---
{apiVersion: v1, kind: Pod, metadata: {name: $1},
 spec: {terminationGracePeriodSeconds: 0, restartPolicy: ${RESTART:-Never}, securityContext: {${SECURITY:-}},
        containers: [{name: main, image: "localhost/curvine:1", command: [${COMMAND:-sleep, infinity}],
                      volumeMounts: [{name: data, mountPath: /data, ${MOUNT:-}}, {name: lab, mountPath: /lab}]}],
        volumes: [{name: data, persistentVolumeClaim: {claimName: $2}}, {name: lab, hostPath: {path: /var/lib/lab}}]}}
END
}
ready() { kubectl wait --for=condition=Ready --timeout=3m "${@/#/pod/}"; }
all_ready() { [ "$(k get pod -o json | jq '[.items[] | .status.conditions[] | select(.type == "Ready") | .status] | unique' -c)" = '["True"]' ]; }
healthy() { all_ready && cv raft wait-caught-up --timeout 5s && cv cluster status; }

# The node's mounts of Curvine: the lab's first process has them.
mounts() { grep -c ' - fuse.curvine ' /proc/1/mountinfo || true; }

# The pid of a container's first process. The lab has its own pids.
pid_of() {
    local id
    id=$(kubectl -n "$1" get pod "$2" -o json | jq -r --arg c "$3" '.status.containerStatuses[] | select(.name == $c) | .containerID')
    cat "/run/containerd/io.containerd.runtime.v2.task/k8s.io/${id#*://}/init.pid"
}

rounds() { kubectl logs "$1" --tail=5 | sed -n 's/^round //p' | tail -1; }
is_past() { [ "$(rounds "$1")" -gt "$2" ]; }
# Both readers finish a round that began after now. One that has failed is not restarted.
readers_go_on() {
    local reader
    for reader in read-claim read-bucket; do
        prints Running kubectl get pod $reader -o jsonpath='{.status.phase}' || { kubectl logs $reader --tail=5; return 1; }
        until_ok is_past $reader $(($(rounds $reader) + 1))
    done
}
