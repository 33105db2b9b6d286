#!/usr/bin/env bats
# Daemons listen on both families, and every address may be IPv6. "make lab-ipv6" has hosts without IPv4.
# run-bats: 8 s
load ../lib
load ../masters
load ../keys

# Like found of keys.bash. The daemons listen where they do by default, and know each other only by [::1].
found_on_ipv6() {
    local n peers=
    grep -q ' lo$' /proc/net/if_inet6 || skip "no IPv6"
    make_nodes 3
    worker_port=$(free_port) http_port=$(free_port)
    sed -i '/ listen: /d; s/127\.0\.0\.1/[::1]/g' n?/node.yaml
    printf '%s\n' worker: "  dirs: [\"[SSD:256MiB]$PWD/n1/worker\"]" '  advertise: "[::1]"' "  port: $worker_port" \
        '  http_listen: "::"' "  http_port: $http_port" '  reserve_bytes: 64MiB' >>n1/node.yaml
    head -2 n1/node.yaml >client.yaml
    cvc auth init --closed
    for n in 1 2 3; do peers+="${peers:+,}[::1]:${jport[$n]}/${mport[$n]}"; done
    for n in 1 2 3; do
        [ "$n" = 1 ] || cp -p n1/cluster.key "n$n"
        cv-journal format -c "n$n/node.yaml" --cluster "$CLUSTER" --peers "$peers" --self "[::1]:${jport[$n]}"
        cv-master -c "n$n/node.yaml" format --cluster "$CLUSTER"
        start_node "$n"
    done
    cv-worker -c n1/node.yaml format --cluster "$CLUSTER"
    start worker cv-worker -c n1/node.yaml
    until_ok 30 grep -q 'registered with' worker.log
    CURVINE_CONFIG=n1/node.yaml own
    for n in 1 2 3; do until_ok 20 rm "n$n/run/master.sock"; done
    rm n1/run/worker.sock
}

@test "a cluster works by IPv6 addresses, and its ports take IPv4 too" {
    found_on_ipv6
    head -c 1M /dev/urandom >data
    cvc auth add hosts --file hosts.key
    as hosts fs put data :/data
    as hosts --cluster "127.0.0.1:${mport[1]}" fs cat :/data | cmp - data
    [ "$(cvc node list --json | jq -r '[.[].address | sub(":[0-9]+$"; "")] | unique | join(" ")')" = '[::1]' ]
    until_ok 20 cvc cluster status
    run -0 answer_of 20 cvc doctor network
    has "paths work"
    for port in "${jport[@]}" "$worker_port"; do : <"/dev/tcp/127.0.0.1/$port"; done

    gateway_port=$(free_port)
    start gateway cv-gateway -c n1/node.yaml -s "gateway.listen=:$gateway_port" -s gateway.http_port=0
    token=$(cvc auth token hosts)
    for host in 127.0.0.1 '[::1]'; do
        curl -fsS "http://$host:$http_port/healthz"
        until_ok 20 curl -fsSL -o got "http://$host:$gateway_port/webhdfs/v1/data?op=OPEN&delegation=$token"
        cmp got data
    done

    run -1 cvc node drain ::1 --dry-run
    has "the other workers have no room"
    run -2 cvc raft add ::1:8996
    has "[fd00::4]:8996"
}
