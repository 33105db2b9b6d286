#!/usr/bin/env bats
# Buckets and directories that change behind an attachment: what is new, other or gone there is seen here, no older than max_staleness.
# run-bats: 80 s, long
load ../lib
load ../s3

setup_file() {
    s3_install
}

teardown() {
    cluster_stop
    end_started
}

# attach URI [OPTION...]: at :/s of a new cluster, mounted at m.
attach() {
    cluster_start --capacity 1GiB
    c mount "$1" :/s "${@:2}"
    mkdir -p m
    c mount :/s m 3>&-
}

# Everything below a directory: names, and contents of files.
picture() {
    (cd "$1" && find . -type d -printf '%p/\n' -o -type f -printf '%p: ' -exec cat {} \; | LC_ALL=C sort)
}

@test "with max_staleness 0 each access shows the bucket as it is" {
    s3_start data
    for i in 1 2 3; do echo "old $i" | s3_put data d/f$i -; done
    attach s3://data "${s3_params[@]}" --param max_staleness=0
    [ "$(cat m/d/*)" = "$(printf 'old %s\n' 1 2 3)" ]
    echo "a new text" | s3_put data d/f1 -
    s3_delete data d/f2
    s3_delete data d/f3
    echo "now a directory" | s3_put data d/f3/x -
    echo four | s3_put data d/f4 -
    [ "$(picture m/d)" = "$(printf '%s\n' ./ "./f1: a new text" ./f3/ "./f3/x: now a directory" "./f4: four")" ]
    s3_delete data d/f3/x
    echo "a file again" | s3_put data d/f3 -
    [ "$(cat m/d/f3)" = "a file again" ]
    run -1 cat m/d/f2
    has "No such file"
}

@test "directories change as buckets do" {
    mkdir -p src/d/below
    echo one > src/d/f
    attach "file://$PWD/src" --param max_staleness=0
    [ "$(picture m)" = "$(picture src)" ]
    mv src/d/f src/d/g
    rmdir src/d/below
    echo two > src/d/below
    mkdir src/new
    echo three > src/new/f
    [ "$(picture m)" = "$(picture src)" ]
    rm -r src/d
    [ "$(picture m)" = "$(picture src)" ]
}

@test "an object that was listed and has changed since is opened as it is now, or is gone" {
    s3_start data
    for i in 1 2 3; do echo "old $i" | s3_put data d/f$i -; done
    attach s3://data "${s3_params[@]}" --param max_staleness=1h
    [ "$(ls m/d | wc -l)" = 3 ]
    [ "$(cat m/d/f3)" = "old 3" ]
    echo "a longer text" | s3_put data d/f1 -
    s3_delete data d/f2
    echo "not seen yet" | s3_put data d/f3 -
    [ "$(cat m/d/f1)" = "a longer text" ]
    run -1 cat m/d/f2
    has "No such file"
    [ "$(cat m/d/f3)" = "old 3" ] # it is in the cache, and young enough
    [ "$(c fs cat :/s/d/f1)" = "a longer text" ]
}

@test "load brings what is new and other at its first try" {
    s3_start data
    s3_fill data d/ 20
    attach s3://data "${s3_params[@]}" --param max_staleness=1h
    run -0 c load -r :/s
    for i in 3 4 5; do echo "another text $i" | s3_put data d/00000$i -; done
    echo new | s3_put data d/new -
    run -0 c load -r :/s -o json
    [ "$(jq -c 'select(.event == "done") | [.files, .failed]' <<<"$output")" = "[21,0]" ]
    [ "$(cat m/d/000004 m/d/new)" = "$(printf 'another text 4\nnew\n')" ]
}

@test "with max_staleness=never a listing is not requested again" {
    s3_start data
    s3_fill data d/ 20
    attach s3://data "${s3_params[@]}" --param max_staleness=never
    c fs ls :/s/d
    before=$(s3_requests GET)
    for i in 1 2 3; do c fs ls :/s/d; done
    [ "$(s3_requests GET)" = "$before" ]
}

