#!/usr/bin/env bats
# Provisional changes of a mount whose key is confined to a subtree.
# run-bats: 8 s
load ../lib
load ../masters
load ../keys

@test "a confined key's changes are provisional, and are replayed after a crash of the cluster" {
    found 1 --closed
    cvc fs mkdir -p :/team/old
    cvc auth add team --subtree :/team --file team.key
    mount_as team :/team
    touch team.mnt/old/{first,gone}
    kill -STOP "${started[j1]}"
    timeout 10 rm team.mnt/old/gone
    stop m1 KILL
    stop j1 KILL
    start_node 1
    echo new >team.mnt/old/new
    [ "$(cvc fs ls -1 :/team/old | xargs)" = "first new" ]
}
