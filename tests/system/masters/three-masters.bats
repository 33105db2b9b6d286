#!/usr/bin/env bats
# cv local up --masters 3: three journals and three masters in one directory. Any one may die, and status says so.
# run-bats: 50 s
load ../lib

setup() {
    cd "$BATS_TEST_TMPDIR"
    declare -gA started=()
    cluster_new
}

teardown() {
    [ -n "$BATS_TEST_COMPLETED" ] || tail -n 15 "$CLUSTER"/log/* || true
    cluster_remove
    end_started
}

# Which of the nodes (1, 2, 3) leads.
leader() {
    c node list -o json | jq -ne '[input[] | select(.role == "master").state] | index("leading") | values + 1'
}

status_is() {
    [ "$(c cluster status -o json | jq -r .status)" = "$1" ]
}

# One leads, two follow, of the masters and of the journals, and all know the same term.
all_in_place() {
    local nodes
    nodes=$(c node list -o json)
    [ "$(jq -r '[.[] | select(.role == "master").state] | sort | join(" ")' <<< "$nodes")" = "following following leading" ] &&
        [ "$(jq -r '[.[] | select(.role == "journal").state] | sort | join(" ")' <<< "$nodes")" = "follower follower leader" ] &&
        [ "$(jq -r '[.[] | select(.role != "worker").term] | unique | length' <<< "$nodes")" = 1 ]
}

@test "three masters: one dies and the service goes on, all stop and come back" {
    cluster_start --masters 3
    until_ok 10 status_is OK
    until_ok 10 all_in_place
    run -2 cv local up --dir "$CLUSTER" --masters 5
    has "is there, with 3"
    c fs mkdir :/before

    # Both parts of the node that leads.
    node=$(answer_of 20 leader)
    suffix=$([ "$node" = 1 ] || echo "-$node")
    kill -9 "$(pid_of "journal$suffix")" "$(pid_of "master$suffix")"
    c fs mkdir :/after
    until_ok 10 status_is "DEGRADED: a master is down"
    run -3 c cluster status -o json
    [ "$(jq -r .action <<< "$output")" = "start it: cv local up --dir $CLUSTER" ]
    run -3 cv local status --dir "$CLUSTER"
    [ "$(grep -c stopped <<< "$output")" = 2 ]
    cluster_start
    until_ok 10 status_is OK

    # No majority: it is said, and an end of it is an end.
    kill -9 "$(pid_of journal)" "$(pid_of journal-2)"
    until_ok 10 status_is "DOWN: nobody leads"
    run -4 c cluster status
    run -4 cv --dir "$CLUSTER" --timeout 2s fs ls :/
    has "there is no leader, though 3 of 3 masters answer"
    has "raft status"
    cluster_start

    cv local down --dir "$CLUSTER"
    cluster_start --masters 3
    run -0 c fs ls :/ -o json
    [ "$(jq -r '[.[].name] | join(" ")' <<< "$output")" = "after before" ]
}

silent() {
    [ "$(c raft status -o json | jq -r --arg id "$id" '.members[] | select(.node == $id).role')" = silent ]
}

masterless() { c raft status | grep -q "cannot lead"; }

heard() {
    [ "$(c raft status -o json | jq '[.members[] | select(.last_contact != null and .last_contact < 400)] | length')" = 3 ]
}

# bats test_tags=long
@test "a member that is gone: it has not caught up, a flush waits for nobody, and what cannot be is refused before anything is done" {
    cluster_start --masters 3
    until_ok 10 all_in_place
    run -0 c raft wait-caught-up
    follower=$(($(answer_of 20 leader) % 3 + 1))
    suffix=$([ "$follower" = 1 ] || echo "-$follower")
    id=$(c raft status -o json | jq -r --arg a "127.0.0.1:$(sed -n '/^journal/,/^master/s/  port: //p' \
        "$CLUSTER/curvine$suffix.yaml")" '.members[] | select(.address == $a).node')

    # Its journal has every entry, but it could not take over.
    kill -9 "$(pid_of "master$suffix")"
    until_ok 10 masterless
    run -1 c raft wait-caught-up "$id" --timeout 1s
    has "its master is not running, or still applies the log"

    # It has every entry the leader has, and is not there. Who goes on to the next host would stop the cluster.
    kill -9 "$(pid_of "journal$suffix")"
    run -1 c raft wait-caught-up "$id" --timeout 2s
    has "wait until $id has caught up: it does not answer the leader"
    has "raft status"
    [ "$(grep -c "^cv raft" <<< "$output")" = 1 ]
    until_ok 10 silent
    term=$(c raft status -o json | jq .term)
    run -4 c raft transfer "$id"
    has "cannot lead: it does not answer the leader: Connection refused"
    [ "$(c raft status -o json | jq .term)" = "$term" ]
    run -3 timeout $((30 * ${CV_PATIENCE:-1})) cv --dir "$CLUSTER" --timeout 1h raft snapshot
    [ "$(grep -c "is on disk" <<< "$output")" = 2 ]
    has "failed: Connection refused"
    cluster_start
    run -0 c raft wait-caught-up "$id" --timeout $((20 * ${CV_PATIENCE:-1}))s
    until_ok 10 heard

    # Suspended: it keeps its connections and says nothing, and nobody waits for it (tests/bench/figures-waits: how long).
    stopped=($(pid_of "journal$suffix") $(pid_of "master$suffix"))
    kill -STOP "${stopped[@]}"
    timeout $((30 * ${CV_PATIENCE:-1})) cv --dir "$CLUSTER" --timeout 1h raft transfer --dry-run >/dev/null
    run -3 timeout $((30 * ${CV_PATIENCE:-1})) cv --dir "$CLUSTER" --timeout 1h raft snapshot
    kill -CONT "${stopped[@]}"
    has "no answer in time; see: cv cluster status"
    until_ok 10 heard
    run -0 c raft snapshot

    # Two are left: neither goes, and the leader is not made to hand over for nothing; asked for a plan, the same is said.
    run -0 c raft demote "$id"
    until_ok 10 status_is "DEGRADED: two voters, the loss of either stops all changes"
    run -0 c raft remove "$id"
    until_ok 10 status_is "DEGRADED: a master's journal is no member"
    [ "$(c node list -o json | jq '[.[] | select(.role == "master" and .state == "outside")] | length')" = 1 ]
    before=$(c raft status -o json | jq -r '.leader, .term')
    for how in demote "demote -n" remove "remove -n"; do
        run -1 c raft $how "$(head -n 1 <<< "$before")"
        has "one of two full voters"
        has "raft add HOST:PORT first, or use --force"
    done
    [ "$(c raft status -o json | jq -r '.leader, .term')" = "$before" ]
    address=127.0.0.1:$(sed -n '/^journal/,/^master/s/  port: //p' "$CLUSTER/curvine$suffix.yaml")
    run -0 c raft add "$address" # whose master serves at another port than most
    has "clients will look for the master beside $id at 127.0.0.1:8995, and"
    has "raft set-addr $id $address --clients HOST:PORT"
    run -0 c raft set-addr "$id" "$address" --clients \
        127.0.0.1:"$(sed -n '/^master/,/^worker/s/  port: //p' "$CLUSTER/curvine$suffix.yaml")"
    lacks "clients will look"
    run -2 c raft add 127.0.0.1:99999
    has "expected host:port"
    run -2 c raft add
    has "the address of which journal?"
    run -2 c raft replace "$id"
    has "which member, and the address of the journal in its place?"
}
