#!/usr/bin/env bats
# The commands of the manual's pages for look-up, typed as they stand. Hosts are stand-ins on the loopback, and sizes are small.
# run-bats: 40 s, long
load ../lib
load ../s3
load ../manual

# The bucket's directory "data" at :/data and /mnt/data, with one object.
data() { # OPTION of cv mount...
    echo one | s3_put bucket data/one -
    mkdir -p mnt/data
    cv mount "$@" s3://bucket/data :/data
    cv mount :/data mnt/data 3>&-
}

keys_file() {
    (umask 077 && printf '%s\n' "${s3_params[@]}" addressing=path | grep '=' | grep -v ^region >keys)
}

@test "the README's command mounts a bucket, and three masters survive a kill" {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    s3_start bucket
    echo one | s3_put bucket one -
    HOME=$(mktemp -d "$CV_TMP"/cv-guide-XXXXXX)
    export AWS_ENDPOINT_URL=$s3_endpoint AWS_REGION=$s3_region AWS_ACCESS_KEY_ID=$s3_access AWS_SECRET_ACCESS_KEY=$s3_secret
    unset CURVINE_LOCAL
    CLUSTER=$HOME/.curvine
    run -0 typed ../README '/^PATH=/,/cv local down$/!d; /^PATH=/d'
    grep -x one <<<"$output"
    CLUSTER=$HOME/three
    run -0 typed failover
    has "+ kill -9"
}

@test "buckets: the daemons get keys from a process, and an attachment gets new ones" {
    export AWS_CONFIG_FILE=$PWD/.aws/config
    begin
    echo one | s3_put bucket data/one -
    keys_file
    cat >give-keys <<END
#!/bin/sh
echo \$PPID >>"$PWD/asked"
echo '{"Version": 1, "AccessKeyId": "$s3_access", "SecretAccessKey": "$s3_secret"}'
END
    chmod +x give-keys
    run -0 typed buckets "s|/var/lib/curvine|$PWD|; s|/usr/local/bin|$PWD|; s/eu-central-1/$s3_region/"
    [ "$(cv fs cat :/lake/data/one)" = one ]
    [ -s asked ]
}

@test "write-back: results reach the bucket, and sync.db can be queried" {
    begin
    mkdir -p results mnt/run
    echo one >results/one
    data
    run -0 typed write-back "s|sync\.db|$CLUSTER/master/&|"
    [ "$(s3_get bucket run/results/one)" = one ]
}

@test "trash: a removed tree comes back" {
    begin
    mkdir -p mnt/work
    cv mount --mode scratch :/work
    cv mount :/work mnt/work 3>&-
    mkdir mnt/work/results
    echo one >mnt/work/results/one
    run -0 typed trash
    [ "$(cat mnt/work/results/one)" = one ]
}

@test "jobs, fsck, logs, settings and top" {
    begin
    data --param prices=read:0.0004,write:0.005,download:0
    yes :/data/one | head -5000 | xargs cv fs cat >/dev/null
    run -0 typed jobs
    cv verify -r :/data
    run -0 typed fsck
    run -0 typed logs "/^{/d"
    run -0 typed questions
    run -0 typed settings "s/node2/$(uname -n)/; s/500GiB/256MiB/"
    [ "$(cv config list --json | jq -r '.[].key')" = worker.cache_bytes ]
    run -0 typed top 's/^cv (stats|profile|top --batch)/& --interval 0.2s --count 2/; s/--at 2h/--at 0s/'
    [ -s night.cvtop ]
}

@test "bench, locks and ACLs" {
    begin
    data --mode fs
    run -0 typed bench "s|/var/tmp|$PWD|; s/^cv bench [:/]\S*/& --files 8 --size 4MiB/; s/^cv bench ufs/& --size 4MiB/"
    has "big write"
    ln -s /bin/echo nightly-job
    mkdir mnt/data/project
    run -0 typed locks
    run -0 typed posix s/ada/nobody/g
    getfacl mnt/data/project | grep default:user:nobody:rwx
}

@test "own directories are turned off" {
    begin
    mkdir -p mnt/data
    cv mount --mode scratch :/data
    run -0 typed own-directories
    cv mount -o wide | grep quorum
}

