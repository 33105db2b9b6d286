#!/usr/bin/env bats
# ClickHouse runs the statements of docs/guides/analytics.md, at the gateway and directly at a second bucket.
# run-bats: 30 s, long
load ../../system/lib
load ../../system/s3
load ../../system/gateway
load engines

# Each bucket has its own database. With "last", only the query at the end runs.
sql() { # BUCKET HEADING [last]
    section clickhouse "$2" | sed -n '/^```sql/,/^```$/{/^```/!p}' | sed "${3:+/^SELECT/,\$!d}" |
        sed "s|http://GATEWAY/BUCKET|$AWS_ENDPOINT_URL/$1|; s|SECRET|$AWS_SECRET_ACCESS_KEY|; s|KEY_ID|$AWS_ACCESS_KEY_ID|" |
        engine_python "$BATS_TEST_DIRNAME/sql.py" clickhouse "$PWD/$1.database"
}

follow_guide() {
    begin lake direct
    type_in clickhouse "Attach the bucket"
    IFS=: read -r AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY <clickhouse.key
    directly sql direct "Parquet files"
    sql lake "Parquet files"
}

query_agrees() { # HEADING
    c umount "$PWD/mnt/lake"
    chill --rw
    c mount :/lake "$PWD/mnt/lake"
    counted cold sql lake "$1" last
    counted warm sql lake "$1" last
    compare "ClickHouse, $1"
    priced "ClickHouse: $1" "${requests[direct]}"
}

@test "Parquet files give the results of a direct run, through the gateway and a mount" {
    follow_guide
    counted direct directly sql direct "Parquet files" last
    grep ^100000,4999950000, direct.out
    query_agrees "Parquet files"
    query_agrees "Files of a mount"
}

@test "a MergeTree table on an S3 disk gives the results of a direct run" {
    follow_guide
    directly sql direct "MergeTree tables"
    sql lake "MergeTree tables"
    counted direct directly sql direct "MergeTree tables" last
    grep ^75000, direct.out
    query_agrees "MergeTree tables"
}
