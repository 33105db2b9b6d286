#!/usr/bin/env bats
# Metrics, alert rules and dashboards, held against a real cluster by promtool.
# run-bats: 20 s, long
load ../lib

MONITORING=$CV_ROOT/packaging/monitoring

scrape() { curl -sf "http://127.0.0.1:$2/metrics" > "$1.prom"; }

teardown() {
    for name in "${!started[@]}"; do stop "$name" || true; done
    [ -n "${CLUSTER:-}" ] || return 0
    cluster_remove
}

@test "names follow the conventions, old names stay, each health code has an alert, and every rule and panel works" {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    promtool=$("$CV_ROOT/tests/support/tools/install-prometheus")/promtool || skip "no promtool"
    cluster_new
    cluster_start --capacity 256MiB --gateway
    mkdir "$CLUSTER/mnt" bucket
    echo text >bucket/file
    c mount "file://$PWD/bucket" :/bucket
    c fs cat :/bucket/file
    until_ok 20 eval '(($(worker_metric curvine_worker_curve_read_bytes) > 0))'
    port=$(free_port)
    start fuse cv-fuse -c "$CLUSTER/curvine.yaml" -s "fuse.http_port=$port" :/ "$CLUSTER/mnt"
    until_ok 20 mountpoint "$CLUSTER/mnt"
    dd if=/dev/urandom of="$CLUSTER/mnt/file" bs=100k count=1 conv=fsync
    until_ok 20 scrape fuse "$port"
    for job in master journal worker; do scrape $job "$(c config show $job.http_port --json | jq '.[0].value')"; done
    scrape gateway "$(sed -n 's/^  http_port: //p' "$CLUSTER/gateway.yaml")"

    for file in *.prom; do "$promtool" check metrics < "$file"; done
    grep -x '# TYPE curvine_worker_hits_total counter' worker.prom
    grep -x '# TYPE curvine_worker_hits gauge' worker.prom
    [ "$(grep -cE '^curvine_worker_ufs_(bytes_in|received_bytes)_total [05]$' worker.prom)" = 2 ]

    "$promtool" check config "$MONITORING/prometheus.yml"
    cv health explain --json > codes.json
    "$CV_ROOT/tests/support/tools/monitoring-cases" "$MONITORING" codes.json > cases.yml
    "$promtool" test rules cases.yml
}