@test "mount: restarts, and a supervisor apart from its daemon" {
    begin
    data
    cv umount mnt/data
    run -0 typed mount '/^cv-fuse/d'
    [ "$(cat mnt/lake/data/one)" = one ]
    for role in supervise serve; do
        read -ra words < <("$CV_ROOT/tests/support/manual-part" mount | sed -n "s/ *#.*//; s|/run/mount|$CLUSTER|; s|/mnt/|$PWD/mnt/|; /^    cv-fuse $role/p")
        start "$role" "${words[@]}"
        until_ok 20 test -S "$CLUSTER/socket"
    done
    until_ok 20 grep -x one mnt/data/one
    stop supervise
    run ! mountpoint mnt/data
}

@test "operations: the state of the voters" {
    begin
    run -0 typed voters
}

@test "quotas and keys" {
    begin
    data
    cv fs mkdir -p :/teams/vision
    run -0 typed quotas
    has "10.0 TiB"
    run -0 typed security s/gw1/127.0.0.1/
    cv cluster status --json | jq -e '.access == "tls"'
    CURVINE_KEY_FILE=client.key cv fs cat :/data/one
}

@test "many readers, replicas and tiers" {
    begin --workers 3
    head -c 1M /dev/urandom >weights
    s3_put bucket models/llama/weights.bin weights
    s3_put bucket data/index/one weights
    s3_put old one weights
    cv mount s3://bucket/models :/models
    cv mount s3://bucket/data :/data
    run -0 typed many-readers
    [ "$(s3_fetched | wc -l)" = 1 ]
    run -0 typed replicas "s|^cv local up|& --dir $CLUSTER|"
    cv local down --dir "$CLUSTER"
    sed -i "0,/dirs: \[/ s|dirs: \[.*[^]]|&, \"[MEM:64MiB]$CLUSTER/memory\"|" "$CLUSTER/curvine.yaml"
    cluster_start
    run -0 typed tiers '/^worker:/d; /^ +dirs:/d; s|s3://logs|s3://old|'
    cv mount -o wide | grep ':/logs.*HDD'
}

@test "stores: four clouds, HDFS, a web server, and prices" {
    local web hdfs
    # A line that names another host fails here, and reaches nobody.
    web=$(free_port) hdfs=$(free_port) http_proxy=http://127.0.0.1:$(free_port)
    export http_proxy https_proxy=$http_proxy no_proxy=127.0.0.1
    begin
    data
    keys_file
    (umask 077 && echo delegation_token=token >token)
    for name in lake lake-1250000000; do
        "$CV_ROOT/tests/s3/s3-client" bucket $name
        echo one | s3_put $name one -
    done
    mkdir -p www/{v2,warehouse}
    echo one | tee www/v2/one >www/warehouse/one
    echo one >www/v2/SHA256SUMS
    start web python3 -m http.server --bind 127.0.0.1 --directory www "$web"
    start hdfs "$CV_ROOT/tests/external/lab/webhdfs" "$hdfs" www
    for port in $web $hdfs; do until_ok 20 curl -s "http://127.0.0.1:$port/webhdfs/v1/?op=GETFILESTATUS"; done
    # Azure, service accounts and Kerberos need the servers of tests/clouds.
    run -0 typed stores "s/nn[12]:9870/127.0.0.1:$hdfs/g; s|https://httpfs:14000|http://127.0.0.1:$hdfs|
        / (az|abfss):/d; s/service-account.json/keys/; s/-p credentials=kerberos/--param-file token/
        s|https://example.org|http://127.0.0.1:$web|; s/region=\S*/region=$s3_region/; s/#.*//; s/(gs|r2):\S* \S*/& --param region=$s3_region/
        s|^cv mount \S*://\S* (\S*).*|&; cv fs cat \1/one; cv umount -y \1|"
    [ "$(grep -cx one <<<"$output")" = 7 ]
}

@test "run: the shortest line lists a bucket" {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    s3_start bucket
    echo one | s3_put bucket one -
    HOME=$PWD TMPDIR=$(mktemp -d "$CV_TMP"/cv-guide-XXXXXX)
    export TMPDIR AWS_ENDPOINT_URL=$s3_endpoint AWS_REGION=$s3_region AWS_ACCESS_KEY_ID=$s3_access AWS_SECRET_ACCESS_KEY=$s3_secret
    run -0 typed run "s|/tmp/|$PWD/|g; s/cv run/& --capacity 256MiB/"
    grep -x one <<<"$output"
    rmdir "$TMPDIR"
}
