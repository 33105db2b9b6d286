#!/usr/bin/env bats
# The figures of cv, df, the metrics and the dashboards, held against outside witnesses: statvfs and du of the worker's disk, the logs
# of the S3 server and its proxy, and the bytes that the job has read. A real Prometheus evaluates the panels.
# run-bats: 15 s
load ../lib
load ../masters
load ../s3
load ../hosts

MIB=$((1 << 20))
RESERVE=$((64 * MIB)) # as in hosts.bash

setup_file() { s3_install; }

teardown() {
    [ -z "${started[job]:-}" ] || stop job || true
    [ -z "${started[fuse]:-}" ] || stop fuse || true
    end_started
    ! mountpoint -q disk || umount disk
}

near() { # WHAT FIGURE WITNESS TOLERANCE
    echo "$1: $2, and the witness says $3"
    jq -ne "$2 != null and ($2 - ($3) | fabs) <= $4" >/dev/null
}

disk_free() { df -B1 --output=avail disk | tail -n 1; }
disk_used() { du -sB1 --exclude=index disk/w1 | cut -f 1; }
of_master() { metric_at "$(http_ports master n1/node.yaml)" "curvine_master_$1"; }
panel() { jq --arg name "$1" '.[$name]' panels.json; }
evaluate_panels() { "$CV_ROOT/tests/support/tools/panels" "$prometheus_port" "$since" >panels.json; }

# The worker may take 512 MiB, but other data leaves less of its disk. It runs on this host; host 0 is remote.
start_cluster() {
    needs_root "to mount a small disk"
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    mkdir disk mnt
    mount -t tmpfs -o size=600M tmpfs disk
    fallocate -l 200M disk/other
    mkdir disk/w1
    ln -s disk/w1 w1
    cat /proc/sys/kernel/random/boot_id >boot1
    master_http=$(free_port) journal_http=$(free_port) CACHE=512MiB found 1
    fuse_port=$(free_port)
    start fuse cv-fuse -c n1/node.yaml -s "fuse.http_port=$fuse_port" :/ "$PWD/mnt"
    until_ok 20 mountpoint mnt
}

start_prometheus() {
    local program
    program=$("$CV_ROOT/tests/support/tools/install-prometheus")/prometheus || skip "no Prometheus"
    prometheus_port=$(free_port)
    cp "$CV_ROOT/packaging/monitoring/alerts.yml" .
    sed "s/  scrape_interval: 15s/  {scrape_interval: 500ms, evaluation_interval: 1s}/; /job_name: curvine-gateway/,+3d
        s/localhost:9001/127.0.0.1:$(http_ports master n1/node.yaml)/
        s/localhost:9004/127.0.0.1:$(http_ports journal n1/node.yaml)/; s/localhost:9002/127.0.0.1:${wport[1]}/
        s/localhost:9005/127.0.0.1:$fuse_port/" "$CV_ROOT/packaging/monitoring/prometheus.yml" >prometheus.yml
    start prometheus "$program" --config.file=prometheus.yml --storage.tsdb.path=tsdb --web.listen-address="127.0.0.1:$prometheus_port"
}

query() { curl -sf --noproxy '*' "http://127.0.0.1:$prometheus_port/api/v1/query" --data-urlencode "query=$1" | jq -c .data.result; }
scraped_since() { query "count(timestamp(up) > $1 and up == 1)" | jq -ne 'input[0].value[1] == "4"'; }

# The health codes, and those of the alerts that are pending or firing.
codes_are() { # JSON
    query ALERTS | jq -ne "input | map(.metric.code) | debug == $1" &&
        { cvc health --json || true; } | jq -ne "[input | .. | .code? // empty] | unique | debug == $1"
}

data_set() { # NAME FILES
    mkdir -p "$1"
    for n in $(seq "$2"); do object "$1/$n" $((n % 4 ? 3000000 : 100000)); done
}

# Each job adds the bytes that it has got to $got, and those through the mount to $got_mounted.
read_remotely() { got=$((got + $(cv_on 0 fs cat "${@/#/:/b/}" | wc -c))); }
read_locally() { got=$((got + $(cvc fs cat "${@/#/:/b/}" | wc -c))); }
read_mounted() {
    local bytes
    bytes=$(cat "${@/#/mnt/b/}" | wc -c)
    got=$((got + bytes)) got_mounted=$((got_mounted + bytes))
}

