#!/usr/bin/env bats
# cv mount --rw: a change is in the bucket when its system call returns.
# run-bats: 60 s
load ../lib
load ../s3
load ../writeback

@test "close, rename and unlink return after the bucket has them; a conflict is the error of close" {
    s3_start data
    attach --rw --fsync bucket --param max_staleness=1h
    head -c 5M /dev/urandom >large
    mkdir m/d
    cp large m/d/a
    s3_get data d/a | cmp - large
    mv m/d/a m/d/b
    keys_are d/b
    mv m/d m/e
    keys_are e/b
    c fs put large :/s/put
    keys_are "e/b put"
    c fs rm :/s/put
    keys_are e/b
    count_is sent_bytes $((10 << 20))
    python3 -c 'import os; f = os.open("m/synced", os.O_CREAT | os.O_WRONLY); os.write(f, b"x"); os.fsync(f)
assert open("s3.data/data/synced").read() == "x"'

    echo theirs | s3_put data e/b -
    run -1 cp large m/e/b
    has "Stale file handle"
    [ "$(s3_get data e/b)" = theirs ]
    cmp large m/e/b
    c mount update :/s --param conflict=last-wins
    cp large m/e/b
    s3_get data e/b | cmp - large
    echo later | s3_put data e/c -
    c sync :/s
    [ "$(cd m && echo * e/*)" = "e synced e/b e/c" ]
}

@test "a bucket that takes no writes, and parameters that make no sense, are refused" {
    s3_start data
    echo x | s3_put data x -
    s3_proxy --method PUT --count 100 --status 403 --code AccessDenied
    up
    for how in --rw --mode=fs; do
        run -1 c mount $how s3://data :/s "${s3_params[@]:2}" --param endpoint="$s3_proxy_endpoint"
        has "AccessDenied"
        has "nothing was changed"
    done
    run -1 c mount --rw "file://$PWD/missing" :/s
    run -2 c mount --rw s3://data :/s "${s3_params[@]}" --conflict mine
    has "fail or last-wins"
    run -2 c mount s3://data :/s "${s3_params[@]}" --fsync bucket
    has "--rw or --mode fs"
    c mount s3://data :/s "${s3_params[@]}"
    run -2 c mount --rw s3://data :/s "${s3_params[@]}"
    has "read-only"
    run -1 c sync flush :/s
    has "no attachment that writes back"
    keys_are x
}

@test "an object that is named like a directory keeps its content, and an impossible key waits for another name" {
    s3_start_any data
    echo content | s3_put data d/ -
    echo other | s3_put data d/f -
    attach --rw
    chmod 700 m/d
    echo x >x
    run -1 cp x m/$'\xff'
    run -3 c sync errors
    has "must be UTF-8"
    mv m/$'\xff' m/x
    saved
    [ "$(s3_get data d/; s3_get data x)" = $'content\nx' ]
}

@test "a change of names that the bucket refuses fails, and changes nothing" {
    s3_start data
    for key in free locked/f d/a d/locked; do echo "$key" | s3_put data "$key" -; done
    s3_proxy --method PUT,DELETE --path locked --count 1000 --status 403 --code AccessDenied
    s3_params[1]=endpoint=$s3_proxy_endpoint
    attach --rw --param max_staleness=0s
    find m -printf '%p %i\n' >before
    for change in "rm m/locked/f" "mkdir m/locked/new" "ln -s f m/locked/link" "mv m/free m/locked/f" "mv m/locked/f m/out" "mv m/d m/e"; do
        run -1 $change
        has "Permission denied"
        find m -printf '%p %i\n' | diff before -
    done
    until_ok 30 count_is pending 0
    keys_are "d/a d/locked free locked/f"
    [ "$(cat m/free m/locked/f m/d/a | xargs)" = "free locked/f d/a" ]
    c sync pause
    run -1 c fs rm :/s/free
    has "cv sync resume"
    find m -printf '%p %i\n' | diff before -
    c fsck
}

@test "a conflict is found when the server refuses an upload by hanging up" {
    s3_start data
    echo first | s3_put data contested -
    s3_proxy --method PUT --path contested --count 1000 --reset
    s3_params=("${s3_params[@]:2}" --param endpoint="$s3_proxy_endpoint")
    attach --rw --param max_staleness=1h
    cp m/contested m/other
    echo theirs | s3_put data contested -
    run -1 cp m/other m/contested
    has "Stale file handle"
}

@test "a close does not wait for another host that goes on writing" {
    up
    mkdir store m2
    c mount --rw "file://$PWD/store" :/s
    c mount :/s m
    c mount :/s m2
    head -c 32M /dev/zero >m/log
    start writer python3 -c 'import os; f = os.open("m2/log", os.O_WRONLY)
while True: os.pwrite(f, b"theirs", 100); os.fsync(f)'
    until_ok 20 count_is pending 1
    echo ours | timeout 60 dd of=m/log conv=notrunc status=none
    [ "$(head -n 1 store/log)" = ours ]
    alive writer
    stop writer KILL
}

# bats test_tags=long
@test "an overloaded master slows closes down and fails none" {
    CV_TEST_BOUNDS=master_queue=1 up
    mkdir store
    c mount --rw "file://$PWD/store" :/s
    c mount :/s m
    "$CV_TOOLS/cv-small" m 16 160 600000 write
    "$CV_TOOLS/cv-small" store 16 160 600000 read
}
