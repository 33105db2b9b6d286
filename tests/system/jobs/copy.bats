#!/usr/bin/env bats
# cv copy, cv export and cv verify --against, between directories, the namespace and real S3 servers.
# run-bats: 55 s
load ../lib
load ../s3
load ../jobs

setup_file() {
    s3_install
}

@test "a tree goes through every kind of end unchanged, and a second copy moves nothing" {
    s3_start one two
    CV_TEST_BOUNDS=job_page=7,worker_copy_tasks=8,worker_copy_bytes=1000000 jobs_up
    make_files
    head -c 20M /dev/urandom >"src/z/large & ünï+"
    touch -d 2020-01-01 src/a.txt
    chmod 640 src/a.txt
    from=file://$PWD/src
    for to in s3://one/x s3://two/y :/first :/second/deep s3://one/z "file://$PWD/back"; do
        [[ $from$to = *s3:* ]] && params=("${s3_params[@]}") || params=()
        run -0 c copy "$from" "$to" "${params[@]}"
        has "36 copied (29.0 MiB), 0 unchanged"
        [ "$to" != s3://two/y ] || { has "the store copied 29.0 MiB by itself" && [ -z "$(s3_fetched)" ]; }
        run -0 c copy "$from" "$to" "${params[@]}"
        has "0 copied (0 B), 36 unchanged"
        from=$to
    done
    diff -r src back
    [ "$(s3_fetched | grep -c 'y/a/1.txt')" = 1 ]
    c verify :/first --against s3://one/x "${s3_params[@]}"
    c copy -p s3://one/x/a.txt :/single "${s3_params[@]}"
    c export :/single/a.txt --to "file://$PWD/single"
    [ "$(ls single)" = a.txt ]
    [ "$(stat -c '%Y %a' single/a.txt)" = "$(stat -c '%Y %a' src/a.txt)" ]
    run -0 c jobs show 1 -o json
    lacks "$s3_secret"
    run ! grep -rF "$s3_secret" "$CLUSTER/log"
}

@test "a symlink that the copy lacks fails the copy and its check, and all files arrive" {
    jobs_up
    make_files
    ln -s a.txt src/link
    from=file://$PWD/src to=file://$PWD/back
    run -1 c copy "$from" "$to"
    has "src/link"
    has "--exclude it"
    diff -r -x link src back
    run -1 c verify "$from" --against "$to"
    c copy "$from" "$to" --exclude link
    cp -P src/link back
    run -0 c copy "$from" "$to"
    has "1 left out"
    c verify "$from" --against "$to"
}

@test "dry run, delete, checksum, a list; a mistyped source deletes nothing" {
    jobs_up
    make_files
    from=file://$PWD/src to=file://$PWD/dst
    c copy "$from" "$to"
    rm src/a/1.txt
    echo new | tee src/new >dst/keep.log
    run -0 c copy "$from" "$to" --delete --exclude '*.log' --dry-run
    [ "$(grep would <<<"$output")" = "would delete $to/a/1.txt"$'\n'"would copy $from/new" ]
    [[ -e dst/a/1.txt && ! -e dst/new ]]
    run -1 c copy "$from-typo" "$to" --delete
    has "there is nothing at"
    run -0 c copy "$from" "$to" --delete --exclude '*.log'
    has "1 copied (4 B), 34 unchanged, 1 deleted"
    rm dst/keep.log
    diff -r src dst
    echo BESIDE >dst/a.txt
    touch -r src/a.txt dst/a.txt
    run -1 c verify "$from" --against "$to"
    has "a.txt: its copy has other content"
    run -0 c copy "$from" "$to" --checksum
    has "1 copied"
    diff -r src dst
    [ "$(printf 'a/deep\nnew\nnone\n' | counts copy "$from" :/some --files-from -)" = "[11,1004,1]" ]
    [ "$(c fs cat :/some/new)" = new ]
    c mount "$from" :/d
    for wrong in "$from $from/a" ":/d $from/a" "--delete $from/a $from" "$from ftp://x/y" "$from"; do
        run -2 c copy $wrong
    done
}

@test "a refused file fails alone and retry mends it; keys that are no paths stay inside the destination" {
    s3_start_any one two
    jobs_up
    for key in a b 'c//d'; do echo "$key" | s3_put one "$key" -; done
    s3_proxy --method PUT --path /two/b --status 403 --code AccessDenied
    run -1 c copy s3://one s3://two "${s3_params[@]}" --to-param endpoint="$s3_proxy_endpoint"
    [ "$(job 1 '[.files, .failures[].path]')" = '[2,"s3://one/b"]' ]
    c jobs retry 1
    run -0 c jobs watch 1
    has "1 copied (2 B), 2 unchanged"
    [ "$(s3_get two b)" = b ]
    run -1 c copy s3://one "file://$PWD/out" "${s3_params[@]}"
    has "c//d: the key is no path"
    [ "$(echo out/*)" = "out/a out/b" ]
    run -1 c copy s3://one s3://nosuchbucket "${s3_params[@]}"
    has nosuchbucket
    has "1 FAILED"
}

open_uploads() {
    find "$s3_data" -path '*/multipart/*' -type f | wc -l
}

# One part is stored; the limit holds back the others.
begin_upload() {
    id=$(c copy "file://$PWD/src" "s3://bucket/$1" "${s3_params[@]}" --limit 8KiB --detach)
    until_ok 30 job_is "$id" '.bytes > 0'
}

# bats test_tags=long
@test "copies and loads come through a storm of faults; wrong ETags and an expired token fail with their cause" {
    echo "SEED=${SEED:=1}"
    s3_start one
    jobs_up
    mkdir src
    for size in 1 5000 70000 9M; do head -c $size /dev/urandom >src/$size; done
    through() {
        [ -z "${far:-}" ] || { stop proxy; rm proxy.log; }
        s3_proxy "$@"
        far=("${s3_params[@]/$s3_endpoint/$s3_proxy_endpoint}" --param part_size=5MiB)
    }
    through --storm "$SEED" # a long row of faults may fail a file: then the command runs again
    until_ok 40 c copy "file://$PWD/src" s3://one/x "${far[@]}"
    diff -r src s3.data/one/x
    until_ok 40 c mount s3://one/x :/x "${far[@]}" --param max_staleness=never
    until_ok 40 c load -r :/x
    until_ok 40 c copy :/x "file://$PWD/back"
    diff -r src back
    grep -q "^GET.*x/9M" proxy.log

    through --method GET --path x/5000 --count 999 --etag 0123456789abcdef0123456789abcdef
    run -1 c copy s3://one/x "file://$PWD/out" "${far[@]}"
    has "x/5000"
    [ "$(ls -A out)" = $'1\n70000\n9M' ]
    through --method GET --path x/5000 --count 999 --status 400 --code ExpiredToken
    run -1 c copy s3://one/x "file://$PWD/out" "${far[@]}"
    has ExpiredToken
    [ ! -e out/5000 ]
}

# bats test_tags=long
@test "an upload continues after a restart of the cluster; a cancelled one leaves nothing" {
    s3_start
    jobs_up
    mkdir src
    head -c 40M /dev/urandom >src/large
    begin_upload resumed
    c jobs pause "$id"
    until_ok 20 job_is "$id" '.driver == null'
    cv local down --dir "$CLUSTER"
    cluster_start
    c jobs limit "$id" off
    c jobs resume "$id"
    c jobs watch "$id"
    job_is "$id" '.transferred < .bytes'
    s3_get bucket resumed/large | cmp - src/large
    begin_upload cancelled
    [ "$(open_uploads)" -gt 0 ]
    c jobs cancel "$id"
    run -1 c jobs watch "$id"
    has "was cancelled"
    [ "$(open_uploads)" = 0 ]
    [ ! -e "$s3_data/bucket/cancelled/large" ]
}

@test "the namespace is walked in the order of a bucket's keys; a path that is too long fails alone" {
    CV_TEST_BOUNDS=job_page=2 jobs_up
    mkdir -p src/{a,a-b,a-b-c,a-b.d,a0,é}/{x,x.y} src/a-empty
    touch src/{a,a-b,a-b-c,a-b.d,a0,é}/{x/1,x.y/1,x-z} src/a{-b-a,-b.txt,.txt,é}
    c copy "file://$PWD/src" :/tree
    run -0 c copy :/tree "file://$PWD/src" --delete
    has "0 copied (0 B), 22 unchanged"
    deep=$(printf '/%0250d' {1..10})
    c fs mkdir -p ":/tree/a/x$deep" ":/half$deep"
    c fs touch ":/half$deep/1"
    c fs mv :/half ":/tree/a/x$deep"
    id=$(c load -r --detach :/tree)
    run -1 c jobs watch "$id"
    [ "$(job "$id" '[.files, .failures[].error]')" = '[22,"ENAMETOOLONG"]' ]
}

@test "with -o yaml, the plan, the failures and the summary of a copy are the items of a list" {
    jobs_up
    mkdir src
    echo text >src/file
    ln -s file src/link
    events() { sed 's/^- //; t; s/.*/no item/' printed | jq -r .event | grep -vx progress | sort -u | xargs; }
    c copy "file://$PWD/src" :/to --exclude link --dry-run -o yaml >printed
    [ "$(events)" = "done planned" ]
    c copy "file://$PWD/src" :/to -o yaml >printed || true
    [ "$(events)" = "done failed" ]
}
