#!/usr/bin/env bats
# What commands and metrics show of tiers, replicas, the repair and the scrub; scratch for a shuffle on several hosts.
# run-bats: 14 s
load ../lib
load ../replicas

config_of() { if [ "$1" = 1 ]; then echo "$CLUSTER/curvine.yaml"; else echo "$CLUSTER/worker-$1.yaml"; fi; }

# The sum over all workers. PATTERN matches the name after curvine_worker_, and its labels.
total() {
    local n
    for n in $(seq "$WORKERS"); do
        curl -sf "http://127.0.0.1:$(sed -n '/^worker:/,$s/^  http_port: //p' "$(config_of "$n")" | head -1)/metrics" || echo silent
    done | awk -v name="^curvine_worker_$1\$" '$1 ~ name { sum += $2; found = 1 } /^silent/ { found = 0; exit }
        END { if (!found) exit 1; printf "%d\n", sum }' || unreadable "$1"
}

tiers_of() { c why --blocks "$1" --json | jq -r '[.blocks[].tier] | unique | join(",")'; }
volumes_serve() { c fs df --volumes --json | jq -ne --argjson n "$1" 'input | length == $n'; }

with_memory() {
    local n
    cluster 2
    for n in 1 2; do
        sed -i "s|^\(  dirs:.*\)]\$|\1, \"[MEM:16MiB]$CLUSTER/mem$n\"]|" "$(config_of $n)"
        kill -HUP "$(worker_pid $n)"
    done
    until_ok 20 volumes_serve 4
}

@test "scratch for a shuffle has one copy, in memory until that is full, and no trash" {
    with_memory
    head -c 3M /dev/urandom >small
    head -c 40M /dev/urandom >large
    c mount --mode scratch --replicas 1 --tier MEM,SSD --ttl 1d :/shuffle
    c mount --mode scratch :/plain
    for dir in shuffle plain; do c fs put small :/$dir/small; done
    [ "$(tiers_of :/shuffle/small) $(holders :/shuffle/small | wc -w)" = "MEM 1" ]
    [ "$(tiers_of :/plain/small) $(holders :/plain/small | wc -w)" = "SSD 2" ]
    c fs put large :/shuffle/large
    [[ $(tiers_of :/shuffle/large) = *SSD ]]
    repaired
    [ "$(c fs blocks :/shuffle/large --json | jq 'map(.cached) | add')" = $((40 << 20)) ]
    c fs cat :/shuffle/large | cmp - large
    c fs rm :/shuffle/small :/plain/small
    [ "$(c trash list --json | jq -r 'map(.path) | join(" ")')" = /plain/small ]
}

# bats test_tags=long
@test "cv top and the metrics show the tiers, data that moves between them, and a volume that fails" {
    with_memory
    until_ok 20 eval 'c top --once workers --json | jq -ne "[input.workers[].kind] == [\"MEM,SSD\", \"MEM,SSD\"]"'
    [ "$(total 'tier_capacity_bytes.tier="MEM".')" = $((32 << 20)) ]
    mkdir bucket
    head -c 1M /dev/urandom >bucket/f
    c mount "file://$PWD/bucket" :/b
    c load :/b/f
    c load --tier MEM :/b/f
    [ "$(total promoted_bytes_total) $(total demoted_bytes_total)" = "1048576 0" ]
    (($(total 'volume_used_bytes.*/mem[12]".') >= 1048576))
    c load --tier SSD :/b/f
    [ "$(total demoted_bytes_total) $(total 'volume_failed.*')" = "1048576 0" ]
    mv "$CLUSTER/mem1" "$CLUSTER/gone"
    until_ok 20 eval '[ "$(total "volume_failed.*/mem1.*")" = 1 ]'
}

@test "cv why, fsck, fs df and the metrics report blocks with too few replicas, until they are repaired" {
    cluster 2 'worker_down_ms: 1s'
    make_files
    c fs put in/5000003 :/whole
    kill_worker 2
    until_ok 20 health_has WORKER_DOWN
    c fs put in/5000003 :/short
    until_ok 20 eval '[ "$(master_metric curvine_master_repair_short_blocks)" = 3 ]'
    [ "$(master_metric curvine_master_repair_bytes) $(master_metric curvine_master_replicas_wanted)" = "5000003 2" ]
    run -0 c why :/short
    has "blocks with too few replicas: 3; the repair waits for room on another host"
    run -0 c why :/whole
    lacks "too few"
    run -3 c fsck
    has "too few replicas: 3"
    run -0 c fs df
    has "wait for repair"
    cluster_start
    repaired
    run -0 eval 'c why :/short && c fsck && c fs df'
    has "2 replicas"
    lacks "too few"
    lacks "wait for repair"
}

# bats test_tags=long
@test "with no option and no command, a scrub begins after a week, and the metrics show it" {
    cluster 2
    make_files
    c mount "file://$PWD/in" :/b
    c load --everywhere :/b/5000003
    c local down
    touch -d '8 days ago' "$(dir_of 1)/identity"
    touch -d '6 days ago' "$(dir_of 2)/identity"
    cluster_start
    until_ok 30 eval '(($(worker_metric curvine_worker_scrub_finished_seconds) > 0))'
    [ "$(total scrubbed_bytes_total)" = 5000003 ]
}
