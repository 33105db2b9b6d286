# Each part of a cluster in each state short of dead, under a job that checks every byte (docs/operating/troubleshooting.md, "Sick hosts").
# The rows take half an hour, so the files health/sick-*.bats share them out. STATE=hung runs only that state of a row.

# part, state, what the job may see, and the codes of which cv health must give one for that part.
#   fine: no step fails.  fails: steps may fail, since there is no sound way; then health is not OK.
# A disk is the journal's, and "leader-db" is a second disk with only the leader's database. A link, a route and a clock cannot be full.
# A clock that runs slowly or stands still is behind.
TABLE='
leader-disk    slow      fine   JOURNAL_DISK_SLOW
leader-disk    hung      fine   JOURNAL_DISK_SLOW
leader-disk    flapping  fine   JOURNAL_DISK_SLOW
leader-disk    full      fine   DISK_NEARLY_FULL
leader-disk    refusing  fine   JOURNAL_DOWN
leader-db      slow      fine   MASTER_DISK_SLOW
leader-db      hung      fine   MASTER_DISK_SLOW
leader-db      flapping  fine   MASTER_DISK_SLOW
leader-db      full      fine   DISK_NEARLY_FULL
leader-db      refusing  fine   MASTER_DOWN
follower-disk  slow      fine   JOURNAL_DISK_SLOW
follower-disk  hung      fine   JOURNAL_DISK_SLOW
follower-disk  flapping  fine   JOURNAL_DISK_SLOW
follower-disk  full      fine   DISK_NEARLY_FULL
follower-disk  refusing  fine   JOURNAL_DOWN
worker-disk    slow      fine   WORKER_SLOW
worker-disk    hung      fine   WORKER_SLOW|WORKER_DOWN
worker-disk    flapping  fine   WORKER_SLOW
worker-disk    full      fine   WORKER_NEARLY_FULL
worker-disk    refusing  fine   WORKER_TROUBLE
link           slow      fine   LINK_TROUBLE|WORKER_SLOW
link           hung      fine   LINK_TROUBLE|WORKER_FAILING
link           flapping  fine   LINK_TROUBLE|WORKER_FAILING
link           refusing  fine   LINK_TROUBLE|WORKER_FAILING
route          slow      fine   WORKER_NO_BUCKET
route          hung      fine   WORKER_NO_BUCKET
route          flapping  fine   WORKER_NO_BUCKET
route          refusing  fine   WORKER_NO_BUCKET
bucket         slow      fine   BUCKET_READS_FAIL
bucket         hung      fails  BUCKET_READS_FAIL
bucket         flapping  fine   BUCKET_READS_FAIL
bucket         refusing  fails  BUCKET_READS_FAIL
bucket         full      fine   UNSAVED_BLOCKED
leader-clock   90000     fine   CLOCK_SKEW
leader-clock   -90000    fine   CLOCK_SKEW
leader-clock   flapping  fine   CLOCK_SKEW
worker-clock   90000     fine   CLOCK_SKEW
worker-clock   -90000    fine   CLOCK_SKEW
worker-clock   flapping  fine   CLOCK_SKEW
'

setup_file() { s3_install; }

