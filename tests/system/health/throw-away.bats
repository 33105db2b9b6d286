#!/usr/bin/env bats
# A cache is only a cache: its disk may be wiped, tidied or filled by others, and its host's clock may have been wrong.
# run-bats: 40 s
load ../lib

teardown() {
    cluster_remove
    ! mountpoint -q disk || umount disk
}

begin() { # OPTION...
    mkdir odd store
    head -c 3000000 /dev/urandom >store/f
    cluster_new
    cluster_start --capacity 256MiB "$@"
    set_master worker_down_ms 4s
    c mount "file://$PWD/store" :/data
    c fs cat :/data/f | cmp - store/f
}

odd_start() { # NAME=VALUE...
    gcc -D_GNU_SOURCE -shared -fPIC -o odd.so "$CV_ROOT/tests/support/tools/odd_host.c"
    env "$@" LD_PRELOAD="$PWD/odd.so" ASAN_OPTIONS="${ASAN_OPTIONS:-}:verify_asan_link_order=0" cv local up --dir "$CLUSTER" 3>&-
}

workers_are() { [ "$(c node list --json | jq '[.[] | select(.role == "worker")] | length')" = "$1" ]; }
has_code() { c health --json | grep -q "\"$1\""; }
cached() { c why :/data/f --json | jq .cached; }

