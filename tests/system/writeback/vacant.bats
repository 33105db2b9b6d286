#!/usr/bin/env bats
# In a writable attachment, a directory that a mount has outlives the objects that another tool deletes.
# run-bats: 30 s
load ../lib
load ../s3
load ../writeback

publish() { # KEY...: each object has its key as content
    for key; do printf %s "$key" | s3_put data "$key" -; done
}

objects() { # markers too
    s3_curl 'data?list-type=2' | grep -oP '(?<=<Key>)[^<]*' | LC_ALL=C sort | paste -sd ' '
}

objects_are() {
    saved
    diff <(objects) - <<<"$1"
}

names() { # DIRECTORY...
    find "${@/%//}" -mindepth 1 -printf '%P\n' 2>&1 | sort | paste -sd ' '
}

names_are() { # NAMES DIRECTORY...
    [ "$(names "${@:2}")" = "$1" ]
}

# The mount "top" has a/b as its root, and descriptor 7 stands for the working directory a/b/c.
begin() { # OPTION...
    s3_start data
    publish README a/b/old a/b/c/old
    attach --param max_staleness=1h "$@"
    mkdir top
    c mount :/s/a/b top
    exec 7<m/a/b/c
    names_are "c c/old old" top
}

delete_below() { # PREFIX
    saved
    for key in $(objects); do [[ $key != "$1"* ]] || s3_delete data "$key"; done
    until_ok 20 eval "c refresh :/s && [ ! -e m/$1 ]" # a saved file stays in the queue for a moment
    until_ok 20 names_are "" top /dev/fd/7
}

finish() {
    exec 7<&-
    c fsck
}

shows_new_objects() { # OPTION...
    begin "$@"
    delete_below a/
    names_are README m
    kill_and_start master 7<&-
    objects_are README

    publish a/b/new a/b/c/new
    until_ok 45 names_are new /dev/fd/7 # without cv refresh
    [ "$(cat m/a/b/c/new)" = a/b/c/new ]
    c refresh :/s
    [ "$(cat top/new)" = a/b/new ]
    objects_are "README a/b/c/new a/b/new"
    finish
}

takes_writes() { # OPTION...
    begin "$@"
    delete_below a/
    echo 1 >/dev/fd/7/created
    [ "$(cat m/a/b/c/created top/c/created | xargs)" = "1 1" ]
    objects_are "README a/b/c/created"

    delete_below a/
    echo 2 >m/moved
    mv m/moved /dev/fd/7/
    objects_are "README a/b/c/moved"

    delete_below a/
    mkdir top/new
    objects_are "README a/b/new/"

    delete_below a/
    mkdir -p m/a/b
    mkdir -m 700 m/a/b/c
    [ "$(stat -c %a top/c)" = 700 ]
    echo 3 >m/a/b/c/f
    [ "$(cat /dev/fd/7/f)" = 3 ]
    objects_are "README a/ a/b/ a/b/c/ a/b/c/f"
    rm -r m/a
    objects_are README
    finish
}

is_in_no_way() { # OPTION...
    begin "$@"
    publish a/f emptied/f emptied/d/f
    s3_curl data/a/ -X PUT -H "Content-Length: 0"
    c refresh :/s
    names m
    s3_delete data emptied/d/f
    delete_below a/b/
    rm m/emptied/f
    objects_are "README a/ a/f emptied/" # as for any directory that a program empties
    rmdir m/emptied

    mv m/a m/z
    objects_are "README z/ z/f"
    echo 1 >top/g
    objects_are "README z/ z/b/g z/f"

    delete_below z/b/
    rm -r m/z
    objects_are README

    publish {file,renamed,parent}/d/f
    s3_curl data/parent/ -X PUT -H "Content-Length: 0"
    c refresh :/s
    names m
    for key in {file,renamed,parent}/d/f; do s3_delete data "$key"; done
    until_ok 20 eval 'c refresh :/s && names_are "README parent" m'
    echo 2 >m/file
    mkdir m/one m/two
    mv -T m/one m/renamed
    mv -T m/two m/parent
    names_are "README file parent renamed" m
    objects_are "README file parent/ renamed/"
    finish
}

@test "with --rw, a mount and a working directory outlive their objects, and show the new ones" {
    shows_new_objects --rw
}

@test "in mode fs, a mount and a working directory outlive their objects, and show the new ones" {
    shows_new_objects --mode fs
}

@test "with --rw, a write into a directory without objects reaches the bucket, and adds no marker" {
    takes_writes --rw
}

@test "in mode fs, a write into a directory without objects reaches the bucket, and adds no marker" {
    takes_writes --mode fs
}

@test "with --rw, a hidden directory moves with its parent, and blocks no name and no rmdir" {
    is_in_no_way --rw
}

@test "in mode fs, a hidden directory moves with its parent, and blocks no name and no rmdir" {
    is_in_no_way --mode fs
}

@test "listings alone hide the directory of a bucket that was written, and a failed mkdir leaves it hidden" {
    s3_start data
    s3_proxy --method PUT --path /a/ --count 100000 --status 403 --code AccessDenied
    s3_params[1]=endpoint=$s3_proxy_endpoint
    publish a/b/old
    attach --rw --param max_staleness=0
    mkdir top
    c mount :/s/a/b top
    echo 1 >m/README
    names_are old top
    s3_delete data a/b/old
    until_ok 20 eval 'names m; [ ! -e m/a ]'
    names_are "" top
    run -1 mkdir m/a
    has "Permission denied"
    names_are README m
    publish a/b/new
    until_ok 20 names_are new top
    objects_are "README a/b/new"
}

@test "a write brings back the deleted directories of an attached directory" {
    up
    mkdir -p store/a/b top
    for mode in --rw "--mode fs"; do
        # shellcheck disable=SC2086
        c mount "file://$PWD/store" :/s $mode
        c mount :/s/a/b top
        rm -r store/a
        c refresh :/s
        [ -z "$(c fs ls -1 :/s)" ]
        echo new >top/f
        saved
        [ "$(cat store/a/b/f)" = new ]
        c umount top
        c fsck
        c umount --yes :/s
    done
}

@test "a PUT through the gateway fills the mounted directory" {
    s3_start data
    up --gateway >exports
    # shellcheck disable=SC1091
    . ./exports
    mkdir top
    for mode in --rw "--mode fs"; do
        publish README a/b/old
        # shellcheck disable=SC2086
        c mount s3://data :/data "${s3_params[@]}" $mode
        c mount :/data/a/b top
        s3_delete data a/b/old
        c refresh :/data
        S3_ENDPOINT=$AWS_ENDPOINT_URL S3_ACCESS=$AWS_ACCESS_KEY_ID S3_SECRET=$AWS_SECRET_ACCESS_KEY S3_REGION=us-east-1 \
            publish a/b/new
        [ "$(cat top/new)" = a/b/new ]
        objects_are "README a/b/new"
        s3_delete data a/b/new
        c umount top
        c fsck
        c umount --yes :/data
    done
}
