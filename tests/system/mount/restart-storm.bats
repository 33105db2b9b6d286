#!/usr/bin/env bats
# The daemon of a mount is restarted and killed many times, under programs that check everything.
# run-bats: 240 s, long
load ../lib
load ../own-cluster
load ../restart

@test "50 restarts and 200 kills, also during recovery and failovers: no hang, no wrong byte, no doubled change" {
    up --masters 3
    storm 50 200 4
}

@test "restarts and kills with the least bounds: no hang, no wrong byte, no doubled change" {
    up
    CV_TEST_BOUNDS=client_changes=2,client_reassert_files=1,client_reasserts=1,own_changes=2,own_message_changes=1,meta_own_ids=3 storm 5 40 0
}