begin_job() {
    since=$EPOCHREALTIME got_mounted=0 got_before=${got:=0} fetched_before=$(fetched) gets_before=$(s3_fetched | wc -l)
    read_before=$(of_master client_read_bytes_total) missed_before=$(of_master client_missed_bytes_total)
    until_ok 60 scraped_since "$since"
}

# until_ok runs the next functions without errexit, so they chain their checks.
space_is_true() { # UNSAVED
    local used capacity free figure slack=$((9 * MIB)) # two segments for small files count in full while they fill
    used=$(disk_used) capacity=$((used + $(disk_free) - RESERVE)) free=$((capacity * 15 / 16 - $1))
    cvc fs df --json >df.json && cvc fs df --volumes --json >volumes.json && cvc cluster status --json >status.json &&
        cvc top --json >top.json && evaluate_panels || return
    for figure in $(jq '.[].capacity' df.json volumes.json) $(jq .capacity status.json) \
        $(jq '.cluster.capacity_bytes, .workers[0].capacity_bytes' top.json) "$(metric 1 capacity_bytes)" \
        "$(metric 1 'tier_capacity_bytes{tier="SSD"}')" "$(panel 'overview/Cache space: capacity')"; do
        near capacity "$figure" $capacity $slack || return
    done
    for figure in $(jq '.[].used' df.json volumes.json) $(jq .used status.json) $(jq '.cluster.used_bytes, .workers[0].used_bytes' top.json) \
        "$(metric 1 used_bytes)" "$(panel 'overview/Cache space: used')"; do
        near used "$figure" "$used" $slack || return
    done
    for figure in $(jq '.[].only_here' df.json) $(jq .unsaved status.json) $(jq .cluster.dirty_bytes top.json) "$(panel overview/Unsaved)"; do
        near unsaved "$figure" "$1" $MIB || return
    done
    near free "$(jq '.[0].free' df.json)" $free $slack &&
        near full "$(jq -r '.[0].full[:-1]' df.json)" "100 * $1 / ($1 + $free)" 1 &&
        near "available in df" "$(df -B1 --output=avail mnt | tail -n 1)" $((free + RESERVE * 15 / 16)) $slack &&
        near "used in df" "$(df -B1 --output=used mnt | tail -n 1)" "$1" $MIB &&
        near "used share" "$(panel 'overview/Used share of the capacity, the ten highest workers: {{instance}}')" "$used / $capacity" 0.02 &&
        near "used share of the tier" "$(panel 'overview/Use of the tiers: {{tier}}')" "$used / $capacity" 0.02 &&
        near "used share in cv top" "$(jq .cluster.full_percent top.json)" "100 * $used / $capacity" 2 &&
        near "simulated capacity" "$(cvc cost --sizes --json | jq .capacity)" $capacity $((capacity / 7))
}

# Prometheus extrapolates a rate to the ends of its window, so amounts are only exact to a tenth. The error falls as the window grows.
reads_are_true() {
    local read=$((got - got_before)) all sent gets
    all=$(fetched) sent=$((all - fetched_before)) gets=$(($(s3_fetched | wc -l) - gets_before))
    evaluate_panels && cvc cost --json >cost.json &&
        near read $(($(of_master client_read_bytes_total) - read_before)) $read $((read / 100)) &&
        near missed $(($(of_master client_missed_bytes_total) - missed_before)) $sent $((read / 30)) &&
        near "hit rate" "$(panel 'overview/Hit rate, by bytes: hits')" "[1 - $sent / $read, 0] | max" 0.04 &&
        near "panel: read" "$(panel 'overview/Throughput: read')" $read $((read / 10)) &&
        near "panel: read of mounts" "$(panel 'mount/Throughput: read')" $got_mounted $((got_mounted / 10)) &&
        near "panel: fetched" "$(panel 'overview/Throughput: fetched')" $sent $((sent / 10)) &&
        near "panel: requests" "$(panel 'overview/Requests to buckets: {{verb}}')" $gets $((gets / 10 + 1)) &&
        near served "$(jq '.[0].served' cost.json)" "$got" $((got / 50)) &&
        near downloaded "$(jq '.[0].downloaded' cost.json)" "$all" $((all / 100)) &&
        near "panel: served" "$(panel 'overview/Served and fetched this month: served {{mount}}')" "$got" $((got / 50)) &&
        near "panel: downloaded" "$(panel 'overview/Served and fetched this month: fetched {{mount}}')" "$all" $((all / 100)) &&
        near "panel: local reads" "$(panel 'mount/Throughput: read from the local worker')" $got_mounted $((got_mounted / 10)) &&
        near "measured hit rate" "$(cvc cost --sizes --json | jq .measured_hit_percent)" "[100 - 100 * $all / $got, 0] | max" 2
}

