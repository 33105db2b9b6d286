# run-bats: 45 s, long
# After force-new-cluster the hosts that were given up for lost come back, all at once, as a majority of the old cluster: nobody
# may work with it who can know better.
load ../lib
load ../masters
load ../health

eval "lib_$(declare -f teardown)"
teardown() {
    [ ! -d mnt ] || fusermount3 -u -z mnt 2>/dev/null || umount -l mnt 2>/dev/null || true
    lib_teardown
}

found_three() {
    local n peers=
    make_nodes 3
    for n in 1 2 3; do peers+=${peers:+,}127.0.0.1:${jport[$n]}/${mport[$n]}; done
    for n in 1 2 3; do
        cv-journal format -c "n$n/node.yaml" --cluster $CLUSTER --peers "$peers" --self "127.0.0.1:${jport[$n]}"
        cv-master --config "n$n/node.yaml" format --cluster $CLUSTER
        start_node "$n"
    done
    own
    cvc fs mkdir :/before
}

# Node 1 goes on alone; the others are down.
force_one() {
    local n
    for n in 1 2 3; do kill_node "$n"; done
    cv-journal force-new-cluster -c n1/node.yaml --keep "$(cv-journal check -c n1/node.yaml --json | jq -r .node)" --yes $CLUSTER
    start_node 1
    until_ok 20 cvc fs mkdir :/forced
}

at() {
    local n=$1
    shift
    cv --cluster "127.0.0.1:${mport[$n]}" "$@"
}

@test "hosts that were given up for lost serve nobody when they come back" {
    found_three
    force_one
    start_node 2
    start_node 3
    # Names are made until both know that they were left behind, and after that.
    make_name() { cvc fs mkdir ":/after$1" && echo "after$1" >>made || echo "after$1" >>refused; }
    make_name_and_look() { make_name "$EPOCHREALTIME"; both_left; }
    until_ok 30 make_name_and_look
    for i in 1 2 3 4 5 6 7 8 9; do make_name "$i"; done
    [ ! -e refused ]
    at 1 fs ls :/ >names
    while read -r name; do grep -F "$name" names; done <made
}

two_serve() {
    cvc cluster status >said && return 1
    grep "two clusters serve" said
}

both_left() {
    cvc node list >nodes || true
    [ "$(grep -c "left behind" nodes)" = 2 ]
}

# Each client that reaches all of them tells them.
left_behind() {
    cvc fs stat :/after1
    cv-journal whose -c "n$1/node.yaml" # it runs, whatever else
    grep "continues as incarnation 2 without this node" "j$1.log"
}

@test "two clusters that cannot reach each other: status says so, clients choose the later one and end the other" {
    found_three
    sed -i "s/  port: ${jport[1]}/  port: $(free_port)/" n1/node.yaml # where the others do not look
    force_one
    start_node 2
    start_node 3
    # Who reaches only those that were given up cannot know.
    until_ok 20 cv --cluster "127.0.0.1:${mport[2]},127.0.0.1:${mport[3]}" fs mkdir :/given-up
    until_ok 10 two_serve
    raised TWO_CLUSTERS "two clusters serve" "cv-journal rejoin"
    advice_for TWO_CLUSTERS >advice
    grep "incarnation 2 at 127.0.0.1:${mport[1]} counts" said
    grep "cv-journal rejoin --incarnation 2" said
    [ "$(raft_json | jq .incarnation)" = 2 ]
    # Who reaches all of them takes the later one, and tells the others, who are told for good.
    for i in 1 2 3; do cvc fs mkdir ":/after$i"; done
    for i in 1 2 3; do at 1 fs stat ":/after$i"; done
    until_ok 30 left_behind 2
    until_ok 30 left_behind 3
    run -3 cvc cluster status
    has "left behind"
    lacks "two clusters serve"
    raised MASTER_LEFT_BEHIND "a master was left behind" "cv-master rejoin"
    stop_node 2
    stop_node 3
    start_node 2
    start_node 3
    until_ok 10 both_left
    run ! cv --timeout 3s --cluster "127.0.0.1:${mport[2]},127.0.0.1:${mport[3]}" fs mkdir :/still
    has "the cluster continues without the masters at 127.0.0.1:${mport[2]}"
    type_advice 2 "$(cat advice)"
    mend MASTER_LEFT_BEHIND 3
    healthy
    [ "$(raft_json | jq .incarnation)" = 2 ]
}

@test "a worker keeps the newest incarnation: it serves no cluster that was given up, also when nobody else is there" {
    found_three
    printf '%s\n' "worker:" "  dirs: ['[SSD:300MiB]$PWD/worker']" "  listen: 127.0.0.1" "  advertise: 127.0.0.1" "  port: $(free_port)" \
        "  http_port: 0" "  reserve_bytes: 1MiB" >>n1/node.yaml
    mkdir worker
    cv-worker --config n1/node.yaml format --cluster $CLUSTER
    start worker cv-worker --config n1/node.yaml
    until_ok 20 grep "registered with the master" worker.log
    force_one
    until_ok 20 grep "^$CLUSTER 2$" worker/incarnation
    stop worker
    kill_node 1
    start_node 2
    start_node 3
    until_ok 20 cv --cluster "127.0.0.1:${mport[2]},127.0.0.1:${mport[3]}" fs mkdir :/given-up # nobody there has heard
    : >worker.log
    start worker cv-worker --config n1/node.yaml
    until_ok 20 left_behind 2
    run ! grep "registered with the master" worker.log
    start_node 1
    until_ok 20 grep "registered with the master at 127.0.0.1:${mport[1]}" worker.log
}

moved() {
    mkdir mnt/moved 2>/dev/null # fails where it is already
    at 1 fs stat :/moved
}

@test "a mount that was up all the time goes over to the later incarnation" {
    local why=$(no_fuse) n
    [ -z "$why" ] || skip "$why"
    found_three
    sed -i "s/  port: ${jport[1]}/  port: $(free_port)/" n1/node.yaml
    mkdir mnt
    start fuse cv-fuse --config n1/node.yaml :/ "$PWD/mnt"
    until_ok 20 test -d mnt/before
    for n in 1 2 3; do kill_node "$n"; done
    start_node 2
    start_node 3
    until_ok 20 mkdir mnt/given-up
    cv-journal force-new-cluster -c n1/node.yaml --keep "$(cv-journal check -c n1/node.yaml --json | jq -r .node)" --yes $CLUSTER
    start_node 1
    until_ok 30 moved
    mkdir mnt/here && at 1 fs stat :/here
    until_ok 30 left_behind 2
    umount mnt
    stop fuse
}
