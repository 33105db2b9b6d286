#!/usr/bin/env bats
# Trino, set up by docs/guides/analytics.md. It starts slowly, so one server has a catalog for each connector and way.
# run-bats: 240 s, long
load ../../system/lib
load ../../system/s3
load ../../system/gateway
load engines

CONNECTORS=(hive iceberg delta_lake)
COLUMNS_OF_ORDERS="SELECT orderkey, totalprice, comment, orderstatus FROM tpch.tiny.orders"

add_catalog() { # CONNECTOR WAY ROOT
    {
        printf '%s\n' "connector.name=$1" "hive.metastore.catalog.dir=$3"
        case $1 in
        hive) printf '%s\n' hive.metastore=file hive.security=allow-all ;;
        iceberg) echo iceberg.catalog.type=TESTING_FILE_METASTORE ;;
        delta_lake) printf '%s\n' hive.metastore=file delta.enable-non-concurrent-writes=true ;;
        esac
    } >"etc/catalog/$1_$2.properties"
}

add_direct_catalog() {
    add_catalog "$@"
    printf '%s\n' fs.hadoop.enabled=false fs.native-s3.enabled=true "s3.endpoint=$s3_endpoint" "s3.region=$s3_region" \
        s3.path-style-access=true "s3.aws-access-key=$s3_access" "s3.aws-secret-key=$s3_secret" >>"etc/catalog/$1_$2.properties"
}

follow_guide() {
    local name
    mkdir -p etc/catalog plugin
    cp -rs "$CV_ENGINES"/conda/opt/trino-server/plugin/{hive,iceberg,delta-lake,tpch} plugin
    cp "$CV_ROOT"/sdk/java/target/curvine-hadoop-*.jar .
    echo connector.name=tpch >etc/catalog/tpch.properties
    type_in trino "Attach the bucket"
    for name in "${CONNECTORS[@]}"; do
        add_direct_catalog "$name" direct "s3://direct/$name"
        add_catalog "$name" gateway "s3://lake/$name"
        type_in trino "Through the gateway" "s/CATALOG/${name}_gateway/"
        add_catalog "$name" jar "cv:///lake/$name-jar"
        type_in trino "Through the jar" "s/CATALOG/${name}_jar/; s|/etc/curvine/|$CLUSTER/|"
    done
    cp etc/catalog/hive_{jar,staging}.properties
    type_in trino "Hive through the jar" s/CATALOG/hive_jar/
}

start_trino() {
    port=$(free_port)
    printf '%s\n' node.environment=test node.internal-address=127.0.0.1 "http-server.http.port=$port" \
        "discovery.uri=http://127.0.0.1:$port" task.concurrency=2 web-ui.enabled=false >etc/config.properties
    start trino "$CV_ENGINES/conda/bin/java" -Xmx3G -Xms3G -XX:+UseSerialGC -XX:MetaspaceSize=1G -XX:TieredStopAtLevel=1 \
        -XX:ReservedCodeCacheSize=256M -XX:+UnlockDiagnosticVMOptions -XX:-BytecodeVerificationRemote \
        -Djdk.attach.allowAttachSelf=true -Dconfig=etc/config.properties -Djava.io.tmpdir="$PWD" \
        -cp "$CV_ENGINES/conda/opt/trino-server/lib/*" io.trino.server.TrinoServer
    until_ok 600 eval 'grep -q "SERVER STARTED" trino.log || ! alive trino'
    alive trino
    until_ok 60 sql tpch "SELECT count(*) FROM tiny.region"
}

sql() { # CATALOG STATEMENTS
    engine_python "$BATS_TEST_DIRNAME/sql.py" trino "$port" "$1" <<<"$2"
}

create() {
    local partitions=partitioned_by
    [[ $1 != iceberg* ]] || partitions=partitioning
    sql "$1" "CREATE SCHEMA shop; CREATE TABLE orders WITH ($partitions = ARRAY['orderstatus']) AS $COLUMNS_OF_ORDERS"
}

scan() {
    sql "$1" "SELECT count(*), to_hex(checksum((orderkey, totalprice, comment, orderstatus))) FROM orders"
}

change() {
    sql "$1" "INSERT INTO orders $COLUMNS_OF_ORDERS WHERE orderkey < 500; DELETE FROM orders WHERE orderstatus = 'P'"
    [[ $1 = hive* ]] || sql "$1" "UPDATE orders SET totalprice = 0 WHERE orderkey < 50; ALTER TABLE orders EXECUTE optimize"
}

# The cold scans also show that the bucket has the whole table.
scans_agree() { # CONNECTOR WAY...
    local way
    counted direct scan "$1_direct"
    grep -E '^\[\[1[45][0-9]{3},' direct.out
    chill --rw
    for way in "${@:2}"; do
        counted cold scan "$1_$way"
        counted warm scan "$1_$way"
        compare "Trino, $1, $way"
        [ "$way" != gateway ] || priced "Trino, gateway: $1"
    done
}

changes_agree() { # CONNECTOR WAY...
    local way
    for way in direct "${@:2}"; do
        change "$1_$way" >"$way.out"
        diff direct.out "$way.out"
    done
    scans_agree "$@"
}

@test "Hive, Iceberg and Delta give the results of a direct run, through the gateway and the jar" {
    begin lake direct
    follow_guide
    start_trino
    for catalog in {hive,iceberg,delta_lake}_{direct,gateway,jar}; do create "$catalog"; done
    changes_agree hive gateway jar
    changes_agree iceberg gateway jar
    scans_agree delta_lake jar
    changes_agree delta_lake gateway
    run -1 sql delta_lake_jar "INSERT INTO orders $COLUMNS_OF_ORDERS"
    has "cv filesystem"
    run -1 sql hive_staging "CREATE TABLE staged AS $COLUMNS_OF_ORDERS"
    has hive.temporary-staging-directory-enabled=false
    for catalog in {hive,iceberg,delta_lake}_{gateway,jar}; do sql "$catalog" "DROP TABLE orders"; done
    run -0 find "$s3_data"/lake/* -path '*/orders*' -type f
    [ -z "$output" ]
}
