#!/usr/bin/env bats
# hf:// with many workers, and with a Hub that fails.
# run-bats: 25 s, long
load ../lib
load ../gateway
load ../hub

@test "eight workers load one model: the Hub sends each byte once, and each worker requests one link at most" {
    hub_start
    dir=$(hub_model models/org/m 1 72M)
    up --workers 8 --capacity 256MiB
    c mount hf://org/m :/m "${hub_params[@]}"
    hub_model models/org/m 2 1M
    c load -r --everywhere :/m
    c fs get -r :/m got
    diff -r got "$dir"
    [ "$(hub_sent model.safetensors)" = $((72 << 20)) ]
    [ "$(hub_count '^resolvers .*safetensors')" -le 8 ]
}

@test "a cached model loads by name while the Hub is down, also after the cluster has restarted" {
    hub_start
    dir=$(hub_model models/org/m 1 1M)
    up
    c mount hf:// :/hub "${hub_params[@]}" --param max_staleness=1s
    loads() {
        rm -rf got
        c fs get -r ":/hub/models--org--m/snapshots/$(c fs cat :/hub/models--org--m/refs/main)" got
        diff -r got "$dir"
    }
    loads
    stop hub KILL
    c local down
    up
    loads
    loads
    run -1 c fs stat :/hub/models--org--other
    lacks "No such file"
}

@test "the guide for models, up to its buckets" {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    hub_start
    dir=$(hub_model models/org/m 1 1M)
    up --workers 2
    "$CV_ROOT/tests/support/manual-part" models | sed -n 's/^    //p' |
        sed -E "/s3:/,\$d; s|/mnt/|$PWD/mnt/|g; s/ORG/org/g; s/MODEL/m/g; s|http://GATEWAY|$AWS_ENDPOINT_URL|; s|^cv mount hf:.*|& ${hub_params[*]}|" >typed.sh
    CURVINE_CONFIG=$CLUSTER/curvine.yaml run -0 bash -euo pipefail -x typed.sh 3>&-
    has "$(sha256sum <"$dir/model.safetensors" | cut -c-64)"
    has tokenizer.json
    has '{"version": 1}'
}

@test "Ansible attaches both forms with a token, and changes nothing when the branch has moved" {
    command -v ansible >/dev/null || skip "needs ansible"
    mkdir -p ansible_collections/curvine
    cp -r "$CV_ROOT/ansible" ansible_collections/curvine/cluster
    hub_start
    hub_model models/org/m 1 1K
    touch hub/models/org/m/private
    up
    cat >play.yml <<END
- hosts: localhost
  gather_facts: false
  tasks:
    - curvine.cluster.bucket: {path: /m, uri: "hf://org/m@main", params: {endpoint: "$hub_endpoint"}, secrets: {token: hf_secret}}
    - curvine.cluster.bucket: {path: /hub, uri: "hf://", params: {endpoint: "$hub_endpoint", allow: "org/*"}, secrets: {token: hf_secret}}
END
    play() {
        CURVINE_CONFIG=$CLUSTER/curvine.yaml ANSIBLE_HOME=$PWD/home ANSIBLE_COLLECTIONS_PATH=$PWD \
            ansible-playbook play.yml </dev/null 2>&1 3>&- | tr -s ' '
    }
    run play
    has "ok=2 changed=2"
    hub_model models/org/m 2 1K
    run play
    has "ok=2 changed=0"
    [ "$(c fs cat :/m/config.json)" = '{"version": 1}' ]
    [ "$(c fs cat :/hub/models--org--m/refs/main)" = "$(commit_of 2)" ]
}
