#!/usr/bin/env bats
# A restriction does not turn into a permission on its way through a store.
# run-bats: 6 s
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
