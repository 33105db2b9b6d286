#!/usr/bin/env bats
# Clients of others against cv-gateway, and Samba over a mount. `make gateway` runs this.
# run-bats: 120 s
load ../../system/lib
load ../../system/s3
load ../../system/manual
load ../../system/gateway

setup_file() {
    CLIENTS=$("$BATS_TEST_DIRNAME/install-clients")
    export CLIENTS
}

# A bucket, and a tree with an empty file, a large one and odd names.
prepare() {
    up
    c fs mkdir :/data
    mkdir -p tree/d m
    seq 3000000 >tree/large
    echo odd >"tree/d/a b+ü&<%41>"
    touch tree/empty
    HADOOP_TOKEN=$(c auth token local-s3 --gateway "${AWS_ENDPOINT_URL#*//}")
    export HADOOP_TOKEN PATH=$CLIENTS/python/bin:$CLIENTS/conda:$PATH HOME=$PWD PYTHONDONTWRITEBYTECODE='' PYTHONPYCACHEPREFIX=$CLIENTS/pycache
    web=webhdfs://${AWS_ENDPOINT_URL#*//}
}

has_tree() { # :/PATH
    c fs get -r "$1" got
    diff -r tree got
    rm -r got
}

library() {
    prepare
    python "$BATS_TEST_DIRNAME/clients.py" "$1"
}

hadoop() {
    java -XX:TieredStopAtLevel=1 -Dmapreduce.jobtracker.staging.root.dir="$PWD" -cp ".:$CLIENTS/contract/*:$(echo "$CLIENTS"/jars/hadoop-distcp*)" "$@" 3>&-
}

@test "the guide's commands for aws and curl" {
    export PATH=$CLIENTS/python/bin:$PATH HOME=$PWD CURVINE_LOCAL=$CLUSTER CURVINE_CONFIG=$CLUSTER/curvine.yaml
    mkdir results
    echo a,b >results/scores.csv
    typed gateway 's/local up/& --capacity 1GiB/'
    up
    typed gateway-keys "s|http://GATEWAY|$AWS_ENDPOINT_URL|; s|/FILE|/results/scores.csv|; /^curl/a ! AWS_ACCESS_KEY_ID=AKIAEXAMPLE aws s3 ls"
    grep -x a,b typed.log
}

@test "aws s3 sync" {
    prepare
    aws s3 sync tree s3://data/tree
    has_tree :/data/tree
    [ -z "$(aws s3 sync tree s3://data/tree)" ]
    aws s3 sync s3://data/tree back
    diff -r tree back
    aws s3 rb --force s3://data
    [ -z "$(aws s3 ls)" ]
}

@test "boto3" { library boto3; }
@test "DuckDB on Parquet" { library duckdb; }
@test "fsspec through WebHDFS" { library fsspec; }

@test "rclone copies, checks and mounts" {
    prepare
    export RCLONE_CONFIG=/dev/null RCLONE_S3_PROVIDER=Other RCLONE_S3_ENDPOINT=$AWS_ENDPOINT_URL \
        RCLONE_S3_ACCESS_KEY_ID=$AWS_ACCESS_KEY_ID RCLONE_S3_SECRET_ACCESS_KEY=$AWS_SECRET_ACCESS_KEY
    rclone sync --s3-upload-cutoff 8M tree :s3:data/tree
    rclone check tree :s3:data/tree
    start rclone rclone mount --vfs-cache-mode writes --vfs-write-back 0s :s3:data m
    until_ok 20 test -d m/tree
    diff -r tree m/tree
    cp tree/large m/new
    until_ok 20 eval 'c fs cat :/data/new | cmp - tree/large'
    mv m/new m/moved
    c fs stat :/data/moved
}

@test "s3cmd" {
    prepare
    s3cmd=(s3cmd -c /dev/null --no-ssl --host "${AWS_ENDPOINT_URL#*//}" --host-bucket "${AWS_ENDPOINT_URL#*//}"
        --access_key "$AWS_ACCESS_KEY_ID" --secret_key "$AWS_SECRET_ACCESS_KEY")
    "${s3cmd[@]}" sync tree s3://data/
    has_tree :/data/tree
    "${s3cmd[@]}" info s3://data/tree/large
    "${s3cmd[@]}" get s3://data/tree/large
    cmp large tree/large
    "${s3cmd[@]}" del -r --force s3://data
    [ -z "$(c fs ls -1 :/data)" ]
}

@test "s3fs" {
    prepare
    echo "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" >passwd
    chmod 600 passwd
    start s3fs s3fs data m -f -o "url=$AWS_ENDPOINT_URL,use_path_request_style,passwd_file=$PWD/passwd"
    until_ok 20 mountpoint m
    cp -a tree m/first
    mv m/first m/tree
    diff -r tree m/tree
    has_tree :/data/tree
    rm -r m/tree
    [ -z "$(c fs ls -1 :/data)" ]
}

