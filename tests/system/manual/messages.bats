#!/usr/bin/env bats
# The messages that troubleshooting.md quotes, each from its real cause.
# run-bats: 15 s
load ../lib
load ../s3
load ../manual

fails() { # COMMAND...
    run ! "$@" 3>&-
    echo "$output" >>printed
}

has_problems() {
    ! cv health
}

@test "troubleshooting quotes the messages that cv prints" {
    begin
    echo one | s3_put bucket data/one -
    AWS_SECRET_ACCESS_KEY=wrong fails cv mount s3://bucket/data :/data
    fails cv mount s3://bucket/date :/data
    fails cv mount s3://missing :/data
    cv mount s3://bucket/data :/data
    echo two >two
    fails cv fs put two :/data/
    cv mount --mode fs s3://bucket/run :/run
    cv sync pause :/run
    cv fs put two :/run/
    fails cv umount :/run
    cv sync resume :/run
    cv sync flush :/run

    kill -9 "$(cv local status --dir "$CLUSTER" | awk '/^cv-worker / { print $3 }')"
    until_ok 30 has_problems
    fails cv health
    fails cv --timeout 2s fs cat :/data/one
    cv local down --dir "$CLUSTER"
    fails cv --timeout 2s fs ls :/
    shown messages printed
    sed -i s/CV_DIRTY/CV_OTHER/ printed
    run -1 shown messages printed
    has CV_DIRTY
}