figures_are_true() {
    until_ok 60 reads_are_true
    until_ok 30 space_is_true 0
}

cached_is() { # BYTES TOLERANCE
    near "cached, by cv fs du" "$(cvc fs du --cached --json :/b | jq '.[-1].cached')" "$@" &&
        near "cached, by cv why" "$(cvc why --json :/b | jq .cached)" "$@"
}

# The cluster has no alert, no gateway and no backup. A backup of age 0 would look like a fresh one.
panels_have_values() {
    evaluate_panels && jq -e '[to_entries[] | select(.value == null).key | sub(":.*"; "")] | unique | debug ==
        ["overview/Age of the last backup", "overview/Firing alerts", "overview/Traffic of gateways"]' panels.json
}

resident_bytes() { awk '$1 == "VmRSS:" { print $2 * 1024 }' "/proc/$1/status"; }

# Three files of the mount are open.
host_is_true() {
    local free memory
    free=$(df -B1 --output=avail n1 | tail -n 1) memory=$(resident_bytes "$(daemon_of "${started[fuse]}")")
    evaluate_panels &&
        near "disks of the master and the journal" "$(panel 'overview/Free disk of masters and journals: {{instance}}')" $((2 * free)) $((free / 50)) &&
        near "memory of the mount" "$(panel 'mount/Memory: {{instance}}')" "$memory" $((memory / 20)) &&
        near "open files" "$(panel 'mount/Open files')" 3 0 &&
        near inodes "$(panel 'overview/Files and directories')" "$(find mnt | wc -l)" 0
}

