#!/usr/bin/env bats
# Every new cluster is closed, to other hosts and to the accounts of its own. who-may.bats has all callers and ways in.
# run-bats: 25 s
load ../lib
load ../new-host

ID=0f8fad5b-d9cb-469f-a165-70867728950e
PEERS=(--peers 192.0.2.1:8996 --self 192.0.2.1:8996)

here() { on_new_host eval "$(declare -p ID PEERS); $1"; }
access_is() { cv cluster status --json | jq -ne "input.access == \"$1\""; }

format_by_hand() {
    as_account curvine cv-journal format --cluster $ID "${PEERS[@]}" "$@"
    as_account curvine cv-master format --cluster $ID "$@"
    as_account curvine cv-worker format --cluster $ID "$@"
}

first_and_other_host() {
    run -1 cv cluster init --cluster-id $ID "${PEERS[@]}"
    has "copy /etc/curvine/cluster.key from the first host"
    [ -z "$(ls -A /var/lib/curvine)" ]
    run -0 cv cluster init "${PEERS[@]}"
    has "copy /etc/curvine/cluster.key to the same place"
    [ "$(stat -c '%U:%G %a' /etc/curvine/cluster.key)" = "root:curvine 640" ]
    run -2 cv cluster init --open
    has "closes the cluster"
    start_services
    run -1 from_elsewhere cv fs ls :/
    has CV_KEY_NEEDED
    for check in network buckets versions; do
        run -3 from_elsewhere cv doctor $check
        has "the cluster is closed"
    done
    cv health
}

@test "cv cluster init makes the key on the first host, and another host needs it" { here first_and_other_host; }

started_directly() {
    format_by_hand
    for program in cv-journal cv-master cv-worker; do
        run -2 as_account curvine timeout 20 $program
        has "a new cluster is closed, and this host lacks its key"
    done
    cv auth init # without --closed
    start_services
    access_is closed
    run -1 from_elsewhere cv fs ls :/
    has CV_KEY_NEEDED
}

@test "daemons that were formatted by hand do not start without a key" { here started_directly; }

open_on_purpose() {
    as_account curvine cv-journal format --cluster $ID "${PEERS[@]}"
    cv cluster init --open
    [ ! -e /etc/curvine/cluster.key ]
    start_services
    from_elsewhere cv fs mkdir :/d
    as_account guest cv --cluster unix:/run/curvine/master.sock fs ls :/
    cv health
}

@test "an open cluster takes --open, and is healthy" { here open_on_purpose; }

open_since_before() {
    is_counted() { curl -sS http://127.0.0.1:9001/metrics | grep -x "curvine_master_open_to_network $1"; }
    format_by_hand --open
    rm /var/lib/curvine/*/first-access # as 0.7 formats
    start_services
    run -3 cv health
    advice_for() { { cv health --json || :; } | jq -r --arg code "$1" '.. | select(.code? == $code).action'; }
    advice_for OPEN_TO_NETWORK | grep "cv auth open"
    until_ok 30 is_counted 1
    cv auth open
    cv health
    until_ok 30 is_counted 0
}

@test "an older open cluster starts, but is not healthy until it is declared open" { here open_since_before; }

local_accounts() {
    cv cluster init --single
    start_services
    head -c 1M /dev/urandom | cv fs put - :/file
    run -1 as_account guest cv fs cat :/file
    has CV_NOT_ADMITTED
    advice=$(sed -n "s/.*'sudo \(usermod [^']*\)'.*/\1/p" <<<"$output" | head -n 1)
    if [ -z "$(no_fuse)" ]; then
        mkdir /run/{own,shared}
        cv mount :/ /run/own
        cv mount :/ /run/shared --allow-other
        run -1 as_account guest cat /run/own/file
        as_account guest cmp /run/shared/file /run/shared/file
    fi
    as_account guest env CURVINE_KEY="$(cv auth add guest)" cv fs cat :/file >/dev/null
    USER=guest sh -c "$advice"
    as_account guest cv fs cat :/file | cmp - <(cv fs cat :/file)
    run -1 as_account guest cv auth list
}

@test "a local account gets in by a mount, a key, or the command that its refusal names" { here local_accounts; }

named_master() {
    echo 'cluster: {masters: ["192.0.2.1:8995"]}' >>/etc/curvine/curvine.yaml
    cv cluster init "${PEERS[@]}"
    start_services
    run -1 as_account guest cv fs ls :/
    has "usermod -aG curvine-users"
    lacks "several masters"
    as_account member cv fs ls :/
    ip address add 2001:db8::1/128 dev lo
    as_account member cv --cluster '[2001:db8::1]:8995' fs ls :/
    run -1 as_account guest cv --cluster 192.0.2.1:8995,192.0.2.1:8994 fs ls :/
    has "several masters"
    has "auth add NAME"
}
finishing() {
    at_worker() { as_account "$1" cv-rights worker unix:/run/curvine/worker.sock "$inode"; }
    echo 'master: {feature_level_max: 14}' >>/etc/curvine/curvine.yaml
    cv cluster init --single
    start_services
    cv fs put /etc/passwd :/file
    stop master
    sed -i /feature_level_max/d /etc/curvine/curvine.yaml
    start_services master
    install -d /run/store
    head -c 1M /dev/urandom >/run/store/file
    chmod 644 /run/store/file
    until_ok 30 cv mount file:///run/store :/store
    inode=$(cv fs stat :/store/file --json | jq '.. | .inode? // empty')
    for name in guest member; do
        start $name setpriv --reuid $name --regid $name --init-groups cv-trespass session
        until_ok 20 test -s $name.log
    done
    until_ok 30 eval '[ "$(at_worker guest)" = r ]'
    until_ok 30 eval 'cv upgrade status | grep "all members know"'
    run -1 cv upgrade finish
    has "guest, uid 4002 on $HOSTNAME: cv-trespass, pid ${started[guest]}"
    lacks member
    as_account guest cv fs cat :/file | cmp - /etc/passwd
    run -0 cv upgrade finish --force
    has "raised the feature level from 14"
    run -1 as_account guest cv fs cat :/file
    has CV_NOT_ADMITTED
    until_ok 30 grep "refused connect (cv-trespass)" master.log # its open connection has ended
    until_ok 30 eval '[ -z "$(at_worker guest)" ]'
    [ "$(at_worker member)" = r ]
}

@test "the group also admits an account that names the master by this host's own address" { here named_master; }
@test "cv upgrade finish names the accounts that would lose access, and then begins the rule" { here finishing; }
