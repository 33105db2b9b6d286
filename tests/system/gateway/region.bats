#!/usr/bin/env bats
# One cluster is the store of another. "m" is a mount of the first, "far" one of the second.
# run-bats: 35 s
load ../lib
load ../s3
load ../gateway

setup_file() { s3_install; }

second() { cv --dir "$CLUSTER/2" "$@" 3>&- ; }
tree_of() { find "$1" -printf '%P %y %m %U:%G %l\n' -type f -printf '%P %s\n' | sort; }

link_up() {
    start link "$CV_TOOLS/cv-far" --listen "$link" --to "${AWS_ENDPOINT_URL##*:}" --ms 0 --mib 1000
    until_ok 20 is_listening "$link"
}

# The first has :/data already.
two_regions() { # OPTION...
    needs_root "files of other owners"
    mount_data
    fill m/d
    link=$(free_port)
    link_up
    CLUSTER=$CLUSTER/2 cluster_start --capacity 256MiB
    second mount s3://data :/data --param endpoint="http://127.0.0.1:$link" --param part_size=5MiB "$@"
    [[ $* != *"--mode fs"* ]] || second trash keep :/data 24h
    mkdir far
    second mount :/data far
}

scratch() {
    up
    c mount --mode scratch :/data
}

fill() { # DIRECTORY
    mkdir -p "$1"/{closed,empty}
    echo private >"$1/secret"
    seq 5000 >"$1/closed/file"
    head -c 6M /dev/zero >"$1/large"
    ln -s secret "$1/link"
    chmod 600 "$1"/{secret,large}
    chmod 700 "$1/closed"
    chown -h 1234:56 "$1"/{secret,large,link,closed}
    sync "$1"
}

rights_cross() {
    tree_of m/d >wanted
    tree_of far/d | diff wanted -
    mv far/d far/e
    fill far/new
    second sync flush :/data
    tree_of m/e | diff wanted -
    tree_of m/new | diff wanted -
    [ ! -e m/d ]
    chmod 640 far/e/secret
    ln -sf large far/e/link
    echo more >>far/e/large
    rm -r far/new
    second sync flush :/data
    diff <(tree_of far/e) <(tree_of m/e)
    [ "$(ls m)" = e ]
    [ -z "$(find m -maxdepth 1 -type f -perm /077)" ] # what the trash of the second keeps
}

@test "modes, owners and symlinks cross with --rw" {
    scratch
    two_regions --rw
    time=$(stat -c %y m/d/secret)
    rights_cross
    [ "$(stat -c %y m/e/secret)" = "$time" ]
}

# bats test_tags=long
@test "modes, owners and symlinks cross to a bucket of the first cluster" {
    s3_xattrs=1 s3_start data
    attach --rw
    two_regions --rw
    rights_cross
}

# bats test_tags=long
@test "modes, owners and symlinks cross in mode fs, which works on while the link is down" {
    scratch
    two_regions --mode fs --param fence=1s
    rights_cross
    cat far/e/secret
    stop link KILL
    [ "$(second fs cat :/data/e/secret)" = private ]
    (umask 077 && echo meanwhile >far/e/new)
    [ ! -e m/e/new ]
    link_up
    until_ok 60 second sync flush :/data
    [ "$(stat -c %a m/e/new) $(cat m/e/new)" = "600 meanwhile" ]
}

# bats test_tags=long
@test "a reader sees the rights, and their changes" {
    scratch
    two_regions
    diff <(tree_of m/d) <(tree_of far/d)
    chmod 400 m/d/closed/file
    second refresh :/data
    diff <(tree_of m/d) <(tree_of far/d)
}

@test "a key that cannot give files away keeps them private, and so does any client's copy" {
    scratch
    c fs chmod 777 :/data
    c auth add far --role read-write --as 77:77 --file key
    params=(--param access_key="$(cut -d: -f1 key)" --param secret_key="$(cut -d: -f2 key)")
    two_regions --rw "${params[@]}"
    install -m 440 -o 5 -g 6 exports far/mine
    second sync flush :/data
    [ "$(stat -c '%a %u' m/mine)" = "600 77" ]
    run -0 "$CV_TOOLS/cv-ufs" "${params[@]}" --param endpoint="$AWS_ENDPOINT_URL" s3://data attributes mine
    has "440 5 6 "
    S3_ENDPOINT=$AWS_ENDPOINT_URL S3_ACCESS=$AWS_ACCESS_KEY_ID S3_SECRET=$AWS_SECRET_ACCESS_KEY \
        s3_curl data/copy -X PUT -H 'x-amz-copy-source: data/d/secret'
    [ "$(stat -c %a m/copy)" = 600 ]
}

@test "the guide works as it stands" {
    up
    c fs mkdir :/shared
    c fs put exports :/shared/file
    CLUSTER=$CLUSTER/2 cluster_start --capacity 256MiB
    "$CV_ROOT/tests/support/manual-part" regions | sed -n 's/^    //p' |
        sed "s/^cv auth/c auth/; s/^cv/second/; s|https://GATEWAY:9900|$AWS_ENDPOINT_URL|" >typed
    eval "$(cat typed)"
    second fs cat :/shared/file | cmp - exports
}

# Readers of many expired directories begin a flat listing, which has no entries for directories.
renewed_tree_keeps_rights() {
    mkdir -p m/set/d{10..29}/sub m/set/d{10..14}/sub/empty
    touch m/set/d{10..29}/sub/f
    "$@"
    second refresh :/data
    second fs ls -R :/data >/dev/null
    chmod 700 m/set/*/sub
    "$@"
    second mount update :/data --param max_staleness=3s
    sleep 3.1 # the promise itself
    [ "$(stat -c %a far/set/d{29..10}/sub | uniq)" = 700 ]
    stat far/set/d{14..10}/sub/empty >/dev/null
}

# bats test_tags=long
@test "the modes of directories cross in the renewal of a tree" {
    scratch
    two_regions --rw
    renewed_tree_keeps_rights sync m/set
}

# bats test_tags=long
@test "the modes of directories cross in a renewal between two clusters that share a bucket" {
    s3_xattrs=1 s3_start data
    attach --mode fs
    mount_data
    CLUSTER=$CLUSTER/2 cluster_start --capacity 256MiB
    second mount s3://data :/data "${s3_params[@]}" --rw
    mkdir far
    second mount :/data far
    renewed_tree_keeps_rights c sync flush :/data
}
