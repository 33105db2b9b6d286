#!/usr/bin/env bats
# A cluster of 0.7 is upgraded host by host, with the commands of docs/operating/upgrading.md. It goes back to that release,
# is upgraded again, and gets the new feature level. All the while, programs keep files open and compare every byte, and may see no error.
# A job rotates checkpoints through the mount that is upgraded last, and the bucket must always have a whole one.
# run-bats: 200 s, once
#
# A host has its own mounts, boot id, loopback address and directory hN, where bin holds the installed programs.
load ../system/lib
load ../system/s3
load checkpoints

ID=0f8fad5b-d9cb-469f-a165-70867728950e
RUNS=([1]="journal master worker fuse" [2]="journal master worker" [3]="journal master worker" [4]="worker gateway fuse" [5]="fuse")
PLACES=(plain behind through)

setup_file() {
    s3_install
    OLD=$("$CV_ROOT/tests/compat/build-release" 3>&-)
    export OLD
}

teardown() {
    local n
    mkdir -p "$CV_ROOT/build/upgrade"
    cp ./*.log "$CV_ROOT/build/upgrade" || true
    [ -n "$BATS_TEST_COMPLETED" ] || { head -n 20 load-*.log job.log watcher.log; c --timeout 5s health; echo "all logs are in build/upgrade"; } || true
    for n in 1 4 5; do
        [ -n "${started[fuse$n]:-}" ] || continue
        signal_mount KILL "${started[fuse$n]}" || true
        on $n umount --no-canonicalize --force --lazy "$PWD/mnt$n" || true
    done
    end_started
}

# ---- hosts

enter() { exec nsenter --mount --target "${started[host$1]}" env -C "$PWD" PATH="$PWD/h$1/bin:$PATH" CURVINE_CONFIG="$PWD/h$1/curvine.yaml" "${@:2}"; }
on() { (enter "$@" </dev/null 3>&-); }
c() { on 1 cv "$@"; }
mount_of() { echo "/proc/${started[host$1]}/root$PWD/mnt$1"; }
install_on() { cp --remove-destination "$2"/cv* "h$1/bin"; }

boot() {
    local home=$PWD/h$1 address=127.0.0.$1
    mkdir -p "$home"/{bin,run}
    install_on "$1" "$OLD"
    cat >"$home/curvine.yaml" <<-END
	cluster: {masters: ["127.0.0.1:$master_port", "127.0.0.2:$master_port", "127.0.0.3:$master_port"], run_dir: $home/run}
	journal: {dir: $home/journal, listen: $address, port: $journal_port, http_port: 0}
	master: {dir: $home/master, listen: $address, port: $master_port, http_port: 0, replicas: 2, block_bytes: 1MiB}
	worker: {dirs: ["[SSD:512MiB]$home/worker"], listen: $address, advertise: $address, port: $worker_port, http_port: 0, host: host$1}
	gateway: {listen: "127.0.0.1:$gateway_port", http_port: 0}
	END
    cat /proc/sys/kernel/random/uuid >"$home/boot_id"
    start "host$1" unshare --mount sh -c 'mount --bind "$0" /proc/sys/kernel/random/boot_id && exec sleep infinity' "$home/boot_id"
    until_ok 20 on "$1" cmp "$home/boot_id" /proc/sys/kernel/random/boot_id
}

start_daemon() { start "$2$1" enter "$1" "cv-$2" "${@:3}"; } # HOST KIND

start_mount() {
    start_daemon "$1" fuse :/ "$PWD/mnt$1"
    until_ok 30 test -d "$(mount_of "$1")/plain"
}

workers_are_up() { c node list --json | jq -ne '[input[] | select(.role == "worker" and .state == "up")] | length == 4'; }

start_cluster() {
    local n kind voters
    master_port=$(free_port) journal_port=$(free_port) worker_port=$(free_port) gateway_port=$(free_port)
    mkdir mnt{1,4,5}
    for n in 1 2 3 4 5; do boot $n; done
    c auth init --closed
    for n in 2 3 4; do cp h1/cluster.key h$n; done
    for n in 1 2 3 4; do
        for kind in journal master worker; do
            [[ ${RUNS[n]} == *$kind* ]] || continue
            voters=()
            [ $kind != journal ] || voters=(--peers "$(echo 127.0.0.{1,2,3}:"$journal_port" | tr ' ' ,)" --self "127.0.0.$n:$journal_port")
            on $n cv-$kind format --cluster $ID "${voters[@]}"
            start_daemon $n $kind
        done
    done
    until_ok 60 workers_are_up
    c auth add hosts --file h5/client.key
    c fs mkdir :/plain
    c mount s3://behind :/behind --mode fs "${s3_params[@]}" --param fence=3s
    c mount s3://through :/through --rw "${s3_params[@]}" --param fence=3s
    c mount s3://run :/run --mode fs "${s3_params[@]}" --param fence=3s
    c mount s3://cold :/cold "${s3_params[@]}"
    start_daemon 4 gateway
    for n in 1 4 5; do start_mount $n; done
}

# ---- the manual

restart() { # HOST UNIT...
    local kind
    for kind in "${@:2}"; do
        kind=${kind#cv-}
        [[ ${RUNS[$1]} == *$kind* ]] || continue
        stop "$kind$1"
        [ "$stopped" = 0 ]
        start_daemon "$1" "$kind"
    done
}

runs_installed() { # HOST
    local kind pid
    for kind in ${RUNS[$1]}; do
        pid=${started[$kind$1]}
        [ "$kind" != fuse ] || pid=$(daemon_of "$pid")
        [ "/proc/$pid/exe" -ef "h$1/bin/cv-$kind" ] || { echo "host $1 still runs the previous cv-$kind"; return 1; }
    done
}

roll() { # PROGRAMS HOST...
    local n words
    for n in "${@:2}"; do
        while read -ra words; do
            echo "$(date +%T) host$n# ${words[*]}"
            case ${words[*]} in
            "apt install "*)
                install_on "$n" "$1"
                # As the package does. A busy mount may refuse, and the manual says to repeat the command.
                [[ ${RUNS[n]} != *fuse* ]] || until_ok 60 on "$n" cv mount restart "$PWD/mnt$n" ;;
            "systemctl "*"restart "*) restart "$n" "${words[@]:2}" ;;
            "cv upgrade "*) ;;
            *) on "$n" "${words[@]}" >/dev/null ;;
            esac
        done < <(sed -n '/^## Upgrade/,/^## /{ s/#.*//; s/^    //p }' "$CV_ROOT/docs/operating/upgrading.md")
        until_ok 20 runs_installed "$n"
        loads_go_on
    done
}

