# Starts one server with the bucket "data", and sets what tests/system/s3.bash sets. The tests run in a network of their own that
# has only a loopback, so the servers' fixed ports are free, and none of them reaches anything else.
# shellcheck disable=SC2034,SC2154

use_keys() { # ACCESS SECRET
    s3_access=$1 s3_secret=$2 s3_region=us-east-1 s3_endpoint=http://127.0.0.1:$s3_port
    export S3_ENDPOINT=$s3_endpoint S3_ACCESS=$1 S3_SECRET=$2 S3_REGION=$s3_region
    s3_params=(--param endpoint="$s3_endpoint" --param region="$s3_region" --param access_key="$1" --param secret_key="$2")
}

takes_objects() {
    s3_curl data -X PUT -H "Content-Length: 0" || true
    echo ready | s3_put data ready - && s3_delete data ready
}

start_minio() {
    s3_port=9000
    use_keys tester secret-of-tester
    MINIO_ROOT_USER=$s3_access MINIO_ROOT_PASSWORD=$s3_secret MINIO_UPDATE=off MINIO_BROWSER=off \
        start s3 minio server --certs-dir "$PWD/certs" --address "127.0.0.1:$s3_port" "$PWD/store"
    until_ok 120 takes_objects
}

# The five rights that the manuals of other mounts ask for.
USUAL_POLICY='{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Resource": ["arn:aws:s3:::data", "arn:aws:s3:::data/*"],
    "Action": ["s3:ListBucket", "s3:GetObject", "s3:PutObject", "s3:DeleteObject", "s3:AbortMultipartUpload"]}]}'

# From now on our programs have only these rights.
keep_rights() { # POLICY
    local answer policy=$1
    answer=$(curl -fsS --noproxy '*' --aws-sigv4 "aws:amz:$s3_region:sts" --user "$s3_access:$s3_secret" \
        -d 'Action=AssumeRole&Version=2011-06-15' --data-urlencode "Policy=$policy" "$s3_endpoint/")
    field() { sed -n "s|.*<$1>\(.*\)</$1>.*|\1|p" <<<"$answer"; }
    s3_params=("${s3_params[@]:0:4}" --param "access_key=$(field AccessKeyId)" --param "secret_key=$(field SecretAccessKey)"
        --param "session_token=$(field SessionToken)")
}

start_seaweedfs() {
    s3_port=8333
    use_keys tester secret-of-tester
    jq -n --arg a "$s3_access" --arg s "$s3_secret" \
        '{identities: [{name: $a, credentials: [{accessKey: $a, secretKey: $s}], actions: ["Admin"]}]}' >identities.json
    mkdir store
    start s3 weed server -dir store -ip 127.0.0.1 -ip.bind 127.0.0.1 -s3 -s3.config identities.json \
        -volume.max 60 -master.volumeSizeLimitMB 256 -volume.preStopSeconds 0
    until_ok 120 takes_objects
}

start_garage() {
    s3_port=3900
    use_keys "GK$(printf %024d 1)" "$(printf %064d 2)"
    export GARAGE_CONFIG_FILE=$PWD/garage.toml
    cat >garage.toml <<END
metadata_dir = "$PWD/garage-meta"
data_dir = "$PWD/store"
db_engine = "sqlite"
replication_factor = 1
compression_level = "none"
rpc_bind_addr = "127.0.0.1:3901"
rpc_public_addr = "127.0.0.1:3901"
rpc_secret = "$(printf %064d 3)"
[s3_api]
s3_region = "$s3_region"
api_bind_addr = "127.0.0.1:$s3_port"
END
    start s3 garage server
    until_ok 60 garage status
    garage layout assign -z here -c 10G "$(garage node id -q | cut -d@ -f1)"
    garage layout apply --version 1
    garage key import --yes "$s3_access" "$s3_secret"
    garage key allow --create-bucket "$s3_access"
    until_ok 120 takes_objects
}

# One monitor, one OSD in memory, and the gateway.
start_ceph() {
    command -v radosgw >/dev/null || skip "apt install radosgw ceph-mon ceph-osd"
    local id
    s3_port=7480
    use_keys tester secret-of-tester
    export CEPH_CONF=$PWD/ceph.conf
    cat >ceph.conf <<END
[global]
fsid = $(cat /proc/sys/kernel/random/uuid)
mon host = v2:127.0.0.1:3300
public addr = 127.0.0.1
auth cluster required = none
auth service required = none
auth client required = none
ms mon client mode = crc
run dir = $PWD
admin socket =
log file = /dev/null
mon cluster log file = /dev/null
crash dir = $PWD
mon data = $PWD/mon
mon data avail crit = 0
osd data = $PWD/osd
osd objectstore = memstore
memstore device bytes = 4294967296
osd pool default size = 1
osd pool default pg num = 4
osd pool default pgp num = 4
osd crush chooseleaf type = 0
rgw data = $PWD
rgw frontends = beast endpoint=127.0.0.1:$s3_port
rgw thread pool size = 32
END
    mkdir mon osd
    ceph-mon --mkfs -i a
    start mon ceph-mon -d -i a
    id=$(ceph --connect-timeout 120 osd create)
    ceph-osd --mkfs -i "$id"
    start osd ceph-osd -d -i "$id"
    timeout 180 radosgw-admin user create --uid tester --display-name tester --access-key "$s3_access" --secret-key "$s3_secret"
    start s3 radosgw -d
    until_ok 180 takes_objects
}
