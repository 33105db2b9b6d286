#!/usr/bin/env bats
# A writable attachment asks the bucket for single names, and lists a directory before it changes.
# run-bats: 15 s, long
load ../lib
load ../s3
load ../writeback

requests() { echo $(($(s3_requests HEAD) + $(s3_requests GET))); }

one_name_is_cheap() { # OPTION...
    s3_start data
    s3_fill_empty data wide 200
    s3_fill_empty data wide/sub 3
    attach "$@"
    before=$(requests)
    cat m/wide/000100
    [ ! -e m/wide/missing ]
    echo new >m/wide/sub/new
    saved
    [ $(($(requests) - before)) -le 50 ]

    rm m/wide/000100
    mv m/wide/000101 m/wide/sub/000000
    [ ! -e m/wide/000100 ]
    [ "$(find m -type f | wc -l)" = 202 ]
    saved
    [ "$(keys)" = "$(cd m && find wide -type f | sort | xargs)" ]
}

@test "in mode fs, a file is read and written without listing the directories above it" {
    one_name_is_cheap --mode fs
}

@test "with --rw, a file is read and written without listing the directories above it" {
    one_name_is_cheap --rw
}

@test "one HEAD finds an object with its mode" {
    s3_start data
    s3_curl data/d/f -X PUT --data-binary content -H "x-amz-meta-mode: 33184"
    attach --rw
    [ "$(stat -c %a m/d/f)" = 640 ]
    [ "$(grep -c 's3_HeadObject d/f ' s3.access)" = 1 ]
}

@test "an object without a mode or time brings its extended attributes, also when it replaces another" {
    s3_start data
    attach --rw --param max_staleness=1s
    for value in one other; do
        s3_curl data/d/f -X PUT --data-binary $value -H "x-amz-meta-xattr: {\"user.a\":\"$(printf %s $value | base64)\"}"
        until_ok 20 eval '[ "$(c fs cat :/s/d/f)" = $value ]'
        run -0 c fs xattr :/s/d/f
        has $value
    done
}
