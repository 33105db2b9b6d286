#!/usr/bin/env bats
# What names of a bucket cost, counted before its server.
# run-bats: 65 s
load ../lib
load ../mock
load ../s3
load ../distant

stat_all() {
    sed 's|^|:/s/|' | xargs cv --dir c fs stat >/dev/null
}

@test "shuffled paths cost a few listings, and one path or one directory costs no more than its own requests" {
    far_start
    objects set 40 10 | shuffled >keys
    objects 1/2/3/4/5/6/7/8/9/10 1 3 >deep
    attach
    head -1 deep | stat_all
    [ "$(requests HEAD) $(requests LIST)" = "1 11" ]
    count_anew
    c fs ls :/s/1/2
    at_most 1
    stat_all <keys
    at_most 32
}

@test "a walk takes flat listings, and shows what it shows with prefetch=no" {
    far_start
    objects set 150 10 >keys
    objects set/d070/large 1 1100 >>keys
    objects set/d090/below 3 2 >>keys
    s3_put data set/d100/empty/ /dev/null
    attach
    c fs ls -lR :/s >guessed
    at_most 30
    c umount :/s
    c mount s3://data :/s "${s3_params[@]}" --param prefetch=no
    count_anew
    c fs ls -lR :/s >asked
    at_least 150
    diff <(grep -v ^d guessed) <(grep -v ^d asked) # directories have the time of their import
    [ "$(wc -l <guessed)" = "$(wc -l <asked)" ]
    [ "$(grep -c 'f[0-9]\{4\}$' guessed)" = "$(wc -l <keys)" ]
    run -2 c mount update :/s --param prefetch=maybe
    has "expected yes or no"
}

# bats test_tags=long
@test "a walk lists the next directories side by side" {
    far_start --gate 'start-after=set%2Fd0' shut
    objects set 16 460 >keys
    attach
    c fs ls :/s/set :/s/set/d00{0,1} >/dev/null
    count_anew
    touch shut
    c fs ls -R :/s/set >listed 3>&- &
    until_ok 20 grep -q '^LIST 3 .*start-after' far.log
    rm shut
    wait $!
    [ "$(grep -c 'f[0-9]\{4\}$' listed)" = "$(wc -l <keys)" ]
    at_most 20
}

@test "a writable attachment takes flat listings, and they bring no removed name back" {
    far_start
    objects set 40 2 >keys
    attach --rw --param attributes=none
    c fs ls -R :/s >/dev/null
    at_most 10
    c fs rm -r :/s/set/d020
    c fs mv :/s/set/d021 :/s/moved
    c sync flush :/s
    for d in d020 d021; do echo new | s3_put data set/$d/new -; done
    until_ok 20 eval 'c load -r :/s/set && c fs stat :/s/set/d02{0,1}/new'
    c fs ls :/s/set/d02{0,1} | tee listed
    run -1 grep f000 listed
    [ "$(grep -c new listed)" = 2 ]
}

@test "a change by write-back ends the use of keys that were fetched ahead" {
    far_start
    objects set 20 1 >keys
    attach --mode fs --param attributes=none
    c fs ls :/s/set :/s/set/d00{0..3}
    c fs rm :/s/set/d000/f0000
    c sync flush :/s
    count_anew
    c fs ls :/s/set/d004
    at_least 1 LIST
}

# bats test_tags=long
@test "a walk lists the next directories side by side where objects have attributes, and shows those" {
    far_start --gate 'prefix=set%2Fd00' shut
    objects set 20 2 >keys
    attach --mode fs
    c fs chmod 600 :/s/set/d003/f0001
    c fs mkdir :/s/set/d004/private
    c fs chmod 700 :/s/set/d004/private
    c fs ln -s f0000 :/s/set/d004/link
    c fs ls -lR :/s | awk '{ print $1, $NF }' >written
    c umount --wait :/s
    c mount --mode fs s3://data :/s "${s3_params[@]}"
    c fs ls :/s/set :/s/set/d000 >/dev/null
    count_anew
    c fs ls :/s/set/d001 >/dev/null
    touch shut
    c fs ls -lR :/s >listed 3>&- &
    until_ok 20 at_least 4 LIST
    rm shut
    wait $!
    awk '{ print $1, $NF }' listed | diff - written
}

@test "a load takes flat listings, but none that is older than itself" {
    far_start --ms 5
    objects set 60 2 >keys
    attach
    c fs ls -R :/s >/dev/null
    echo new | s3_put data set/d050/new -
    count_anew
    c load -r :/s/set
    at_most 20 'LIST|HEAD'
    worker_counts fill_gets 121
}

# bats test_tags=long
@test "a load keeps its flat listings while it gets older" {
    far_start --ms 300 # a request that is late by the time before the page would need a newer one
    objects set 30 1 >keys
    attach
    CV_TEST_BOUNDS=job_window=2 c load -r :/s/set # the walk waits for the files
    worker_counts fill_gets 30
    at_most 5 LIST # the look-up and the listing of set, two directories alone, and one page for the rest
}