# bats test_tags=long
@test "a cold, a half-cached and an overfull cache on a shared disk" {
    start_cluster
    start_prometheus
    data_set one 16
    data_set two 16
    data_set large 128

    echo "cold, for a remote reader and a mount"
    begin_job
    read_remotely one/{1..8}
    read_mounted one/{9..16}
    figures_are_true
    near "cold hit rate" "$(panel 'overview/Hit rate, by bytes: hits')" 0 0.04
    [ "$(metric 1 misses_total)" -ge 12 ]
    cached_is "$(cat one/* | wc -c)" 0

    echo "half cached, for local readers"
    begin_job
    read_locally one/* two/{1..8}
    read_mounted two/{9..16}
    figures_are_true
    near "half of the bytes" "$(panel 'overview/Hit rate, by bytes: hits')" 0.5 0.04

    echo "more data of others lowers the capacity, and evicts nothing while the cache fits"
    fallocate -l $(($(disk_free) - RESERVE - 100 * MIB)) disk/more
    until_ok 30 space_is_true 0
    [ "$(metric 1 evicted_bytes_total)" = 0 ]

    echo "overfull"
    begin_job
    read_remotely one/* large/*
    read_locally large/*
    figures_are_true
    until_ok 20 eval 'cached_is "$(disk_used)" $((8 * MIB))'
    evicted=$(($(fetched) - $(disk_used)))
    ((evicted > 100 * MIB))
    near evicted "$(metric 1 evicted_bytes_total)" $evicted $((evicted / 30))
    until_ok 60 eval 'evaluate_panels && near "panel: evicted" "$(panel "overview/Evictions: evicted")" $evicted $((evicted / 10))'
    until_ok 30 panels_have_values

    echo "unsaved data"
    begin_job
    dd if=/dev/urandom of=mnt/written bs=1M count=32 conv=fsync
    until_ok 30 space_is_true $((32 * MIB))
    until_ok 60 eval 'evaluate_panels && near written "$(panel "overview/Throughput: written, with replicas")" $((32 * MIB)) $((3 * MIB)) &&
        near "written to mounts" "$(panel "mount/Throughput: written")" $((32 * MIB)) $((3 * MIB))'
    for name in overview/Leaders "overview/Workers up" "mount/Mounts up"; do near "$name" "$(panel "$name")" 1 0; done
    for name in "overview/Workers down" "mount/Mounts down" "overview/Volumes out of service: volumes" "mount/Timeouts in the last hour"; do
        near "$name" "$(panel "$name")" 0 0
    done
    until_ok 30 host_is_true 4<mnt/written 5<mnt/b/one/1 6<mnt/b/one/2

    echo "cv health and the alerts measure unsaved data against the same capacity"
    until_ok 30 codes_are '[]'
    capacity=$(($(disk_used) + $(disk_free) - RESERVE))
    for n in $(seq $(((capacity * 92 / 100 - 32 * MIB) / (8 * MIB)))); do
        until_ok 30 eval '(($(disk_free) > RESERVE / 2))' # the worker evicts a little later
        dd if=/dev/zero of="mnt/more-$n" bs=1M count=8 conv=fsync status=none
    done
    until_ok 30 codes_are '["WORKER_NEARLY_FULL"]'
}

# bats test_tags=long
@test "small files that the worker prefetches are no hits" {
    start_cluster
    start_prometheus
    mkdir -p tree/small
    head -c $((600 * 50000)) /dev/urandom | split -b 50000 -d -a 3 - tree/small/
    s3_tree bucket tree
    begin_job
    read_mounted small/{000..299}
    read_remotely small/{300..599}
    until_ok 60 reads_are_true
    [ "$(metric 1 prefetch_used_bytes_total)" -gt $((got / 4)) ]
}

# It reads ten cached and ten uncached files a second. If it has fallen behind, it does not catch up.
steady_job() {
    exec python3 - <<-'END'
	import mmap, os, time
	buffer, due = mmap.mmap(-1, 1 << 18), 0
	for n in range(1200):
	    time.sleep(max(due - time.monotonic(), 0))
	    due = max(due + 0.1, time.monotonic())
	    for name in ('warm', f'cold/{n}/file'):
	        descriptor = os.open(f'mnt/b/{name}', os.O_RDONLY | os.O_DIRECT)
	        assert os.readv(descriptor, [buffer]) == len(buffer)
	        os.close(descriptor)
	END
}

rates_are_true() { # BYTES_PER_SECOND
    local figure
    cvc top --json >top.json || return
    for figure in $(jq '.cluster, .mounts[0] | .read_bytes_per_s' top.json); do near read "$figure" $((2 * $1)) $(($1 / 4)) || return; done
    for figure in $(jq '.cluster, .mounts[0], .workers[0], .buckets[0] | .fetch_bytes_per_s' top.json); do
        near fetched "$figure" "$1" $(($1 / 4)) || return
    done
    for figure in $(jq '.cluster, .mounts[0] | .hit_percent' top.json); do near "hit rate" "$figure" 50 3 || return; done
    near requests "$(jq '.buckets[0].get_per_s' top.json)" 10 2
}

# bats test_tags=long
@test "cv top shows the rates of a steady job" {
    start_cluster
    mkdir -p "$s3_data"/bucket/cold/{0..1199}
    truncate -s 256K "$s3_data"/bucket/cold/{0..1199}/file "$s3_data/bucket/warm"
    start job steady_job
    until_ok 30 rates_are_true $((10 << 18))
}

# Fills the mount, and holds the bytes that it took against what df had promised. df keeps a sixteenth for reads, which writers can take.
df_is_true() { # WRITABLE
    local promised written
    until_ok 30 eval "near available \$(df -B1 --output=avail mnt | tail -n 1) $(($1 * 15 / 16)) $((9 * MIB))"
    promised=$(df -B1 --output=avail mnt | tail -n 1)
    run ! dd if=/dev/zero of=mnt/written bs=1M count=400 oflag=direct,sync
    has "No space left"
    written=$(sed -n 's/^\([0-9]*\) bytes.*/\1/p' <<<"$output")
    near written "$written" "$promised" $(($1 / 16 + 9 * MIB))
}