teardown() {
    touch enough
    rm -f odd/*.disk odd/link ./*.rules
    [ -z "${started[job]:-}" ] || stop job KILL || true
    cluster_remove
    end_started
}

up() { # OPTION...
    LD_PRELOAD=$PWD/odd.so ODD_DIR=$PWD/odd ASAN_OPTIONS="${ASAN_OPTIONS:-}:verify_asan_link_order=0" cluster_start "$@"
}

relay() { # NAME TO_PORT: sets $port
    port=$(free_port)
    start "$1" "$CV_ROOT/tests/s3/fault-proxy" --listen "$port" --to "$2" --path /bucket/ --rules "$PWD/$1.rules"
    until_ok 20 grep -q ready "$1.log"
}

# Worker 2 is reached through a link of its own, and has its own route to the bucket. The mount is on another host.
begin() { # PAUSE
    local port bucket_port data_port
    needs_root "a mount with a boot id of its own"
    mkdir odd objects m
    gcc -D_GNU_SOURCE -shared -fPIC -o odd.so "$CV_ROOT/tests/support/tools/odd_host.c"
    s3_start bucket written
    "$CV_ROOT/tests/support/tools/steady-job" --fill objects
    s3_tree bucket objects
    cluster_new
    up --masters 3 --workers 3 --capacity 256MiB
    data_port=$(free_port) sick=127.0.0.1:$(free_port)
    start link "$CV_ROOT/tests/support/tools/odd-link" "${sick#*:}" "$data_port" "$PWD/odd/link"
    until_ok 20 grep -q ready link.log
    kill_daemon worker-2
    sed -i "s/^  port: 0/  port: $data_port/; s/advertise: .*/advertise: $sick/" "$CLUSTER/worker-2.yaml"
    up
    relay bucket "$s3_port"
    bucket_port=$port
    relay route "$bucket_port"
    ln -s "$bucket_port:$port" "odd/$(pid_of worker-2).route"
    s3_params[1]=endpoint=http://127.0.0.1:$bucket_port
    c mount s3://bucket :/b "${s3_params[@]}" --param max_staleness=never --param prefetch=no
    cat /proc/sys/kernel/random/uuid >boot
    mount --bind boot /proc/sys/kernel/random/boot_id
    c mount :/ "$PWD/m"
    umount /proc/sys/kernel/random/boot_id
    start job "$CV_ROOT/tests/support/tools/steady-job" m "$1" cv --dir "$CLUSTER"
    until_ok 60 has_progress 0
    until_ok 30 is_healthy
}

is_healthy() { c health; }

# Each kind of step has succeeded ten times since that line of the job's log.
has_progress() { # LINE
    local kind
    for kind in cold warm write; do
        [ "$(tail -n "+$(($1 + 1))" job.log | grep -c "^ok $kind")" -ge 10 ] || return
    done
}

# Sets $daemon, and $subject: what health calls it.
choose() { # PART
    local suffix role=${1%%-*}
    case $1 in
    leader-* | follower-*)
        suffix=$(leader_suffix)
        [ "$role" = leader ] || suffix=$([ -z "$suffix" ] && echo -2 || true)
        daemon=journal$suffix
        [[ $1 == *-disk ]] || daemon=master$suffix
        subject=$(awk '/^(journal|master):/ { s = $1 } s && $1 == "port:" { printf "%s127.0.0.1:%s", n++ ? "|" : "", $2 }
            /^worker:/ { exit }' "$CLUSTER/curvine$suffix.yaml")
        subject="/run$suffix/master.sock|$subject"
        ;;
    bucket) daemon='' subject=:/b ;;
    *) daemon=worker-2 subject=$sick ;;
    esac
    pid=$([ -z "$daemon" ] || pid_of "$daemon")
}

put_in() { # PART STATE; without a state it is sound
    local file=odd/$pid.${1#*-}
    [ "$1" != leader-db ] || file=odd/$pid.disk
    case $1:${2:-} in
    route:slow | bucket:slow) echo --method GET --wait 4 >"$1.rules" ;;
    route:hung | bucket:hung) echo --method GET --wait 40 >"$1.rules" ;;
    route:refusing | bucket:refusing) echo --method GET --status 403 >"$1.rules" ;;
    bucket:full) # the relay hurts the paths with /bucket/
        c mount s3://written/bucket :/w --mode fs "${s3_params[@]}"
        echo --method PUT --status 507 --code InsufficientStorage >bucket.rules
        cp objects/0 m/w/saved
        subject=:/w
        ;;
    route: | bucket:) rm -f "$1.rules" ;;
    link:) rm -f odd/link ;;
    link:*) ln -sfn "$2" odd/link ;;
    *:) rm -f "$file" ;;
    *) ln -sfn -- "$2" "$file" ;;
    esac
}

flap() { # PART
    local state=hung
    case $1 in route | bucket) state=slow ;; *-clock) state=90000 ;; esac
    while :; do
        put_in "$1" $state
        sleep 6
        put_in "$1"
        sleep 1
    done
}

