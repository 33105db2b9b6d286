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
    cmp large m/e/b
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

@test "an object that is named like a directory keeps its content" {
    s3_start_any data
    echo content | s3_put data d/ -
    echo other | s3_put data d/f -
    attach --rw
    chmod 700 m/d
    saved
    [ "$(s3_get data d/)" = content ]
}

@test "the close of a created or truncated file reports that the bucket has refused it" {
    s3_start data
    for key in emptied shortened; do echo old | s3_put data "refused-$key" -; done
    s3_proxy --method PUT --path refused --count 1000 --status 403 --code AccessDenied
    s3_params[1]=endpoint=$s3_proxy_endpoint
    attach --rw
    for code in 'open("m/refused-new", "w")' 'open("m/refused-mapping", "w+")' 'open("m/refused-emptied", "w")' \
        'open("m/refused-shortened", "r+"); f.truncate(1)'; do
        run -1 python3 -c "f = $code; f.close()"
        has PermissionError
    done
    run -1 touch m/refused-touched
    python3 -c 'import os; open("m/_SUCCESS", "w").close(); assert os.path.exists("s3.data/data/_SUCCESS")'
}

@test "the bucket never gets the empty file of a program that is about to write" {
    s3_start data
    echo old | s3_put data f -
    attach --rw
    bash -c '{ cat s3.data/data/f; echo shell; } >m/f'
    [ "$(xargs <s3.data/data/f)" = "old shell" ]
    python3 - <<'END'
import ctypes, os, subprocess
def stored():
    return open("s3.data/data/f").read().split()
with open("m/f", "w") as f:
    child = subprocess.Popen(["cat"], stdin=subprocess.PIPE, stdout=f)
assert stored() == ["old", "shell"]
child.communicate(b"child")
assert stored() == ["child"]
libc = ctypes.CDLL(None)
libc.mmap.restype = ctypes.c_void_p
fd = os.open("m/f", os.O_RDWR | os.O_TRUNC)
os.ftruncate(fd, 6)
mapping = libc.mmap(None, ctypes.c_size_t(6), 3, 1, fd, ctypes.c_size_t(0))
os.close(fd)
assert stored() == ["child"]
ctypes.memmove(mapping, b"mapped", 6)
END
    until_ok 20 grep -q mapped s3.data/data/f
}

# Writes "ours" to a file, while another program writes its object.
lose_race() { # KEY [FLAG of open]
    { until [ -e opened ]; do sleep 0.02; done; echo theirs | s3_put data "$1" -; rm opened; } &
    run -1 python3 -c 'import os, sys, time
f = os.open(sys.argv[1], os.O_WRONLY | os.O_CREAT | getattr(os, sys.argv[2]))
open("opened", "w").close()
while os.path.exists("opened"): time.sleep(0.02)
os.write(f, b"ours\n"); os.close(f)' "m/$1" "${2:-O_TRUNC}"
    has "Stale file handle"
}

health_has() {
    [[ $(c health --json) == *"$1"* ]]
}

advice_for() { c health --json | jq -r --arg code "$1" '.. | select(.code? == $code).action'; }

@test "after a reported conflict the mount shows the other object, and the trash keeps our file until a user decides" {
    s3_start data
    echo first | s3_put data appended -
    attach --rw --param max_staleness=1h
    echo ours >ours
    for key in known unreported; do cp ours m/$key; done
    cat m/appended
    lose_race known
    lose_race unknown
    lose_race appended O_APPEND
    echo theirs | s3_put data unreported -
    python3 -c 'import os; os.truncate("m/unreported", 2)'
    until_ok 20 count_is blocked 4
    c mount update :/s --param max_staleness=1s
    until_ok 90 eval '[ "$(cat m/known m/unknown m/appended | xargs)" = "theirs theirs theirs" ]'
    [ "$(cat m/unreported)" = ou ]
    rm m/unreported
    until_ok 20 health_has WRITE_CONFLICT
    run -3 c health
    [[ $output =~ :/s/(known|unknown|appended) ]]
    [[ $(advice_for WRITE_CONFLICT) == *" trash list, then restore --to or purge"* ]]
    c umount m
    run -1 c umount --wait :/s
    has "write conflict"
    c mount :/s m
    run -1 c trash keep :/s 1h
    c fsck

    c trash restore :/s/known --to :/s/known.ours
    c trash restore :/s/appended --to :/s/appended.ours
    c trash purge :/s/unknown
    saved
    [ "$(cd s3.data/data && cat known.ours appended.ours | xargs)" = "ours first ours" ]
    [ "$(cat s3.data/data/{known,unknown,appended,unreported} | xargs)" = "theirs theirs theirs theirs" ]
    until_ok 20 eval '! health_has WRITE_CONFLICT'
    for key in known unknown; do
        cp ours m/$key
        s3_get data $key | cmp - ours
    done
    rm m/known
    [ "$(c trash list --json | jq length)" = 0 ]
    c fsck
}