# bats test_tags=long
@test "a walk imports many small directories with one commit, also below a flat listing" {
    commits() { CLUSTER=c master_metric curvine_master_batches_total; }
    far_start
    for top in a b c; do objects set/$top 200 1; done >keys
    attach
    before=$(commits)
    [ "$(c fs ls -R :/s/set | grep -c f0000)" = 600 ]
    spent=$(($(commits) - before))
    echo "$spent commits"
    ((spent <= 350)) # a fast journal splits each group
    at_most 10 LIST
}

@test "a walk does not give a directory the files of a key that looks like its escaped name" {
    printf 'set/%s\n' '#'{10..29}/file %~/literal /empty >keys
    mock_start mock --objects keys
    cluster_start
    c mount s3://data :/s "${s3_params[@]}"
    c fs ls :/s/set :/s/set/'#'{10..29} >/dev/null
    run -1 c fs stat :/s/set/%~/literal
    c fs stat :/s/set/%~/empty
    [ "$(c fs cat :/s/set/%~%%~/literal)" = set/%~/literal ]
}

@test "a listing that nobody requested hides no new object" {
    far_start
    attach
    for n in 1 2 3 4 5 6; do
        echo $n | s3_put data $n -
        [ "$(c fs cat :/s/$n)" = $n ]
    done
    echo new | s3_put data new -
    run -0 c fs ls :/s
    has new
    count_anew
    run -1 c fs stat :/s/missing
    at_most 0
}

@test "keys that were fetched ahead hide nothing after cv refresh" {
    far_start
    objects set 20 1 >keys
    attach
    c fs ls :/s/set/d0{00..12}
    count_anew
    c fs ls :/s/set/d013
    at_most 0
    echo new | s3_put data set/d015/new -
    c refresh :/s/set/d015
    run -0 c fs ls :/s/set/d015
    has new
}

@test "max_staleness holds for keys that were fetched ahead, and expired names cost less than their objects" {
    far_start
    objects set 20 5 >keys
    attach --param max_staleness=2s
    c fs ls :/s :/s/set :/s/set/d0{00..12}
    echo new | s3_put data set/d015/new -
    count_anew
    sleep 2.1 # the promise itself
    at_most 1 # the renewal that the last ls may have begun
    run -0 c fs ls :/s/set/d015
    has new
    count_anew
    head -60 keys | shuffled | stat_all
    [ $(($(requests HEAD) + $(requests LIST) * 25 / 2)) -le 120 ] # a HEAD and a GET each
}

renewal() { # [OPTION...]
    far_start --gate LIST shut
    for key in a b c d; do echo x | s3_put data $key -; done
    attach --param max_staleness=5s "$@"
    # Each command ends while the listing is still held. A slow machine may miss the last fifth, and tries again.
    renews() {
        rm -f shut
        c refresh :/s && c fs ls :/s && count_anew && touch shut
        until at_least 1; do
            timeout 4 cv --dir c fs stat :/s/{a,b,c,d} >/dev/null || return 1
            sleep 0.1
        done
    }
    until_ok 60 renews
    [ "$(requests HEAD) $(requests LIST)" = "0 1" ]
}

@test "a listing that is in use is renewed while nobody waits" {
    renewal
}

# bats test_tags=long
@test "a listing of a writable attachment that is in use is renewed while nobody waits" {
    renewal --rw
}

@test "a few names among a million buy as many pages as their look-ups cost" {
    mock_start many --numbered %08d 1000000
    page_requests() { tail -n +"$first" many.log | grep 'prefix=[ &]' | grep -v 'max-keys=1&'; }
    pages() { page_requests | wc -l; }
    different_pages() { page_requests | sort -u | wc -l; }
    resent() { CLUSTER=c master_metric curvine_master_ufs_retries_total; } # after a stall, the master sends a late request again
    cluster_start --capacity 1GiB
    c mount s3://data :/s --param endpoint="$s3_endpoint" --param credentials=none
    c fs stat :/s # its time takes a page
    first=$(($(wc -l <many.log) + 1))
    c fs stat :/s/00900000
    [ "$(pages)" = 0 ]
    c fs stat :/s/00900001
    [ "$(different_pages)" = 1 ] # the look-up of the directory
    [ "$(pages)" -le $((1 + $(resent))) ]
    touch hold # so that the listing cannot run out of credit before the last look-up
    c fs stat :/s/009000{02..11}
    rm hold
    has_imported() { (($(CLUSTER=c master_metric curvine_master_ufs_names_total) > $1)); }
    until_ok 60 has_imported 22500 # of the last page that they pay for
    repeats=$(resent)
    cv local down --dir c 3>&-
    [ "$(different_pages)" -le 23 ] # the listing begins with the page of that look-up
    [ "$(pages)" -le $((24 + repeats)) ]
}
