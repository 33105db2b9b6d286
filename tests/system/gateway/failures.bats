#!/usr/bin/env bats
# cv-gateway on attached stores, and while processes die.
# run-bats: 35 s
load ../lib
load ../gateway

multipart_in_store() { # OPTION...
    up
    mkdir store
    c mount "file://$PWD/store" :/b "$@"
    cases multipart store
    c sync flush
    [ "$(echo store/.curvine-upl* store/*)" = "store/.curvine-upl* store/d store/late store/uneven" ]
    c fsck
}

@test "in mode fs the store gets the object, and no part" {
    multipart_in_store --mode fs
}

@test "with --rw the store gets the object, and no part" {
    multipart_in_store --rw
}

@test "the leader is killed during a multipart upload, without an error" {
    up --masters 3
    c fs mkdir :/b
    node=-$(answer_of 20 leading_master)
    cases leader_dies "$(pid_of "master${node%-1}")" "$(pid_of "journal${node%-1}")"
}

@test "where masters acknowledge early, a change of leader fails every request of the key that was under way" {
    up --masters 3
    c mount --mode scratch --ack-mode applied :/b
    node=-$(answer_of 20 leading_master)
    cases acknowledgement_lost "$(pid_of "master${node%-1}")" "$(pid_of "journal${node%-1}")"
}

@test "the gateway is killed: no half object is seen, and the upload goes on" {
    up
    c fs mkdir :/b
    cases gateway_dies "$(pid_of gateway)"
}