@test "a second cluster attaches the gateway as its bucket" {
    prepare
    CLUSTER=$CLUSTER/2 cluster_start --capacity 256MiB
    cv --dir "$CLUSTER/2" mount --mode fs s3://data :/s --param "endpoint=$AWS_ENDPOINT_URL" --param part_size=5MiB
    cv --dir "$CLUSTER/2" fs put -r tree :/s/tree
    cv --dir "$CLUSTER/2" sync flush
    has_tree :/data/tree
    cv --dir "$CLUSTER/2" umount --wait :/s
    cv --dir "$CLUSTER/2" mount s3://data :/again --param "endpoint=$AWS_ENDPOINT_URL"
    cv --dir "$CLUSTER/2" fs get -r :/again/tree back
    diff -r tree back
}

@test "Samba shares a mount" {
    needs_root "smbd acts as its users"
    prepare
    c mount :/data m
    port=$(free_port)
    printf '%s\n' '[global]' "smb ports = $port" 'interfaces = 127.0.0.1' 'bind interfaces only = yes' 'disable netbios = yes' \
        'load printers = no' {'private dir','lock directory','state directory','cache directory','pid directory','ncalrpc dir'}" = $CLUSTER/smb" \
        "log file = $PWD/smbd.log" "include = $CV_ROOT/packaging/smb.conf" "path = $PWD/m" >smb.conf
    mkdir "$CLUSTER/smb"
    printf 'pw\npw\n' | smbpasswd -c smb.conf -s -a root
    start smbd smbd -s smb.conf -F
    smb=(smbclient -s smb.conf -p "$port" -U root%pw //127.0.0.1/curvine -c)
    until_ok 20 "${smb[@]}" 'mkdir d'
    "${smb[@]}" 'put tree/large d/first; rename d/first d/large; get d/large back'
    cmp back tree/large
    c fs cat :/data/d/large | cmp - tree/large
    c fs put tree/empty :/data/d/other
    "${smb[@]}" 'ls d/other; rm d/large'
    [ "$(c fs ls -1 :/data/d)" = other ]
    stop smbd
}

@test "Hadoop: its contract tests through WebHDFS" {
    prepare
    javac -proc:none -d . -cp "$CLIENTS/contract/*" "$BATS_TEST_DIRNAME/Contract.java"
    java -XX:TieredStopAtLevel=1 -cp ".:$CLIENTS/contract/*" Contract "$web" >contract.log 2>errors 3>&-
    grep -E '^FAIL|tests (successful|aborted|failed)' contract.log | cut -c 1-300 | sed 's/^/# /' >&3
    grep -qE ' [1-9][0-9]+ tests successful' contract.log
    diff <(sed -n 's/^FAIL \([a-zA-Z]*\).*/\1/p' contract.log | sort) <(grep -v '^#' "$BATS_TEST_DIRNAME/contract-failures.txt")
}

@test "Hadoop: hadoop fs and distcp" {
    prepare
    echo "<configuration/>" >core-site.xml
    rm tree/d/*
    echo x >"tree/d/a b"
    hadoop org.apache.hadoop.fs.FsShell -put tree "$web/data/tree"
    hadoop org.apache.hadoop.fs.FsShell -ls -R "$web/data" | grep '/data/tree/d/a b'
    hadoop org.apache.hadoop.tools.DistCp "$web/data/tree" "$web/data/copy"
    has_tree :/data/copy
    hadoop org.apache.hadoop.fs.FsShell -rm -r "$web/data/tree"
    [ "$(c fs ls -1 :/data)" = copy ]
}

@test "a Spark commit with --rw takes no more requests than directly" {
    s3_xattrs=1 s3_start data plain
    prepare
    c fs rm -r :/data
    s3_proxy --count 0 --headers
    attach --rw --param max_staleness=1h # or a slow machine would add listings
    PROXY=$s3_proxy_endpoint CURVINE_LOCAL=$CLUSTER SPARK_LOCAL_IP=127.0.0.1 spark-submit --master 'local[2]' --conf spark.ui.enabled=false \
        --driver-class-path "$CLIENTS/jars/*:$CV_ROOT/sdk/java/target/*" --driver-java-options "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC" \
        "$BATS_TEST_DIRNAME/spark_cost.py" >counts.log 2>spark.log 3>&-
    sed -n 's/^requests:/#/p' counts.log >&3
}

@test "Spark with s3a" {
    prepare
    SPARK_LOCAL_IP=127.0.0.1 spark-submit --master 'local[2]' --driver-class-path "$CLIENTS/jars/*" --conf spark.ui.enabled=false \
        --driver-java-options -XX:TieredStopAtLevel=1 "$BATS_TEST_DIRNAME/clients.py" spark >spark.log 2>&1 3>&-
    c fs stat :/data/t/_SUCCESS
}
