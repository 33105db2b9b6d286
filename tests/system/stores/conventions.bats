#!/usr/bin/env bats
# Buckets that other tools wrote.
# run-bats: 8 s
load ../lib
load ../gateway
load ../inventory

@test "symlinks, times and modes of other tools show in look-ups and in listings" {
    sed 's/ /\t/' >keys <<'END'
f {"meta": {"gcsfuse_mtime": "2020-09-13T12:26:40.5Z", "goog-reserved-file-mtime": "7", "is_symlink": "false"}}
gsutil {"meta": {"goog-reserved-file-mtime": "7", "goog-reserved-posix-mode": "751", "goog-reserved-posix-uid": "12"}}
gcsfuse {"body": "", "meta": {"gcsfuse_symlink_target": "f"}}
gcloud {"body": "f", "meta": {"goog-reserved-file-is-symlink": "true"}}
blobfuse {"body": "f", "meta": {"Is_symlink": "true"}}
END
    inventory
    attach --param attributes=metadata
    mount_data
    for first in true ls; do
        $first m
        [ "$(readlink m/gcsfuse m/gcloud m/blobfuse | xargs)" = "f f f" ]
        [ "$(stat -c '%F %.1Y' m/f)" = "regular file 1600000000.5" ]
        [ "$(stat -c '%Y %a %u' m/gsutil)" = "7 751 12" ]
        c free -r --names :/data
    done
}

@test "Hadoop's markers are directories" {
    printf '%s_$folder$\t{"body": ""}\n' t t/empty t/year >keys
    printf '%s\n' t/year/part 't/text_$folder$' >>keys
    inventory
    attach --param max_staleness=0
    [ "$(c fs ls -1 :/data/t | xargs)" = 'empty text_$folder$ year' ]
    run -0 c fs ls -1 :/data/t/empty
    [ "$output" = "" ]
    run -1 c fs stat ':/data/t/year_$folder$'
    sed -i /empty/d keys
    run -1 c fs stat :/data/t/empty
}

@test "a symlink of OSS is listed and copied as its target" {
    printf 'latest\t{"link": "model"}\nmodel\t{"size": 8000}\n' >keys
    inventory
    attach --param attributes=none
    [ "$(c fs ls :/data --json | jq -c 'map(.size)')" = '[8000,8000]' ]
    [ "$(requests HEAD)" = 1 ]
    c copy s3://data "file://$PWD/out" "${s3_params[@]/--param/--from-param}"
    cmp out/latest out/model
}

@test "a program in a bucket runs, and a directory's link count does not depend on what was listed" {
    printf '%s\n' 'bin/train	{"body": "#!/bin/sh\necho ran"}' set/{a,b}/f >keys
    inventory
    attach --param file_mode=755 --param dir_mode=555
    mount_data
    [ "$(m/bin/train)" = ran ]
    [ "$(stat -c '%a %h' m/set)" = "555 1" ]
    stat m/set/a
    [ "$(stat --cached=never -c %h m/set)" = 1 ]
    ls m/set
    [ "$(stat --cached=never -c %h m/set)" = 1 ]
    run -2 c mount update :/data --param file_mode=4755
    has "such as 755"
}
