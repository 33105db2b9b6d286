#!/usr/bin/env bats
# The Rust store in DataFusion. `make datafusion` runs this.
# run-bats: 600 s

load ../../system/lib
load ../../system/s3
load bucket

# Clippy runs as the compiler of the example itself, which spares a second pass over DataFusion.
setup_file() {
    s3_install
    RUSTC_WORKSPACE_WRAPPER=clippy-driver CLIPPY_ARGS=-Dwarnings cargo build -q --manifest-path "$CV_ROOT/sdk/rust/datafusion-example/Cargo.toml"
}

a_request_waits() {
    ss -Htn state established "sport = :$s3_port" | grep -v '^0 '
}

@test "DataFusion writes and reads Parquet, and outlives the leader" {
    # The job cannot end while the bucket is stopped. It has begun when a request waits there.
    cv fs ls :/data
    cv fs mkdir :/results
    kill -STOP "${started[s3]}"
    start job "$CARGO_TARGET_DIR/debug/datafusion-example" cv:///data/ cv:///results/table/
    until_ok 20 a_request_waits
    alive job
    signal-daemon KILL leader
    kill -CONT "${started[s3]}"
    wait "${started[job]}" || { cat job.log; false; }
    grep -E "\| 201000 +\| $((201000 * 201001 / 2)) \|" job.log
    run -0 cv fs ls :/results/table
    has .parquet
}
