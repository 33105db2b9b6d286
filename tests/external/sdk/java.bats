#!/usr/bin/env bats
# The jar as users meet it: outside the checkout, and in Spark. `make java` builds it and runs this. It needs micromamba.
# run-bats: 150 s

load ../../system/lib
load ../../system/s3
load bucket
load spark

counts_lines() { # JAVA CLASS-PATH
    javac --release 8 -Xlint:all,-options -Werror -cp "$2" -d . "$CV_ROOT/sdk/java/examples/Lines.java"
    mkdir unpacked
    cv fs mkdir -p :/results
    run -0 --separate-stderr "$1" -Dcurvine.native.dir=unpacked -cp ".:$2" Lines cv:///data cv:///results/lines
    [ "$output" = $'a.csv 1000\nb.csv 200000' ]
    [ "$(cv fs cat :/results/lines)" = "$output" ]
    rmdir unpacked
}

@test "the jar reads a bucket, also on Java 8 and the Hadoop of Spark 3.5" {
    cp "$JAR" curvine.jar
    hadoop=$(class_path_of org.apache.hadoop:hadoop-client-runtime:"$OLD_HADOOP")
    counts_lines old_java "curvine.jar:$hadoop"
    run -1 old_java -Dcurvine.native.dir=missing -cp ".:curvine.jar:$hadoop" Lines cv:///data cv:///results/lines
    has "name another directory with -Dcurvine.native.dir"
}

@test "the jar needs Java 8 and the C library, and shows no names but its own" {
    run -0 javap -v -cp "$JAR" io.curvine.CurvineFileSystem
    has "major version: 52"
    jar xf "$JAR" META-INF/native
    cd META-INF/native/*
    readelf -d lib*.so* | sed -n 's/.*NEEDED.*\[\(.*\)\]/\1/p' >needed
    grep -x libc.so.6 needed
    [ -z "$(grep -vxFf index needed | grep -vE '^(libc\.|libm\.|ld-linux)')" ]
    [ -z "$(nm -D --defined-only libcurvine-jni.so | grep -v ' Java_io_curvine_Native_')" ]
    [ -s licenses/libisal ]
}

@test "the README's command installs it from a git URL, and a Maven project reads a bucket" {
    git clone -q "file://$CV_ROOT" clone
    rm -rf "$CV_ROOT/build/java/repository/io/curvine"
    (cd clone && maven -f sdk/java install -DskipTests)
    rm -rf clone
    counts_lines java "$(class_path_of "io.curvine:curvine-hadoop:$VERSION" org.apache.hadoop:hadoop-client-runtime:"$HADOOP")"
}

s3a_of() { # HADOOP-VERSION
    echo ".:$JAR:$(class_path_of org.apache.hadoop:hadoop-{aws,client-runtime}:"$1" org.apache.commons:commons-lang3:3.22.0)"
}

@test "S3A shows mode fs from above, also on the Hadoop of Spark 3.5, and deletes in bulk there" {
    local settings=(-Dfs.cv.fallback_after_ms=60000 -Dfs.s3a.{impl=io.curvine.CachedS3AFileSystem,path.style.access=true}
        -Dfs.s3a.{endpoint="$s3_endpoint",endpoint.region="$s3_region",access.key="$s3_access",secret.key="$s3_secret"}
        -Dfs.s3a.aws.credentials.provider=org.apache.hadoop.fs.s3a.SimpleAWSCredentialsProvider)
    old=$(s3a_of "$OLD_HADOOP") new=$(s3a_of "$HADOOP")
    export AWS_EC2_METADATA_DISABLED=true XDG_CACHE_HOME=$PWD
    cv mount --mode fs s3://data/new/out :/out "${s3_params[@]}"
    cv sync pause :/out
    cv fs put pom.xml :/out/unsaved
    javac --release 8 -Xlint:-options -proc:none -cp "$new" -d . "$BATS_TEST_DIRNAME/ModeFs.java"
    shows_it() { # JAVA CLASS-PATH URL...
        run -0 "$1" "${settings[@]}" -cp "$2" ModeFs "${@:3}"
        has "found s3a://data/new/out/unsaved"
        has "listed s3a://data/new/out"
        has "below /new is attached in mode fs"
    }
    shows_it old_java "$old"
    shows_it java "$new" s3a://data/{a.csv,new/out/unsaved}
    has "failed []"
    run -0 cv fs ls :/out
    lacks unsaved
    run ! s3_get data a.csv
}

@test "Spark finds the file system by itself if the jar is on its class path" {
    echo 'from pyspark.sql import SparkSession
print("lines:", SparkSession.builder.getOrCreate().read.text("cv:///data").count())' >count.py
    SPARK_LOCAL_IP=127.0.0.1 PATH=$SPARK/bin:$PATH run -0 spark-submit --master 'local[2]' --driver-class-path "$JAR" \
        --conf spark.ui.enabled=false count.py
    has "lines: 201000"
}

@test "Spark writes and reads Parquet, shuffles and spills on a scratch mount, and outlives the leader" {
    mkdir "$CLUSTER/spill"
    cv mount --mode scratch --tier MEM,SSD --ttl 1d :/spill
    cv mount :/spill "$CLUSTER/spill" 3>&-
    cv mount --mode fs "s3://data/out" :/out "${s3_params[@]}"
    SPARK_LOCAL_IP=127.0.0.1 PATH=$SPARK/bin:$PATH run -0 spark-submit --master 'local[2]' --jars "$JAR" \
        --conf spark.hadoop.fs.cv.impl=io.curvine.CurvineFileSystem --conf spark.local.dir="$CLUSTER/spill" "$BATS_TEST_DIRNAME/spark_job.py"
    has "the job is right"
    cv sync flush :/out
    s3_get data out/table/_SUCCESS
}