@test "cv local up replaces a worker whose folder was wiped, and no alarm stays" {
    begin
    kill_daemon worker
    rm -rf "$CLUSTER"/worker/*
    run ! cv-worker --config "$CLUSTER/curvine.yaml"
    has "set worker.temporary"
    cluster_start
    c fs cat :/data/f | cmp - store/f
    until_ok 30 grep -q 'it is forgotten' "$CLUSTER/log/master.log"
    workers_are 1
    c health
}

# bats test_tags=long
@test "a temporary worker on an empty disk waits for the masters" {
    begin
    kill_daemon worker
    kill_daemon master
    rm -rf "$CLUSTER"/worker/*
    start worker cv-worker --config "$CLUSTER/curvine.yaml" --set worker.temporary=true
    until_ok 30 grep -q "the cluster's id" worker.log
    start master cv-master --config "$CLUSTER/curvine.yaml"
    until_ok 30 grep -q 'this is the new worker' worker.log
    c fs cat :/data/f | cmp - store/f
    stop worker
    stop master
}

@test "a temporary worker is forgotten when it goes, also by a later leader, unless it has written data" {
    begin --workers 3
    c mount --mode scratch --ttl 1d --replicas 3 :/s
    kill_daemon worker-2
    kill_daemon worker-3
    echo '  temporary: true' | tee -a "$CLUSTER/worker-2.yaml" >>"$CLUSTER/worker-3.yaml"
    cluster_start
    for n in $(seq 2); do c fs put store/f ":/s/f$n"; done
    kill_daemon worker-2
    until_ok 30 has_code WORKER_DOWN
    workers_are 3

    c fs rm $(seq -f :/s/f%g 2)
    kill_daemon worker-3
    kill_daemon master
    start master cv-master --config "$CLUSTER/curvine.yaml"
    until_ok 60 eval '[ "$(grep -c "it is forgotten" master.log)" = 2 ]'
    workers_are 1
    c fs cat :/data/f | cmp - store/f
    stop master
    cluster_start
    workers_are 3
}

# bats test_tags=long
@test "Ansible declares a disk temporary only on request, and makes its directory at each boot" {
    command -v ansible >/dev/null || skip "needs ansible"
    local roles=$CV_ROOT/ansible/roles
    mkdir -p ansible_collections/curvine
    cp -r "$CV_ROOT/ansible" ansible_collections/curvine/cluster
    printf '%s\n' '[masters]' usual 'spot curvine_worker_temporary=true' 'kept curvine_worker_temporary=false' '[all:vars]' \
        ansible_connection=local ansible_python_interpreter=/usr/bin/python3 "curvine_worker_dirs=['[SSD:1GiB]/disk/a']" >hosts
    mkdir -p roles/part/tasks
    cp -r "$roles"/common/{defaults,vars,templates} roles/part
    sed "/^$/Q; s|dest: .*|dest: $PWD/{{ inventory_hostname }}.conf|" "$roles/worker/tasks/main.yml" >roles/part/tasks/main.yml
    echo "- template: {src: curvine.yaml.j2, dest: '$PWD/{{ inventory_hostname }}.yaml'}" >>roles/part/tasks/main.yml
    echo '- {hosts: all, gather_facts: false, roles: [part]}' >play.yml
    ANSIBLE_HOME=$PWD/home ANSIBLE_COLLECTIONS_PATH=$PWD ansible-playbook -i hosts play.yml </dev/null >play.log 2>&1 3>&- || { cat play.log; false; }
    sed -n '/^worker:/,$p' spot.yaml | grep -x '  temporary: true'
    run -1 grep 'temporary:' usual.yaml kept.yaml
    [ "$(grep -H . ./*.conf)" = './spot.conf:d "/disk/a" 0700 curvine curvine -' ]
}

@test "a worker makes its empty folders again" {
    begin
    kill_daemon worker
    find "$CLUSTER/worker" -mindepth 1 -type d -empty -delete
    cluster_start
    c fs put store/f :/f
    c fs cat :/f | cmp - store/f
}

@test "cached data gives way when others fill the disk, and reads go on" {
    begin
    kill_daemon worker
    odd_start ODD_DIR="$PWD/odd"
    [ "$(cached)" = 3000000 ]
    ln -s full "odd/$(pid_of worker).disk"
    until_ok 20 eval '[ "$(cached)" = 0 ]'
    c fs cat :/data/f | cmp - store/f
    [ "$(cached)" = 0 ]
    rm odd/*.disk
    until_ok 20 eval 'c fs cat :/data/f >/dev/null; [ "$(cached)" = 3000000 ]'
}

@test "a file that was closed while its worker was down gives way, also after another restart" {
    begin
    exec {reader}< <(c fs cat :/data/f)
    head -c 1 <&"$reader" >/dev/null
    kill_daemon worker
    exec {reader}<&-
    odd_start ODD_DIR="$PWD/odd"
    port=$(http_ports worker "$CLUSTER/curvine.yaml")
    # Nothing may ask about the file before this, or the worker would have it in memory.
    until_ok 30 eval '[ "$(metric_at "$port" curvine_worker_sessions_ended_total)" -ge 1 ]'
    await_heartbeats "$port"
    # Another file is opened, so the list of open files is saved. The next worker hears nothing of the first file.
    cp store/f store/g
    c fs cat :/data/g >/dev/null
    kill_daemon worker
    odd_start ODD_DIR="$PWD/odd"
    [ "$(cached)" = 3000000 ]
    ln -s full "odd/$(pid_of worker).disk"
    until_ok 20 eval '[ "$(cached)" = 0 ]'
}

@test "the reserve stays free on a shared disk, whether the cache or another program fills it" {
    needs_root "a small file system"
    keeps_reserve() { [ "$(df -m --output=avail disk | tail -1)" -ge 200 ]; }
    begin
    mkdir disk
    mount -t tmpfs -o size=512m tmpfs disk
    kill_daemon worker
    mv "$CLUSTER/worker" disk
    ln -s "$PWD/disk/worker" "$CLUSTER/worker"
    sed -i 's/ reserve_bytes: .*/ reserve_bytes: 200MiB/' "$CLUSTER/curvine.yaml"
    fallocate -l 212M disk/other
    mkdir large
    truncate -s 10M large/{10..24}
    cluster_start
    c mount "file://$PWD/large" :/large
    c fs cat :/large/{10..24} | cmp - <(cat large/*)
    until_ok 10 keeps_reserve
    [ "$(du -sm disk/worker | cut -f1)" -gt 50 ]
    fallocate -l 50M disk/more
    until_ok 10 keeps_reserve
}

@test "a leader whose clock was days ahead keeps the trash, and uploads go on" {
    begin
    mkdir written
    c mount "file://$PWD/written" :/w --mode fs
    c mount --mode scratch :/s
    c fs put store/f :/s/old
    c fs rm :/s/old
    kill_daemon master
    odd_start ODD_CLOCK=300000
    c fs mkdir :/ahead
    until_ok 30 has_code CLOCK_SKEW
    kill_and_start master
    c fs put store/f :/w/new
    until_ok 30 cmp written/new store/f
    [ "$(c trash list :/s --json | jq length)" = 1 ]
    c fs mkdir :/now
    [ "$(date -d "$(c fs stat :/now --json | jq -r '.modified // .[0].modified')" +%s)" -le "$(date +%s)" ]
}

# bats test_tags=long
@test "a leader's clock that jumps by months erases no savings" {
    served() { { c cost --json && c cost --last-month --json; } | jq -s 'map(.[0].served) | add'; }
    begin
    kill_daemon master
    odd_start ODD_DIR="$PWD/odd"
    c fs cat :/data/f >/dev/null
    until_ok 20 eval '[ "$(served)" -ge 3000000 ]'
    ln -s 6000000 "odd/$(pid_of master).clock"
    until_ok 30 has_code CLOCK_SKEW
    [ "$(served)" -ge 3000000 ]
}

# bats test_tags=long
@test "a leader that starts with its clock months ahead keeps the history" {
    remove() { c fs mkdir "$1" && c fs rm -r "$1" && c log removed --json | jq -e 'any(.removals[]; .path == ":/first")'; }
    begin
    remove :/first
    kill_daemon master
    odd_start ODD_CLOCK=6000000
    until_ok 30 has_code CLOCK_SKEW
    remove :/second
    kill_and_start master
    remove :/third
}
