#!/usr/bin/env bats
# Mode fs with real programs: what arrives beside a file in trouble, and what a flush promises. test_ledger.c has the rules.
# run-bats: 45 s
load ../lib
load ../s3
load ../writeback

attach_with_rules() { # PATH: the store treats requests with this text as the file "rules" says
    s3_start data
    s3_proxy --path "$1" --rules "$PWD/rules"
    s3_params=("${s3_params[@]/$s3_endpoint/$s3_proxy_endpoint}")
    attach --mode fs --param fence=2s
}

@test "a checkpoint arrives whole while a forked child has one shard and a mapping the other" {
    attach_with_rules none
    echo old >m/old
    saved
    start job python3 -c 'import mmap, os, signal
os.mkdir("m/2")
with open("m/2/forked", "wb", 0) as f:
    f.write(b"f" * 100000)
    until, end = os.pipe()
    if os.fork() == 0:
        os.close(end)
        os.read(until, 1)
        os._exit(0)
with open("m/2/mapped", "w+b") as f:
    f.truncate(100000)
    view = mmap.mmap(f.fileno(), 100000)
    view[:] = b"m" * 100000
    view.flush()
with open("m/latest", "w") as f:
    f.write("2")
os.remove("m/old")
signal.pause()'
    until_ok 30 keys_are "2/forked 2/mapped latest"
    s3_get data 2/forked | cmp - m/2/forked
    s3_get data 2/mapped | cmp - m/2/mapped
    stop job KILL
}

@test "a flush fails while a removed file cannot leave its key, and a reader does not keep it there" {
    attach_with_rules .curvine-staging
    head -c 100K /dev/urandom | tee good >m/part
    saved
    exec {reader}<m/part
    echo "--status 403 --method PUT" >rules
    rm m/part
    run -1 c sync flush
    has ":/s/part"
    rm rules
    c sync flush
    [[ $(keys) == .curvine-staging-* && $(keys) != *part ]]
    cmp - good <&$reader
    exec {reader}<&-
    until_ok 30 keys_are ""
}

# bats test_tags=long
@test "a renamed directory that cannot be listed stops no other upload or removal" {
    attach_with_rules old%2Fprivate
    for key in x/old/private/f x/old/g job/1; do echo $key | remote rcat b:data/$key; done
    c umount m
    c umount :/s
    echo "--status 403" >rules
    attach --mode fs
    mv m/x/old m/x/new
    echo 2 >m/job/2
    rm m/job/1
    c sync flush :/s/job
    [[ $(keys) == "job/2 "* ]]
    run -1 c sync flush :/s/x/new/private/f
    has "does not list this renamed directory"
    rm rules
    c sync flush
    keys_are "job/2 x/new/g x/new/private/f"
}

@test "a flush reports the whiteouts and attributes of an overlay, but no pipe" {
    needs_root "it makes a device"
    attach_with_rules none
    mkfifo m/pipe
    c sync flush
    mknod m/deleted c 0 0
    run -1 c sync flush
    has "whiteout"
    rm m/deleted
    echo content >m/f
    setfattr -n trusted.overlay.metacopy m/f
    run -1 c sync flush
    has "trusted.overlay.*"
    c sync retry --overwrite :/s/f
    saved
}
