#!/usr/bin/env bats
# What a distant bucket's shortcuts must keep: fresh names, right bytes, and their counts at the server.
# run-bats: 40 s, long
load ../lib
load ../s3
load ../distant

# The mount has read m/f, so its next opens skip the check of the first byte.
read_once() { # MAX_STALENESS
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    far_start
    echo old | s3_put data f -
    attach --param max_staleness="$1"
    mkdir m
    c mount :/s m 3>&-
    [ "$(cat m/f m/f)" = $'old\nold' ]
}

@test "max_staleness holds for a small file that is opened again and again" {
    read_once 2s
    echo new | s3_put data f -
    for _ in {1..21}; do
        grep -xE 'old|new' m/f
        sleep 0.1 # together, the promise itself
    done
    [ "$(cat m/f)" = new ]
}

@test "a small file that was evicted and replaced gives one whole object or ESTALE, and then the new one" {
    read_once never
    c free :/s/f
    dd if=m/f iflag=nocache count=0 status=none
    echo a longer one | s3_put data f -
    run cat m/f
    echo "$output"
    [[ $output =~ ^(old|a longer one|cat:.*Stale file handle)$ ]]
    [ "$output" = old ] || until_ok 20 grep -x 'a longer one' m/f
}

# Another program writes d015 after a flat page has got its keys.
put_after_page() { # OPTION...
    far_start
    objects set 20 1 >keys
    attach --param attributes=none "$@"
    c fs ls :/s/set :/s/set/d0{00..12}
    grep 'LIST .*start-after' far.log
    echo theirs | s3_put data set/d015/new -
    echo replaced | s3_put data set/d015/f0000 -
}

@test "with --rw, max_staleness holds for keys that were fetched ahead" {
    put_after_page --rw --param max_staleness=2s
    sleep 2.1 # the promise itself
    [ "$(c fs cat :/s/set/d015/{new,f0000})" = $'theirs\nreplaced' ]
}

@test "in mode fs, keys that were fetched ahead give no wrong bytes, and cv refresh passes them" {
    put_after_page --mode fs
    run c fs cat :/s/set/d015/f0000
    [ "$status" != 0 ] || [ "$output" = replaced ]
    c refresh :/s/set/d015
    [ "$(c fs cat :/s/set/d015/{new,f0000})" = $'theirs\nreplaced' ]
}

@test "in mode fs, an object that is missing from the keys that were fetched ahead is not overwritten" {
    put_after_page --mode fs
    echo ours >new
    c fs stat :/s/set/d015/new || c fs put new :/s/set/d015/ # a slow machine lists again
    run c sync flush :/s
    [ "$(cat "$s3_data/data/set/d015/new")" = theirs ]
}

@test "a known path takes two round trips, and one when its directory is listed" {
    far_start --gate f0500 shut
    objects set 1 1500 >keys
    attach --param max_staleness=never
    c fs stat :/s/set/d000
    count_anew
    touch shut
    c fs cat :/s/set/d000/f0500 >got 3>&- &
    until_ok 20 eval 'at_least 1 HEAD && at_least 1 LIST'
    rm shut
    wait $!
    [ "$(requests GET)" = 1 ]
    c fs stat :/s/set/d000/f000{1..9} >/dev/null
    seq 1100 9 1499 >unread
    takes_only_a_get() {
        count_anew
        sed -i 1d unread
        c fs cat ":/s/set/d000/f$(head -n 1 unread)" && [ "$(requests) $(requests GET)" = "1 1" ]
    }
    until_ok 20 takes_only_a_get # the listing has come that far
    printf '%s\n' - 1090 1030 1070 1010 >unread
    steadily takes_only_a_get
}

@test "a late LIST is sent again" {
    far_start --ms 15 --stall prefix=set%2Fd --stall-seconds 1000
    objects set 25 1 >keys
    attach --param prefetch=no
    [ "$(c fs ls -R :/s | grep -c f0000)" = 25 ]
    [ "$(grep -c '^LIST .*prefix=set%2Fd' far.log)" = 26 ]
}

@test "32 parts of one file travel at once" {
    far_start --gate partNumber= shut
    attach --mode fs --param connections=128 --param part_size=5MiB --param prefetch=no
    head -c 160M /dev/zero | tr '\0' x >file
    head -c 64M file >first # the first large upload begins with a test, which must pass the gate
    c fs put first :/s/
    c sync flush :/s
    touch shut
    c fs put file :/s/
    until_ok 60 grep -q '^PUT 32 ' far.log
}

@test "the gateway gains from listings and guesses, and cv top shows those" {
    far_start
    objects set 1 100 1000 | sed -n 1,60p >keys
    eval "$(cluster_start --gateway --capacity 1GiB)"
    c mount s3://data :/data "${s3_params[@]}"
    count_anew
    sed "s|^|$AWS_ENDPOINT_URL/data/|" keys |
        xargs curl -sf --aws-sigv4 aws:amz:us-east-1:s3 -u "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" -H x-amz-content-sha256:UNSIGNED-PAYLOAD |
        tr -d '\0' | diff - keys
    at_most 20 'HEAD|LIST'
    until_ok 20 eval 'c top --once --json workers | jq -e ".workers[0] | .guessed_bytes > .wasted_bytes and .wasted_bytes > 0"'
}

@test "a walk imports the next directories together, which costs no request and hides no new object" {
    far_start
    objects set 40 10 >keys
    attach --param max_staleness=never
    c fs ls :/s/set :/s/set/d00{0..7} >/dev/null
    until_ok 20 eval '[ "$(CLUSTER=c master_metric curvine_master_inodes)" -ge $((40 + 16 * 10)) ]'
    [ "$(grep -c 'prefix=set%2Fd01' far.log)" = 0 ]
    echo theirs | s3_put data set/d012/new -
    [ "$(c fs cat :/s/set/d012/new)" = theirs ]
}

@test "a stream keeps its descriptor when a read comes while an earlier one waits for the bucket" {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    far_start --ms 200
    head -c 3M /dev/urandom >"$s3_data/data/large"
    attach --param connections=1
    mkdir mnt
    c mount :/s "$PWD/mnt" 3>&-
    python3 - "$s3_data/data/large" <<'END'
import concurrent.futures, os, sys, time
fd, original, size = os.open("mnt/large", os.O_DIRECT), os.open(sys.argv[1], os.O_RDONLY), 256 << 10
def is_right(number, delay=0):
    time.sleep(delay)  # any order has to pass
    return os.pread(fd, size, number * size) == os.pread(original, size, number * size)
assert all(map(is_right, range(4)))
assert all(concurrent.futures.ThreadPoolExecutor(2).map(is_right, (7, 8), (0, 0.05)))
END
    worker_counts read_bytes 0
}