# On a busy machine the mount may already avoid worker 2 for its relay, and then nobody uses its route. New programs do not know that.
newcomers() {
    while :; do
        c fs cat :/b/{0..29} | cmp - <(cat objects/{0..29}) || echo "failed newcomer"
        [ ! -e enough ] || return 0
        sleep 0.5
    done
}

names_it() { # CODES; the problems are then in named.json
    c health --json >health.json || true
    cat health.json
    jq -e --arg codes "^($1)$" --arg subject "$subject" \
        '.[] | select((.code | test($codes)) and (.subject + " " + .problem + .action | test($subject)))' health.json >named.json
}

# These seconds are a promise, so no patience stretches them.
within() { CV_PATIENCE=1 until_ok "$@"; }

term() { c raft status --json | jq -e .term; }
term_is_after() { [ "$(term)" -gt "$1" ]; }

failures() { count_lines '^failed' job.log; }
has_failed_again() { [ "$(failures)" -gt "$1" ]; }

# Each cv command in the advice must run. A refusal must show in its output. Other advice is the repair that cell() makes.
follow_advice() { # PART STATE
    local command ran=
    jq -r .action named.json
    while read -r command; do
        # shellcheck disable=SC2086
        run c --timeout 20s $command
        echo "cv $command: $status"
        [[ $status == [03] ]]
        case "$1 $2 $command" in
        "link refusing doctor network") has "$sick" ;;
        "route refusing top events" | "bucket refusing top events") has 403 ;;
        esac
        ran=yes
    done < <(jq -r .action named.json | sed -E 's/ --(dir|config) [^ ;,]+//g' |
        grep -oE 'cv (doctor( network| buckets| disks)?|raft status|top (workers|events)|sync (errors|status))' | cut -c4- | sort -u)
    [ -n "$ran" ] || jq -r .action named.json | grep -E 'make room|start cv-|local up|set-ntp'
}

cell() { # PART STATE JOBS CODES
    local from began term flapper=
    choose "$1"
    from=$(wc -l <job.log) term=$(answer_of 20 term) began=$SECONDS
    echo "=== $*"
    if [ "$2" = flapping ]; then
        flap "$1" 3>&- &
        flapper=$! started[flap]=$!
    else
        put_in "$1" "$2"
    fi
    [ "$1" != route ] || { rm -f enough && start newcomers newcomers; }
    case "$1 $2" in leader-d*" slow" | leader-d*" hung" | leader-d*" flapping") within 10 term_is_after "$term" ;; esac
    within $((began + 30 - SECONDS)) names_it "$4"
    touch enough
    echo "# $1 $2: $(jq -r .code named.json | sort -u | xargs) after $((SECONDS - began)) s" >&3
    if [ "$3" = fails ]; then
        for _ in 1 2; do
            until_ok 90 has_failed_again "$(failures)"
            names_it "$4"
        done
    else
        until_ok 90 has_progress "$(wc -l <job.log)"
    fi
    follow_advice "$1" "$2"
    [ -z "$flapper" ] || stop flap KILL || true
    put_in "$1"
    [ "$1 $2" != "worker-disk refusing" ] || kill_daemon "$daemon" # a failed disk is tried again only at a start
    [ -z "$daemon" ] || [ -n "$(pid_of "$daemon")" ] || up
    until_ok 60 is_healthy
    until_ok 60 has_progress "$(wc -l <job.log)"
    [ "$1 $2" != "bucket full" ] || until_ok 60 eval 's3_get written bucket/saved | cmp - objects/0'
    tail -n "+$((from + 1))" job.log | grep -v '^ok' >errors || true
    [ "$3" = fine ] || sed -i '/^failed cold/d' errors
    [ "$1" != route ] || { wait "${started[newcomers]}" && unset 'started[newcomers]' && cat newcomers.log >>errors; }
    cat errors
    [ ! -s errors ]
}

row() { # PART...
    local part state jobs codes
    begin 0.1
    while read -r -u 4 part state jobs codes; do
        [[ " $* " != *" $part "* || -z $part || $state != "${STATE:-$state}" ]] || cell "$part" "$state" "$jobs" "$codes"
    done 4<<<"$TABLE"
}
