#!/usr/bin/env bats
# cv run on several hosts: one cache, the uploads at the end, and each way in which a job can fail.
# run-bats: 45 s
load ../lib
load ../s3
load ../job-hosts

MOUNTS=(--mount s3://data=local/data --mount s3://runs/7=local/out:fs)

setup_file() {
    s3_install
}

# A command that writes its host's file, and then waits for the file "go".
WAITS='echo "$(hostname)" >"local/out/$(hostname)"; touch "runs.$(hostname)"; until [ -e go ]; do sleep 0.05; done'

start_waiting() { # ARG...: on all hosts
    local host
    for host in ${HOSTS//,/ }; do job "${host#h}" --hosts "$HOSTS" "${MOUNTS[@]}" "$@" -- sh -c "$WAITS"; done
    for host in ${HOSTS//,/ }; do until_ok 60 test -e "runs.$host"; done
}

@test "hosts that start late share one cache, upload all, exit as their commands do, and leave nothing" {
    hosts_up 3
    for i in 1 2 3 4 5 6; do head -c 3000000 /dev/urandom >"s3.data/data/$i"; done
    local command='cat local/data/* >"local/out/$(hostname)"; exit "$0"'
    job 3 --hosts "$HOSTS" "${MOUNTS[@]}" -- sh -c "$command" 0
    until_ok 20 compgen -G 'host3/cv-*/cv/cluster-id'
    job 1 --hosts "$HOSTS" "${MOUNTS[@]}" -- sh -c "$command" 0
    until_ok 30 on_host 3 pgrep cv-worker
    job 2 --hosts "$HOSTS" "${MOUNTS[@]}" -- sh -c "$command" 7
    ends 1 0
    ends 2 7
    ends 3 0
    [ -z "$output" ]
    for n in 1 2 3; do cat s3.data/data/* | cmp - "s3.data/runs/7/h$n"; done
    [ "$(sent_bytes)" = 18000000 ]
    is_clean 1 2 3
}

@test "Slurm's tasks of one host share a worker and a mount, and SIGTERM for all processes still uploads" {
    hosts_up 2
    local enter rank saves='save() { trap "" TERM; echo last >"local/out/$SLURM_PROCID"; exit 3; }
        trap save TERM; touch "runs.$SLURM_PROCID"; while :; do sleep 0.05; done'
    for rank in 0 1 2 3; do
        entry $((rank / 2 + 1))
        start "job$rank" "${enter[@]}" env SLURM_JOB_ID=9 SLURM_STEP_ID=0 SLURM_STEP_NUM_TASKS=4 SLURM_PROCID=$rank \
            'SLURM_STEP_NODELIST=h[1-2]' cv run --capacity 256MiB "${MOUNTS[@]}" sh -c "$saves"
    done
    for rank in 0 1 2 3; do until_ok 60 test -e "runs.$rank"; done
    [ "$(on_host 2 pgrep -c cv-worker) $(on_host 2 pgrep -c cv-master) $(on_host 2 findmnt -nt fuse.curvine | wc -l)" = "1 0 2" ]
    for n in 1 2; do on_host "$n" pkill -USR1 '^cv-'; done # as sbatch --signal
    for n in 1 2; do on_host "$n" pkill -TERM '^cv|^sh$'; done
    for rank in 0 1 2 3; do
        ends "$rank" 3
        [ "$(<"s3.data/runs/7/$rank")" = last ]
    done
    is_clean 1 2
}

@test "hosts with IPv6 addresses find each other" {
    hosts_up 2
    head -c 9000000 /dev/urandom >s3.data/data/set
    for n in 1 2; do on_host "$n" ip address add "fd77::$n/64" dev net nodad; done
    for n in 1 2; do job "$n" --hosts fd77::1,fd77::2 "${MOUNTS[@]}" -- cmp local/data/set s3.data/data/set; done
    ends 1 0
    ends 2 0
    [ "$(sent_bytes)" = 9000000 ]
}

@test "under torchrun, a failed command ends the others" {
    hosts_up 2
    local env="TORCHELASTIC_RUN_ID=none WORLD_SIZE=2 MASTER_ADDR=h1 MASTER_PORT=29500"
    JOB_ENV="$env RANK=0" job 1 "${MOUNTS[@]}" -- sleep 1000
    JOB_ENV="$env RANK=1" job 2 "${MOUNTS[@]}" -- no-such-program cv://a postgres://me:secret@db --conf x.toml
    ends 2 127
    has "no-such-program: No such file"
    ends 1 143
    is_clean 1 2
}

@test "a process that the command leaves behind may finish its file" {
    hosts_up 1
    # The sleep is the writer's slowness. Nothing waits for it.
    job 1 "${MOUNTS[@]}" -- sh -c 'exec >local/out/late; (while [ -e /proc/$$ ]; do sleep 0.05; done; sleep 1; echo whole) &'
    ends 1 0
    [ "$(<s3.data/runs/7/late)" = whole ]
}

@test "a writer that is left behind for good fails the job" {
    hosts_up 1
    job 1 "${MOUNTS[@]}" -- sh -c 'exec >local/out/late 2>&1; echo half; tail -f /dev/null &'
    ends 1 1
    has "may be incomplete"
}

@test "a secret that the user's group can read is refused" {
    hosts_up 2
    on_host 1 cv run --hosts "$HOSTS" --wait 1s --capacity 64MiB --secret "$PWD/secret" -- true || [ -e secret ]
    chmod 640 secret
    run -2 on_host 1 cv run --hosts "$HOSTS" --wait 1s --capacity 64MiB --secret "$PWD/secret" -- true
    has "chmod 600"
}

@test "two jobs on the same hosts do not meet, and nobody gets in without the user's secret" {
    hosts_up 2
    start_waiting
    local port other
    port=$(awk '$1 == "port:" && $2 { print $2 }' host1/cv-*/cv/curvine.yaml)
    run -1 on_host 0 cv --cluster "h1:$port" fs ls :/
    has "CV_KEY_NEEDED"
    run -2 on_host 2 cv run --hosts "$HOSTS" "${MOUNTS[@]}" -- true
    has "runs on this host already"
    other=(cv run --capacity 64MiB --hosts "$HOSTS" --mount s3://data=local/other -- cv fs ls :/)
    on_host 2 "${other[@]}" >other2 &
    run -0 on_host 1 "${other[@]}"
    wait $!
    has data
    lacks " 7"
    touch go
    ends 1 0
    ends 2 0
    is_clean 1 2
}

@test "a wrong bucket, a missing host and another secret give errors that name them" {
    hosts_up 2
    for n in 1 2; do job "$n" --hosts "$HOSTS" --mount s3://no-such=local/data -- touch ran; done
    for n in 1 2; do
        ends "$n" 1
        has "no-such"
    done
    job 1 --hosts "$HOSTS" --wait 8s "${MOUNTS[@]}" -- touch ran
    job 2 --hosts "$HOSTS" --secret "$PWD/other.key" "${MOUNTS[@]}" -- touch ran
    ends 2 1
    has "does not accept this host's key"
    ends 1 1
    has "missing ranks include 1"
    job 2 --hosts "$HOSTS" --wait 1s "${MOUNTS[@]}" -- touch ran
    ends 2 1
    has "no response from the job's first host, h1:"
    [ ! -e ran ]
    is_clean 1 2
}

@test "when cv run is killed, its command ends, and its files are uploaded" {
    hosts_up 2
    start_waiting
    on_host 1 pkill -KILL --oldest -x cv
    until_ok 30 test -e s3.data/runs/7/h1
    touch go
    ends 2 0
    until_ok 30 has_no_cache_process 1
    is_clean 1 2
}

@test "with --keep the next job starts warm, also with other tasks and new keys" {
    hosts_up 2
    head -c 5000000 /dev/urandom >s3.data/data/set
    for step in 1 2; do
        for n in 1 2; do
            JOB_ENV="RANK=$((n - 1)) WORLD_SIZE=2 MASTER_ADDR=h1 MASTER_PORT=$step" job "$n" --keep local/kept "${MOUNTS[@]}" -- \
                sh -c 'cmp local/data/set s3.data/data/set && echo >"local/out/$RANK.$MASTER_PORT"'
        done
        ends 1 0
        ends 2 0
        stop s3 KILL
        stop proxy KILL
        AWS_SECRET_ACCESS_KEY=new-$step
        store_up
    done
    [ "$(sent_bytes)" = 5000000 ]
    [ "$(cd s3.data/runs/7 && echo *)" = "0.1 0.2 1.1 1.2" ]
}

# bats test_tags=long
@test "--keep uploads what a killed job has left, and starts warm" {
    hosts_up 2
    head -c 5000000 /dev/urandom >s3.data/data/set
    WAITS='cat local/data/set >/dev/null; exec >"local/out/$(hostname)"; touch "runs.$(hostname)"; until [ -e go ]; do sleep 0.05; done
        dd if=s3.data/data/set conv=fsync; exec >"synced.$(hostname)"; sleep 1000'
    start_waiting --keep local/kept
    stop proxy KILL
    touch go
    until_ok 30 test -e synced.h1 -a -e synced.h2
    for n in 1 2; do host_dies "$n"; done
    for n in 1 2; do
        stop "job$n" KILL
        host_up "$n"
    done
    [ ! -e s3.data/runs/7/h1 ]
    proxy_up
    for n in 1 2; do job "$n" --hosts "$HOSTS" --keep local/kept "${MOUNTS[@]}" -- sh -c 'cmp local/data/set s3.data/runs/7/$(hostname)'; done
    ends 1 0
    ends 2 0
    [ "$(sent_bytes)" = 5000000 ]
}

# bats test_tags=long
@test "a failed upload is named, and the cache stays for another attempt" {
    hosts_up 1
    job 1 "${MOUNTS[@]}" -- sh -c 'exec >local/out/file; echo result; mv s3.data/runs gone'
    ends 1 1
    has "/file"
    has "the cache stays"
    mv gone s3.data/runs
    job 1 --keep "${output##* --keep }" "${MOUNTS[@]}" -- test -e s3.data/runs/7/file
    ends 1 0
    [ "$(<s3.data/runs/7/file)" = result ]
}

# bats test_tags=long
@test "when a host dies, the others go on, and upload what it has synced" {
    hosts_up 3
    head -c 9000000 /dev/urandom >s3.data/data/set
    WAITS='dd if=local/data/set of="local/out/$(hostname)" conv=fsync; touch "runs.$(hostname)"; until [ -e go ]; do sleep 0.05; done
        cp local/data/set "local/out/after.$(hostname)"'
    start_waiting
    host_dies 3
    touch go
    ends 1 0
    ends 2 0
    for name in h1 h2 h3 after.h1 after.h2; do cmp s3.data/data/set "s3.data/runs/7/$name"; done
    is_clean 1 2
}

# bats test_tags=long
@test "when the first host dies, the others get an error that names it" {
    hosts_up 2
    start_waiting
    host_dies 1
    touch go
    ends 2 1
    has "no response from the job's first host, h1:"
    until_ok 10 has_no_cache_process 2
}
