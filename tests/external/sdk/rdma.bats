#!/usr/bin/env bats
# RDMA inside the programs of others, with libfabric's provider tcp. `make java` runs this.
# run-bats: 20 s
load ../../system/lib
load ../../system/own-cluster
load ../../system/rdma
load spark

setup_file() { :; } # it needs Maven, but not Spark

went_both_ways() { (($(count rdma_bytes_in) >= 16 << 20 && $(count rdma_bytes_out) >= 16 << 20)); }

@test "a JVM reads and writes by RDMA, and keeps its signal handlers" {
    with_rdma tcp
    hadoop=$(class_path_of org.apache.hadoop:hadoop-client-runtime:"$HADOOP")
    CURVINE_CONFIG=$CLUSTER/curvine.yaml start jvm "${elsewhere[@]}" java -cp "$JAR:$hadoop" "$BATS_TEST_DIRNAME/RdmaCopy.java" large
    until_ok 120 went_both_ways
    touch enough
    until_ok 60 grep "the fault was caught" jvm.log
    kill "${started[jvm]}"
    until_ok 60 grep "the hook ran" jvm.log
}

@test "forked loaders read by RDMA, and leave that of their parent working" {
    with_rdma tcp
    c fs put large :/f
    port=$(awk '/^[a-z]/ { here = $1 == "worker:" } here && $1 == "http_port:" { print $2 }' "$CLUSTER/curvine.yaml")
    CURVINE_CONFIG=$CLUSTER/curvine.yaml "${elsewhere[@]}" "$CV_ROOT/build/python/venv/bin/python" "$BATS_TEST_DIRNAME/rdma_loaders.py" \
        /f large "http://127.0.0.1:$port/metrics"
}