@test "a rewrite of an object that another program has changed succeeds, as on a disk" {
    s3_start data
    for key in listed fetched cached renamed appended deleted put; do echo first | s3_put data $key -; done
    attach --rw --param max_staleness=1h
    ls -l m
    cat m/fetched m/cached m/cached m/appended
    echo first >m/written
    echo ours | tee ours >m/draft
    # A read long before the change, or before the write, does not make them one update.
    read_at=$(date +%s)
    until_ok 20 eval '(($(date +%s) > read_at + 3))'
    for key in listed fetched cached written renamed appended put new new-renamed new-put; do echo theirs | s3_put data $key -; done
    echo theirs | s3_put data locked -
    rm s3.data/data/deleted
    for key in listed fetched cached written deleted new; do echo ours >m/$key; done
    mv m/draft m/renamed
    cp ours m/draft
    python3 -c 'import os; os.rename("m/draft", "m/new-renamed")'
    for key in put new-put; do c fs put ours :/s/$key; done
    for key in listed fetched cached written deleted new renamed new-renamed put new-put; do s3_get data $key | cmp - ours; done
    cat m/appended
    echo ours >>m/appended
    [ "$(s3_get data appended | xargs)" = "theirs ours" ]
    run -1 bash -c 'set -C; echo ours >m/locked'
    [ "$(cat m/locked)" = theirs ]
    count_is blocked 0
}

# bats test_tags=long
@test "a shell and another program can rewrite one object in turns" {
    s3_start data
    attach --rw --param max_staleness=1h
    for n in 1 2 3 4; do
        echo "ours $n" >m/f
        [ "$(s3_get data f)" = "ours $n" ]
        echo theirs | s3_put data f -
    done
}

@test "the checks before a burst of writes and renames list no directory" {
    s3_start data
    s3_proxy --count 0 --status 503
    s3_params[1]=endpoint=$s3_proxy_endpoint
    attach --rw --param max_staleness=1h
    echo first >m/first
    lists=$(grep -c list-type proxy.log)
    python3 -c 'import os
for n in range(30):
    with open("m/draft", "w") as f: f.write("x")
    os.replace("m/draft", f"m/{n}")'
    [ "$(grep -c list-type proxy.log)" = "$lists" ]
}

@test "a write after a read of outdated content conflicts, and so does one during a read" {
    s3_start data
    keys=(emptied changed renamed)
    for key in "${keys[@]}" raced; do echo first | s3_put data $key -; done
    attach --rw --param max_staleness=1h
    echo ours | tee ours >m/draft
    for key in "${keys[@]}"; do
        cat m/$key
        echo theirs | s3_put data $key -
        [ "$(cat m/$key)" = first ]
    done
    read_at=$(date +%s)
    until_ok 20 eval '(($(date +%s) > read_at + 3))'
    run -1 cp ours m/emptied
    has "Stale file handle"
    run -1 dd if=ours of=m/changed conv=notrunc
    has "Stale file handle"
    run -1 mv m/draft m/renamed
    exec 5<m/raced
    echo theirs | s3_put data raced -
    run -1 cp ours m/raced
    exec 5<&-
    for key in "${keys[@]}" raced; do [ "$(s3_get data $key)" = theirs ]; done
}

@test "a file that was open for long can be renamed after its conflict, and no listing takes its name before" {
    s3_start data
    for key in early late; do echo first | s3_put data $key -; done
    attach --rw --param max_staleness=3s
    exec 5>m/early 6>>m/late
    cat m/late
    for key in early late; do echo theirs | s3_put data $key -; done
    echo witness | s3_put data witness -
    until_ok 20 eval 'ls m | grep -q witness'
    echo ours >&6
    exec 5>&- 6>&-
    until_ok 20 count_is blocked 2
    mv m/early m/early.ours
    [ "$(cat m/late | xargs)" = "first ours" ]
    [ ! -s s3.data/data/early.ours ]
    [ "$(cat s3.data/data/{early,late} | xargs)" = "theirs theirs" ]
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
    lose_race contested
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

@test "attributes that are set to their old values send nothing" {
    s3_start data
    attach --rw
    mkdir m/d
    head -c 100k /dev/urandom >m/d/f
    set_all() {
        chown -R "$(id -u):$(id -g)" m/d
        chmod -R u+x m/d
        touch -d 2020-02-02 m/d m/d/f
        python3 -c 'import os; os.setxattr("m/d/f", "user.a", b"b")'
        saved
    }
    set_all
    before=$(s3_requests PUT)
    set_all
    [ "$(s3_requests PUT)" = "$before" ]
    chmod g+w m/d/f
    saved
    [ "$(s3_requests PUT)" != "$before" ]
}
