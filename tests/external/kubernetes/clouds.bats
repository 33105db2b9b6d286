#!/usr/bin/env bats
# The recipes for workload identities in docs/operating/kubernetes.md, against mocks in the lab's own network.
# The lab has no webhook of a cloud, so the tests give the pods the variables that it would add.

bats_require_minimum_version 1.5.0
load cluster

FILES=/var/lib/lab CLOUD=https://10.77.0.1:7443

# webhook NAME=VALUE...: prints the option of helm that sets these variables.
webhook() { echo "--set-json 'stores.env=$(jq -nc '$ARGS.positional | map(split("=") | {name: .[0], value: .[1]})' --args "$@")'"; }
recipe() { type_doc 'A workload identity' "$1" "s|--wait|& $(webhook "${@:2}")|"; }

reads() { # VOLUME ATTRIBUTES
    static "$1" "volumeAttributes: {$2}"
    pod "$1" "$1"
    ready "$1"
    prints x inside "$1" 'cat /data/k'
}

@test "the chart installs beside the clouds' services" {
    local n
    serve_buckets lake backups
    mkdir -p $FILES
    printf x > $S3/lake/k
    echo identity > $FILES/token
    printf 'lab\nlab-secret\n' > $FILES/keys
    openssl req -x509 -newkey rsa:2048 -nodes -keyout $FILES/key.pem -out $FILES/ca.pem -subj /CN=cloud -addext subjectAltName=IP:10.77.0.1
    cat $FILES/ca.pem >> $FILES/key.pem
    ip addr add 169.254.169.254/32 dev cni0
    ip addr add 169.254.170.23/32 dev cni0
    sed -i 's|"routes": \[|&{"dst": "169.254.0.0/16"}, |' "$(dirname "$KUBECONFIG")/cni/10.conflist"
    "$TOP/tests/s3/small-clouds" serve 10.77.0.1 $FILES/key.pem &> /var/log/clouds 3>&- &
    "$TOP/tests/s3/key-giver" --address 0.0.0.0 --listen 7080 --keys $FILES/keys &> /var/log/keys 3>&- &
    for n in 0 1; do disk $n; done
    kubectl label node node1 topology.kubernetes.io/zone=a
    type_doc Install 2 "s|REGISTRY/curvine|localhost/curvine -f tests/external/kubernetes/values.yaml --set masters.count=1,zone=a \
        --set-json 'stores.volumes=[{\"name\":\"lab\",\"hostPath\":{\"path\":\"$FILES\"}}]' \
        --set-json 'stores.volumeMounts=[{\"name\":\"lab\",\"mountPath\":\"/lab\"}]'|"
    run ! says 'span the zones' cv doctor network
}

@test "GKE" {
    recipe 2
    reads gke "bucket: 'gs://lake', bucket.endpoint: '$CLOUD/store', bucket.ca_file: /lab/ca.pem"
}

@test "AKS" {
    recipe 3 AZURE_CLIENT_ID=c AZURE_TENANT_ID=t AZURE_FEDERATED_TOKEN_FILE=/lab/token AZURE_AUTHORITY_HOST=$CLOUD/id
    prints true k get pod curvine-master-0 -o 'jsonpath={.metadata.labels.azure\.workload\.identity/use}'
    reads aks "bucket: 'az://lake@acme', bucket.endpoint: '$CLOUD/store', bucket.ca_file: /lab/ca.pem"
}

@test "EKS with a role for the service accounts; a tenant who empties a Secret does not get that role" {
    recipe 1 AWS_ROLE_ARN=r AWS_WEB_IDENTITY_TOKEN_FILE=/lab/token AWS_ENDPOINT_URL_STS=http://10.77.0.1:7080
    prints ROLE_ARN k get serviceaccount curvine-worker -o 'jsonpath={.metadata.annotations.eks\.amazonaws\.com/role-arn}'
    reads eks "bucket: 's3://lake', bucket.endpoint: '$ENDPOINT'"
    kubectl create secret generic emptied
    static tenant "volumeAttributes: {bucket: 's3://lake', bucket.endpoint: '$ENDPOINT'}, nodePublishSecretRef: {name: emptied, namespace: default}"
    pod tenant tenant
    until_ok has_event tenant 'not signed'
    kubectl delete pod tenant
}

@test "EKS with Pod Identity, and a restore without a Secret" {
    recipe 1 AWS_CONTAINER_CREDENTIALS_FULL_URI=http://169.254.170.23:7080/container AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=/lab/token \
        AWS_ENDPOINT_URL_S3=$ENDPOINT
    reads agent "bucket: 's3://lake'"
    cv backup --every 1h s3://backups/curvine
    k delete pvc data-curvine-master-0 --wait=false
    k delete pod curvine-master-0
    until_ok says 'Lost masters' k logs curvine-master-0 -c prepare
    type_doc 'Lost masters' 3 '/create secret/d; s|BUCKET|backups|; s|--set masters.recover.secret=backups||'
    until_ok prints x cv fs cat :/buckets/agent/k
}