level() { c upgrade status --json | jq -ne input.feature_level; }

# The release may have today's level already.
is_not_finished() { [ "$old_level" = "$TOP_LEVEL" ] || run -1 c upgrade finish; }

lead() { # HOST
    c raft transfer "$(c raft status --json | jq -re --arg address "127.0.0.$1:$journal_port" '.members[] | select(.address == $address).node')" >/dev/null
    loads_go_on
}

# The old cv, as an account of host 1 that has no key. It works while that host leads.
as_guest() {
    exec setpriv --reuid 4002 --regid 4002 --clear-groups env HOME=/nonexistent ./old-cv -c empty.yaml \
        --cluster unix:/proc/self/cwd/h1/run/master.sock "$@"
}

finish_beside_guest() {
    install -m 755 "$OLD/cv" old-cv
    install -m 644 /dev/null empty.yaml
    chmod a+x . h1 h1/run
    lead 1
    (as_guest fs ls :/plain >/dev/null)
    start guest as_guest fs watch :/plain
    until_ok 30 eval "c upgrade finish --dry-run 2>&1 | grep 'uid 4002 on'"
    run -1 c upgrade finish
    [ "$(level)" = "$old_level" ]
    stop guest KILL
    until_ok 30 c upgrade finish
    run -1 as_guest fs ls :/plain
    has CV_KEY_NEEDED
}

# ---- the loads

