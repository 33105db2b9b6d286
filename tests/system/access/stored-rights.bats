#!/usr/bin/env bats
# A restriction does not turn into a permission on its way through a store.
# run-bats: 12 s
load ../lib
load ../s3
load ../gateway

setup_file() { s3_install; }

@test "a bucket gets a mode that gives nobody what the file's ACL denies" {
    command -v setfacl >/dev/null || skip "needs setfacl"
    s3_start data
    attach --mode fs
    mount_data
    while read -r name mode acl; do
        install -m "$mode" /dev/null "m/$name"
        [ "$name" != later ] || c sync flush
        setfacl -m "$acl" "m/$name"
    done <<'END'
shared 600 u:4002:rw
barred 664 u:4002:-
limited 666 g:4002:r
later 644 u:4002:-
END
    c umount m
    c umount --wait :/data
    attach --mode fs
    c mount :/data m 3>&-
    [ "$(stat -c %a m/{shared,barred,limited,later} | xargs)" = "600 600 664 600" ]
}

mode_of() { c fs stat "$1" --json | jq -r '.. | .mode? // empty | match("[0-7]{3}\\b").string'; }

@test "a read-only attachment refuses a restriction that it cannot keep" {
    s3_start data
    echo salaries | s3_put data hr/list -
    attach
    for change in "chmod 600 :/data/hr/list" "chmod 700 :/data/hr" "chmod -R go= :/data/hr"; do
        # shellcheck disable=SC2086
        run -1 c fs $change
        has "the store cannot keep this restriction"
    done
    c fs chmod 777 :/data/hr/list
    c fs chmod 644 :/data/hr/list
    run -1 c fs chmod 640 :/data/hr/list
    [ "$(mode_of :/data/hr) $(mode_of :/data/hr/list)" = "755 644" ]
}

@test "the top directory keeps its restriction for the next attachment" {
    s3_start data
    attach
    c umount :/data
    run -1 c fs stat :/data
    attach
    c fs chmod 750 :/data
    c umount :/data
    attach --rw
    [ "$(mode_of :/data)" = 750 ]
    c fsck
}

@test "a restriction outlives new versions of the object, and forgetting" {
    s3_start data
    for name in secret uploaded marked plain; do echo one | s3_put data $name -; done
    attach
    c mount update --rw :/data # it reads no modes from the bucket
    c fs chmod 600 :/data/{secret,uploaded}
    c sync flush
    echo longer | s3_put data secret -
    c refresh :/data
    [ "$(c fs cat :/data/secret) $(mode_of :/data/secret)" = "longer 600" ]
    until_ok 20 c mount update --read-only :/data
    c fs setxattr :/data/marked user.a b
    run -0 c free -r --names :/data
    has "forgot 1 name"
    echo longest | s3_put data secret -
    c refresh :/data
    [ "$(c fs cat :/data/secret) $(mode_of :/data/secret)" = "longest 600" ]
    [ "$(mode_of :/data/uploaded) $(mode_of :/data/plain)" = "600 644" ]
    c fs xattr :/data/marked | grep user.a
    c umount -y :/data
    attach --rw
    [ "$(mode_of :/data/uploaded)" = 600 ]
    echo longer | s3_put data uploaded -
    c refresh :/data
    [ "$(c fs cat :/data/uploaded) $(mode_of :/data/uploaded)" = "longer 600" ]
}

@test "new content from cv or the gateway keeps a file's restriction" {
    s3_start data
    attach --rw
    echo longer >new
    for name in put stream cp copy s3 webhdfs; do
        echo one | c fs put - :/data/$name
        c fs chmod 600 :/data/$name
    done
    c fs put new :/copy
    c fs put new :/data/put
    c fs put - :/data/stream <new
    c fs cp :/copy :/data/cp
    c copy :/copy :/data
    curl -fsS --aws-sigv4 aws:amz:us-east-1:s3 --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" \
        -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' -T new "$AWS_ENDPOINT_URL/data/s3"
    curl -fsSL -T new "$AWS_ENDPOINT_URL/webhdfs/v1/data/webhdfs?op=CREATE&overwrite=true&delegation=$(c auth token local-s3)"
    for name in put stream cp copy s3 webhdfs; do echo "$name $(c fs cat :/data/$name) $(mode_of :/data/$name)"; done | tee found
    [ "$(grep -c ' longer 600$' found)" = 6 ]
    install -m 600 /dev/null here
    c fs get :/copy here
    [ "$(stat -c '%s %a' here)" = "7 600" ]
}
