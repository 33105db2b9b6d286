#!/usr/bin/env bats
# Whole objects go to each cloud, which others write, too.
# run-bats: 90 s

load ../system/lib
load ../system/stores
load clouds
load publish

teardown() { end_cloud_test; }

@test "Azure judges conditions, links and exclusive renames" {
    cloud az
    check_publishing
}

@test "a hierarchical namespace judges conditions, links and exclusive renames" {
    cloud hns
    check_publishing
}

@test "Google judges conditions, links and exclusive renames" {
    cloud gs
    check_publishing
}

@test "Alibaba judges conditions, links and exclusive renames, and If-Match is refused" {
    cloud oss
    store_lacks=if-match check_publishing
}

@test "the folders that a PUT has implied go with their directories, and another program's stay" {
    cloud hns
    serve
    keys_are() { c sync flush && keys && [ "$(keys)" = "$1" ]; }
    for mode in fs cache; do
        uri=az://data/$mode bucket=top-$mode
        store put theirs/f small
        how=(--rw)
        [ $mode = cache ] || how=(--mode fs)
        c mount "${how[@]}" "$uri" ":/$bucket" "${params[@]}"
        [ $mode = cache ] || c trash keep ":/$bucket" 0
        for top in deleted removed moved; do answers 200 PUT $top/deep/f -T small; done
        c sync flush
        for key in deleted/deep/f theirs/f; do answers 204 DELETE $key; done
        rm -r "m/$bucket/removed"
        mv "m/$bucket/moved" "m/$bucket/new"
        until_ok 30 keys_are "new/ new/deep/ new/deep/f theirs/"
        for key in deleted removed moved; do answers 200 PUT $key -T small; done
        rmdir "m/$bucket/theirs"
        until_ok 30 keys_are "deleted moved new/ new/deep/ new/deep/f removed"
    done
}

@test "a time that is set before the upload of a PUT arrives, and no other" {
    cloud oss
    serve
    c mount --mode fs "$uri/fs" :/data "${params[@]}"
    c mount --rw "$uri/rw" :/first "${params[@]}"
    c sync pause :/data
    for key in touched plain; do bucket=data answers 200 PUT $key -T small; done
    for _ in new replaced; do bucket=first answers 200 PUT plain -T small; done
    touch -d @1000 m/data/touched
    c sync resume :/data
    c sync flush
    [ "$(for key in fs/touched fs/plain rw/plain; do store attributes $key; done | cut -d' ' -f4 | paste -sd' ')" = "1000000000000 0 0" ]
}

@test "a PUT and a copy keep the ACL of the blob that they replace" {
    cloud hns
    serve
    # shellcheck disable=SC2034
    sas=$(sdk sas rw)
    for key in {later,first}/{small,large,copy}; do store put "$key" other && restrict "$key"; done
    c mount --mode fs "$uri/later" :/later "${params[@]}" --param part_size=5MiB
    c mount --rw "$uri/first" :/first "${params[@]}" --param part_size=5MiB
    for bucket in later first; do
        for file in small large; do answers 200 PUT $file -T $file; done
        answers 200 PUT new -T small
        answers 200 PUT copy -H "x-amz-copy-source: $bucket/new"
        c sync flush
        holds $bucket/copy small
        for key in small large copy; do is_restricted $bucket/$key; done
        run ! is_restricted $bucket/new
    done
}

lists_without_heads() { # CLOUD
    local bucket=data before
    shown() { (cd m/data && find t -printf '%p %M %U:%G %l\n' -type f -printf '%p %T@\n' | sort && getfattr -d t/d/39 t/d/39/f); }
    cloud "$1"
    serve
    c mount --rw "$uri" :/data "${params[@]}"
    mkdir -p m/data/t/d/{10..39}
    echo x | tee m/data/t/d/{10..39}/{f,g} >/dev/null
    mkdir -m 2750 m/data/t/d/38/private
    ln -s f m/data/t/d/39/link
    chown 12:34 m/data/t/d/{38/private,39/f}
    chmod 600 m/data/t/d/39/f
    setfattr -n user.a -v b m/data/t/d/39{,/f}
    shown >written
    c umount --wait :/data
    c mount --rw "$uri" :/data "${params[@]}" --param max_staleness=1h
    before=$(wc -l <"$1.log")
    answers 200 GET ''
    [ "$(grep -o '/[fg]</Key>' body | wc -l)" = 60 ]
    tail -n +$((before + 1)) "$1.log" >listing.log
    run -1 grep -E '(/|%2F)[fg][ ?]' listing.log
    shown | diff written -
}

@test "Azure's listings give the attributes of objects" { lists_without_heads az; }
@test "the listings of a hierarchical namespace give the attributes of objects" { lists_without_heads hns; }
@test "Google's listings give the attributes of objects" { lists_without_heads gs; }