# Like an S3 client, it repeats a request whose connection has failed. An answer with an error counts.
s3() { # PATH [OPTION...]
    local status
    status=$(curl -s --noproxy '*' --retry 60 --retry-delay 1 --retry-all-errors --aws-sigv4 aws:amz:us-east-1:s3 --user "$(tail -n 1 h5/client.key)" \
        -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' -o answer -w '%{http_code}' "${@:2}" "http://127.0.0.1:$gateway_port/$1")
    [ "$status" = 200 ] || { echo "WRONG $*: $status $(head -c 500 answer)"; return 1; }
}

put_and_get() {
    local n name over=
    trap - DEBUG ERR
    trap over=yes TERM
    for ((n = 0; ${#over} == 0; n++)); do
        name=${PLACES[n % 3]}/$1-$((n % 12))
        [ ! -e "sent/$name" ] || { s3 "$name" && cmp answer "sent/$name"; } || exit 1
        head -c $((n * 300007 % 1500000 + 1)) /dev/urandom >"sent/$name"
        s3 "$name" -T "sent/$name" || exit 1
    done
    echo "the gateway: $n objects"
}

stored_step() { s3_get run latest; }

start_checkpoints() {
    start job rotate "$(mount_of 5)/run"
    until_ok 60 has_stored 0
    start watcher watch_bucket
}

checkpoints_advance() {
    [ -n "${started[job]:-}" ] || return 0
    until_ok 90 has_stored "$(stored_step)"
    alive job
    alive watcher
}

# With the cv that host 5 has now.
stop_checkpoints() {
    stop job
    [ "$stopped" = 0 ]
    on 5 cv sync flush --timeout 120s :/run
    sums "$(mount_of 5)/run" | diff <(sums "$s3_data/run") -
    stop watcher
    [ "$stopped" = 0 ]
}

start_loads() { # NAME
    local n place bytes=("$CV_TOOLS/cv-bytes" -t 3600 -j 1) other=([1]=4 [4]=5 [5]=1)
    for n in 1 4 5; do
        for place in "${PLACES[@]}"; do
            start "load-$place$n" "${bytes[@]}" -n -s $((${SEED:-1} + n)) -i ${n}00 -e "$(mount_of "${other[n]}")/$place/$1$n" \
                write "$(mount_of $n)/$place/$1$n" 12 1200000
        done
    done
    start load-cold nice "${bytes[@]}" read "$(mount_of 4)/cold" 20 1500000
    start load-gateway put_and_get "$1"
    loads_go_on
}

loads() { printf '%s\n' "${!started[@]}" | grep ^load-; }
bytes_read() { awk '$1 == "rchar:" { print $2 }' "/proc/${started[$1]}/io"; }
has_read() { ! alive "$1" || [ "$(bytes_read "$1")" -gt "$2" ]; }

loads_go_on() {
    local name
    local -A before
    for name in $(loads); do before[$name]=$(bytes_read "$name"); done
    c free -r :/cold >/dev/null
    for name in $(loads); do
        until_ok 90 has_read "$name" $((before[$name] + 500000))
        alive "$name"
    done
    checkpoints_advance
}

sums() { (cd "$1" && find . \( -name .sgwtmp -o -name '.curvine-staging-*' \) -prune -o -type f -print0 | sort -z | xargs -0 cksum); }

# Each load reads its files once more at its end. Then every mount and the buckets must have the same.
stop_loads() {
    local name place n
    for name in $(loads); do kill "${started[$name]}"; done
    for name in $(loads); do
        wait "${started[$name]}"
        unset "started[$name]"
    done
    c sync flush --timeout 120s
    for place in "${PLACES[@]}"; do
        sums "$(mount_of 1)/$place" >"$place.sums"
        for n in 4 5; do sums "$(mount_of $n)/$place" | diff "$place.sums" -; done
        [ "$place" = plain ] || sums "$s3_data/$place" | diff "$place.sums" -
        for name in sent/"$place"/*; do cmp "$name" "$(mount_of 5)/${name#sent/}"; done
    done
}

nothing_is_staged() { ! find "$s3_data" -name '.curvine-staging-*' | grep .; }
is_repaired() { c scrub status --json | jq -ne 'input | debug | .repair == "idle" and .short_blocks == 0'; }

workers_log_no_damage() { ! grep -E 'is damaged|damaged chunks: [1-9]' worker?.log; }

@test "a rolling upgrade, the way back and the new feature level cost no byte and give no error" {
    needs_root "mount namespaces"
    s3_start behind through cold run
    mkdir -p tree "${PLACES[@]/#/sent/}"
    "$CV_TOOLS/cv-bytes" make tree 20 1500000
    s3_tree cold tree
    start_cluster
    old_level=$(level)
    start_checkpoints
    start_loads during

    roll "$CV_BIN" 1
    lead 1 # old followers apply what a new leader writes
    is_not_finished
    roll "$CV_BIN" 2
    lead 3 # and the other way round
    roll "$CV_BIN" 3
    is_not_finished # a worker is left
    roll "$CV_BIN" 4
    [ "$(level)" = "$old_level" ]
    until_ok 60 c health # Ansible goes on only then

    roll "$OLD" 1 2 3 4
    roll "$CV_BIN" 4 3 2 1
    finish_beside_guest
    [ "$(level)" = "$TOP_LEVEL" ]
    loads_go_on # host 5 still has the old client
    lead 2
    stop_checkpoints
    roll "$CV_BIN" 5
    stop_loads

    # New supervisors, and no cache of a client.
    for n in 1 4 5; do
        stop fuse$n
        start_mount $n
    done
    for place in "${PLACES[@]}"; do sums "$(mount_of 4)/$place" | diff "$place.sums" -; done
    start_loads after
    stop_loads
    c trash purge :/ >/dev/null
    until_ok 30 nothing_is_staged
    until_ok 60 is_repaired
    c fsck --bucket
    workers_log_no_damage
    c upgrade status --json | jq -ne 'input | debug | .hosts_left == []'
    sed 's|/proc/.*/mnt.||; s/^/# /' load-*.log >&3
}
