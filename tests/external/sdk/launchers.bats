#!/usr/bin/env bats
# cv run under Debian's Slurm and Open MPI, on four test hosts. CV_PYTHON has PyTorch.
# run-bats: 400 s
load ../../system/lib
load ../../system/s3
load ../../system/job-hosts

setup_file() {
    s3_install
}

begin() {
    local i
    hosts_up 4
    for i in $(seq 16); do head -c 1500000 /dev/urandom >"s3.data/data/$i"; done
    cp "$BATS_TEST_DIRNAME/train_job.py" train.py
    export PATH=${CV_PYTHON%/*}:$PATH GLOO_SOCKET_IFNAME=net OMP_NUM_THREADS=1
}

start_on() { # N NAME CMD...
    local enter
    entry "$1"
    start "$2" "${enter[@]}" "${@:3}"
}

has_idle_nodes() {
    [ "$(on_host 0 sinfo --noheader --states=idle --format=%D)" = 4 ]
}

has_no_job() {
    [ -z "$(on_host 0 squeue --noheader)" ]
}

slurm_up() {
    local n
    echo "10.77.0.254 h0" >>hosts
    export SLURM_CONF=$PWD/slurm.conf
    cat >slurm.conf <<END
ClusterName=test
SlurmctldHost=h0
AuthInfo=socket=$PWD/munge.socket
StateSaveLocation=$PWD/state
SlurmdSpoolDir=$PWD/spool-%n
SlurmctldPidFile=$PWD/slurmctld.pid
SlurmdPidFile=$PWD/slurmd-%n.pid
ProctrackType=proctrack/linuxproc
MailProg=/bin/true
ReturnToService=2
NodeName=h[1-4]
PartitionName=all Nodes=ALL Default=YES
END
    echo CgroupPlugin=cgroup/v1 >cgroup.conf
    (umask 077 && head -c 128 /dev/urandom >munge.key)
    start munge munged --foreground --force --socket munge.socket --key-file munge.key --pid-file munge.pid --seed-file munge.seed
    until_ok 20 test -S munge.socket
    start_on 0 slurmctld slurmctld -D
    for n in 1 2 3 4; do start_on "$n" "slurmd$n" slurmd -D; done
    until_ok 60 has_idle_nodes
}

# The checkpoint has the state that the program has logged for this step.
has_checkpoint() { # LOG
    "$CV_PYTHON" train.py --check s3.data/runs/7/checkpoint.pt "$(sed -n 's/^saved //p' "$1" | tail -1)"
}

@test "the guide's batch script trains, saves when it is cancelled, and resumes; each job fetches each object once" {
    begin
    slurm_up
    "$CV_ROOT/tests/support/manual-part" run-slurm | sed -n 's/^    //p' | sed "s|/tmp/|$PWD/local/|g; s/cv run/& --capacity 256MiB/" >job.sh
    EPOCHS=2 STAYS=1 on_host 0 sbatch --output first.log job.sh
    until_ok 300 grep -q "^waiting" first.log
    [ "$(sent_bytes)" = 24000000 ]
    on_host 0 scancel --me
    until_ok 120 has_no_job
    grep -q "^saved cancelled" first.log
    has_checkpoint first.log
    run -1 grep -q "During handling" first.log # torchrun got one signal
    is_clean 1 2 3 4

    saved=$(stat -c %s s3.data/runs/7/checkpoint.pt)
    EPOCHS=3 on_host 0 sbatch --wait --output second.log job.sh
    grep -q "^resumed after epoch 2" second.log
    has_checkpoint second.log
    [ "$(sent_bytes)" = $((48000000 + saved)) ]
    is_clean 1 2 3 4
}

@test "mpirun runs the same job" {
    begin
    { echo '#!/bin/bash'; declare -p init; declare -f entry; echo 'entry "${1#h}"; exec "${enter[@]}" sh -c "${*:2}"'; } >rsh
    chmod +x rsh
    EPOCHS=2 nsenter --target "${init[0]}" --net unshare --mount sh -c 'mount --bind hosts /etc/hosts && exec "$@"' sh \
        mpirun --allow-run-as-root --mca plm_rsh_agent "$PWD/rsh" --mca plm_rsh_no_tree_spawn 1 -H "$HOSTS" \
        cv run --hosts h1 --capacity 256MiB --mount s3://data=local/data --mount s3://runs/7=local/out:fs -- \
        sh -c 'RANK=$OMPI_COMM_WORLD_RANK WORLD_SIZE=4 MASTER_ADDR=h1 MASTER_PORT=29500 exec "$CV_PYTHON" train.py' >mpi.log 2>&1 3>&-
    has_checkpoint mpi.log
    [ "$(sent_bytes)" = 24000000 ]
    is_clean 1 2 3 4
}