@test "a writer gets the space that df shows on a shared disk, also that of cached data" {
    start_cluster
    data_set set 16
    read_locally set/*
    fallocate -l $(($(disk_free) - RESERVE - 20 * MIB)) disk/more
    df_is_true $(($(disk_used) + $(disk_free)))
}

@test "a reserve in percent lowers the capacity, and three quarters of it the space in df" {
    start_cluster
    stop w1
    sed -i 's/reserve_bytes: .*/reserve_bytes: 40%/' n1/w1.yaml
    start_worker 1
    # RocksDB allocates the log of the worker's index at the first write.
    dd if=/dev/zero of=mnt/first bs=1M count=1 oflag=direct,sync
    fallocate -l $(($(disk_free) - 260 * MIB)) disk/more
    until_ok 30 eval 'near capacity "$(cvc fs df --json | jq ".[0].capacity")" $(($(disk_used) + $(disk_free) - 240 * MIB)) $((4 * MIB))'
    df_is_true $(($(disk_used) + $(disk_free) - 180 * MIB))
}

# bats test_tags=long
@test "df divides the space by the replicas, and a worker that is down has no free space" {
    MASTER_LINES=('replicas: 2')
    start_cluster
    add_worker 2
    until_ok 30 eval 'near available "$(df -B1 --output=avail mnt | tail -n 1)" $((($(disk_free) + 256 * MIB) * 15 / 32)) $((4 * MIB))'
    stop w2
    until_ok 60 eval 'cvc fs df --json | jq -e "map(select(.state == \"down\").free) == [0]"'
    near capacity "$(cvc fs df --json | jq '.[-1].capacity')" $(($(disk_used) + $(disk_free) - RESERVE)) $((4 * MIB))
}

# bats test_tags=long
@test "cv cost --sizes has the capacity that a shared disk leaves, and the hit rate of the job" {
    start_cluster
    fallocate -l $(($(disk_free) - RESERVE - 128 * MIB)) disk/more
    until_ok 30 eval 'near capacity "$(cvc cost --sizes --json | jq .capacity)" $((128 * MIB)) $((4 * MIB))'
    data_set set 96
    for epoch in {1..5}; do
        mapfile -t files < <(python3 -c "import random; random.seed($epoch); print(*random.sample(range(1, 97), 96), sep='\n')")
        read_locally "${files[@]/#/set/}"
    done
    until_ok 20 eval 'near read "$(cvc cost --sizes --json | jq .read)" $got $((got / 50))'
    near today "$(cvc cost --sizes --json | jq '.sizes[] | select(.factor == 1).hit_percent')" "100 - 100 * $(fetched) / $got" 3
    run -0 cvc cost --sizes
    has "sampled reads"
    has "measured hit rate"
}

@test "a disk that has only its reserve shows no capacity, and still takes written data" {
    start_cluster
    fallocate -l $(($(disk_free) - RESERVE + 4 * MIB)) disk/more
    until_ok 30 eval 'near capacity "$(cvc fs df --json | jq ".[0].capacity")" 0 $MIB'
    fallocate -l 8M mnt/file
    dd if=/dev/urandom of=mnt/file bs=1M count=8 conv=fsync,notrunc
}

@test "uploads count as no reads" {
    ATTACH=(--mode fs)
    start_cluster
    head -c 20M /dev/urandom >file
    cvc fs put file :/b/file
    cvc sync flush :/b
    s3_get bucket file | cmp - file
    object small 1000
    cvc refresh :/b
    stop w1 # its sessions send their last reports
    start_worker 1
    until_ok 30 reads 1 small
    until_ok 20 eval '(($(of_master client_read_bytes_total) > 0))'
    near read "$(of_master client_read_bytes_total)" 1000 $MIB
}
