#!/usr/bin/env bats
# TPC-H on Spark, from tables whose catalog says s3a://, before a bucket that is 30 ms away. It prints the time of each pass.
# SCALE: of the tables (1). QUERIES: only these, among them 9. FIRST=: without the passes that warm the JVMs up.
# run-bats: 1200 s

load ../../system/lib
load ../../system/s3
load spark

teardown() {
    [ -n "$BATS_TEST_COMPLETED" ] || grep -v '^\sat ' spark.log | tail -n 30
    cv local down --force 3>&- || true
    end_started
}

make_tables() {
    local file
    "$SPARK/bin/pip" install -q --disable-pip-version-check tpchgen-cli==4.0.0
    "$SPARK/bin/tpchgen-cli" parquet -s "${SCALE:-1}" --output-dir tables
    for file in tables/*.parquet; do s3_put data "tpch/$(basename "$file" .parquet)/0.parquet" "$file"; done
}

# Sets class_path: S3A in the version of Spark's Hadoop; and queries.
fetch_jars() {
    local hadoop=("$SPARK"/lib/*/site-packages/pyspark/jars/hadoop-client-api-*.jar)
    class_path=$(class_path_of "org.apache.hadoop:hadoop-aws:$(basename "${hadoop[0]##*-}" .jar)")
    maven dependency:copy -Dartifact="org.apache.spark:spark-sql_2.13:${SPARK##*-}:jar:tests" -DoutputDirectory=.
    queries=$(echo spark-sql*tests.jar)
}

spark() { # PASSES SETTING...
    local settings=("${@:2}" spark.hadoop.fs.s3a.{endpoint="$far",endpoint.region="$s3_region",path.style.access=true,committer.name=file}
        spark.hadoop.fs.s3a.{access.key="$s3_access",secret.key="$s3_secret"}
        spark.hadoop.fs.s3a.aws.credentials.provider=org.apache.hadoop.fs.s3a.SimpleAWSCredentialsProvider)
    # shellcheck disable=SC2086
    AWS_EC2_METADATA_DISABLED=true SPARK_LOCAL_IP=127.0.0.1 spark-submit --master 'local[2]' --driver-memory 3g \
        --driver-class-path "$JAR:$class_path" "${settings[@]/#/--conf=}" "$BATS_TEST_DIRNAME/tpch_job.py" "$queries" $1 &>>spark.log 3>&-
}

counted() { # PASS COUNTER
    sed -n "s/^pass $1:.* $2=\([0-9]*\).*/\1/p" spark.log | grep . || unreadable "$2"
}

@test "TPC-H gives the same results directly, through the cache, and while the cluster dies" {
    local cached=spark.hadoop.fs.s3a.impl=io.curvine.CachedS3AFileSystem port
    export CURVINE_LOCAL=$PWD/c CURVINE_CONFIG=$PWD/c/curvine.yaml PATH=$SPARK/bin:$BATS_TEST_DIRNAME:$PATH
    s3_start data
    make_tables
    fetch_jars
    export XDG_CACHE_HOME=$PWD
    port=$(free_port) far=http://127.0.0.1:$port
    start far "$CV_TOOLS/cv-far" --listen "$port" --to "$s3_port" --ms 30
    until_ok 20 grep -q ready far.log
    cv local up --capacity 8GiB 3>&-
    cv mount s3://data/tpch :/tpch "${s3_params[@]/#endpoint=*/endpoint=$far}"
    cv mount --mode fs s3://data/out :/out "${s3_params[@]}" --param "aliases=$far"
    cv mount --mode scratch :/spill
    mkdir spill
    cv mount :/spill spill 3>&-

    # The first pass of each JVM pays for compiling.
    spark "${FIRST-first} direct"
    spark "writes ${FIRST-first} cold warm" $cached spark.local.dir="$PWD/spill" spark.hadoop.fs.cv.fallback_after_ms=30000
    cv sync flush :/out
    s3_get data out/written/_SUCCESS
    cv umount spill
    spark stopped $cached
    grep '^pass ' spark.log | tee "$CV_ROOT/build/java/tpch.txt" >&3
    [ -s direct.rows ]
    for pass in cold warm stopped; do diff direct.rows $pass.rows; done
    # Both passes together fetch no more than the tables. But read-ahead counts as missed, and timing decides how far it gets into columns that no query reads.
    (($(counted cold missed_bytes) + $(counted warm missed_bytes) <= $(cat tables/*.parquet | wc -c)))
    (($(counted warm missed_bytes) * 100 < $(counted warm read_bytes)))
    grep -E '^pass warm.* fallbacks=0 mismatches=0' spark.log
    grep -E '^pass stopped.* read_bytes=[1-9].* fallbacks=[1-9]' spark.log
}