@test "while the store is down, what is here is shown, and nobody waits for it each time" {
    s3_start data
    s3_fill data d/ 5
    attach s3://data "${s3_params[@]}" --param max_staleness=0
    cat m/d/* > all
    s3_stop
    local CLUSTER=c
    asked() { echo $(($(master_metric curvine_master_ufs_listings_total) + $(master_metric curvine_master_ufs_looks_total))); }
    before=$(asked)
    for i in $(seq 20); do cat m/d/* | cmp - all; done
    [ $(($(asked) - before)) -lt 20 ] # the store was not asked in each round
    s3_restart
    echo again | s3_put data d/new -
    until_ok 20 test -e m/d/new
}

@test "a mistyped staleness is refused" {
    s3_begin
    run -2 c mount s3://data :/s "${s3_params[@]}" --param max_staleness=soon
    has "max_staleness"
    has "never"
}

@test "two mounts of a bucket that changes all the time never show anything older than they may, or a mix" {
    s3_start data
    attach s3://data "${s3_params[@]}" --param max_staleness=1s
    mkdir n
    c mount :/s n 3>&-
    run -0 "$CV_ROOT/tests/s3/changer" data m n --staleness 1 --slack 1 --seconds 8
    c umount m
    c umount n
    c umount -y :/s
    "$CV_ROOT/tests/s3/s3-client" bucket other
    c mount s3://other :/t "${s3_params[@]}" --param max_staleness=0
    mkdir o
    c mount :/t o 3>&-
    run -0 "$CV_ROOT/tests/s3/changer" other o --staleness 0 --slack 1 --seconds 8
}

changes() { jq -r '.[] | .change + " " + .path' | LC_ALL=C sort; }

@test "sync brings in what has changed and lists it; diff and --dry-run change nothing" {
    s3_start data
    s3_fill data d/ 20
    for i in 1 2; do echo old | s3_put data same/f$i -; done
    attach s3://data "${s3_params[@]}" --param max_staleness=never
    ls -R m > before
    run -0 c diff :/s
    has "0 new, 0 changed, 0 deleted; 3 directories"
    cat m/same/f2
    echo new | s3_put data same/f1 - # the same length
    s3_delete data d/000003
    echo a | s3_put data d/added -
    s3_delete data d/000004
    echo b | s3_put data d/000004/now-a-directory -
    echo c | s3_put data fresh/f -
    cat > expected <<'END'
changed :/s/d/000004/
changed :/s/same/f1
deleted :/s/d/000003
new :/s/d/added
new :/s/fresh/
END
    run -1 c diff :/s
    c diff --json :/s > differs || [ $? = 1 ]
    changes < differs | diff expected -
    c sync --dry-run --json :/s | changes | diff expected -
    ls -R m | cmp - before
    run -0 c sync :/s
    has "2 new, 2 changed, 1 deleted; 3 directories"
    until_ok 10 test -f m/d/000004/now-a-directory # a mount believes names for a second
    [ "$(cat m/same/f1 m/same/f2 m/fresh/f m/d/000004/now-a-directory)" = "$(printf '%s\n' new old c b)" ]
    [ ! -e m/d/000003 ]
    run -0 c diff :/s
    has "0 new, 0 changed, 0 deleted"
    run -0 c sync :/s/d
    has "0 new, 0 changed, 0 deleted; 2 directories"
}

@test "sync names the cause when it cannot compare" {
    s3_start data
    s3_fill data d/ 5
    attach s3://data "${s3_params[@]}"
    ls m/d
    run -1 c sync :/
    has "no bucket or directory is attached at ':/'"
    run -1 c sync :/s/nowhere
    has "No such file"
    run -1 c sync :/s/d/000001
    has "Not a directory"
    s3_stop
    run -1 c sync :/s
    has "mount"
}

@test "sync of more changes than it names counts them all" {
    mkdir -p src/d
    attach "file://$PWD/src" --param max_staleness=never
    ls m/d
    (cd src/d && seq 5000 | xargs touch)
    c sync -o json :/s > said 2> errors
    [ "$(jq length said)" = 2000 ]
    (cd src/d && rm ./*)
    run -0 c sync :/s
    has "3000 more changes are not listed"
    has "0 new, 0 changed, 5000 deleted"
}

@test "what a store has and an attachment cannot show is counted and named" {
    mkdir -p src/d
    echo one > src/d/f
    attach "file://$PWD/src"
    run -0 c mount
    lacks "left out"
    mkfifo src/d/p src/d/q
    run -0 c load -r :/s/d
    has "2 names of file://$PWD/src left out, such as ':/s/d/p'"
    run -0 c mount
    has "2 names of file://$PWD/src left out, such as ':/s/d/p'"
    [ "$(c mount --json 2>/dev/null | jq '.[0].left_out')" = 2 ]
    run -0 c sync --dry-run :/s
    has "left out  :/s/d/q"
    rm src/d/p src/d/q
    run -0 c load -r :/s/d
    lacks "left out"
    run -0 c mount
    lacks "left out"
}
