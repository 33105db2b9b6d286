#!/usr/bin/env bats
# Each kind of caller tries each way into a private bucket, on each installation with its defaults. The result must be the table in
# docs/operating/security.md. A cell has r if the caller reads, l if it lists, w if it writes, and s if it learns a secret.
# run-bats: 40 s
load ../lib
load ../s3
load ../hub
load ../new-host

setup_file() { s3_install; }

# ---- installations. Each sets the addresses of the ways in.

services_with_gateway() {
    start_services
    start_services gateway
    GATEWAY_PORT=9900 WORKER_PORT=8997 WORKER_SOCKET=/run/curvine/worker.sock HTTP_PORTS="9001 9002 9004 9006"
    until_ok 30 is_listening 9900
}

by_hand() {
    cv cluster init --peers 192.0.2.1:8996 --self 192.0.2.1:8996
    services_with_gateway
}

# The collection's own tasks for the key and the data directories. The lab runs whole playbooks, which need systemd.
by_ansible() {
    mkdir -p ansible_collections/curvine
    cp -r "$CV_ROOT/ansible" ansible_collections/curvine/cluster
    cat >play.yml <<END
- hosts: localhost
  gather_facts: false
  vars_files: [$CV_ROOT/ansible/roles/common/defaults/main.yml]
  vars:
    ansible_python_interpreter: /usr/bin/python3
    curvine_cluster: {founds: true, id: 0f8fad5b-d9cb-469f-a165-70867728950e}
    _curvine_key_host: localhost
    _curvine_services: [journal, master, worker]
  tasks:
    - ansible.builtin.import_tasks: $CV_ROOT/ansible/roles/common/tasks/cluster_key.yml
    - curvine.cluster.voter: {state: planned, address: "192.0.2.1:8996", founders: ["192.0.2.1:8996"]}
    - ansible.builtin.include_tasks: format.yml
      loop: [journal, master, worker]
      loop_control: {loop_var: curvine_service}
END
    sed '/^$/q' "$CV_ROOT/ansible/roles/common/tasks/service.yml" >format.yml
    ANSIBLE_COLLECTIONS_PATH=$PWD ansible-playbook play.yml </dev/null | cat
    services_with_gateway
}

# The commands of the chart's hook and of its pods, without Kubernetes.
as_the_chart() {
    cv auth init "--$(sed -n 's/^  access: //p' "$CV_ROOT/kubernetes/chart/values.yaml")"
    local id
    id=$(as_account curvine cv-master format --cluster new)
    as_account curvine cv-journal format --cluster "$id" --single --self 192.0.2.1:8996
    as_account curvine cv-worker format --cluster "$id"
    services_with_gateway
}

local_cluster() {
    local dir=/run/home/cluster
    env -u CURVINE_CONFIG cv local up --dir $dir --gateway --capacity 300MiB >exports
    GATEWAY_PORT=$(sed -n 's/.*AWS_ENDPOINT_URL=.*:\([0-9]*\).*/\1/p' exports)
    MASTER_PORT=$(sed -n 's/.*listening on [0-9.]*:\([0-9]*\) and .*/\1/p' $dir/log/master.log)
    echo "cluster: {masters: [\"127.0.0.1:$MASTER_PORT\"]}" >"$CURVINE_CONFIG" # other accounts cannot read the cluster's own
    WORKER_PORT=$(cv node list --json | jq -r '.[] | select(.role == "worker").address | sub(".*:"; "")')
    WORKER_SOCKET=$dir/run/worker.sock HTTP_PORTS=$(awk '$1 == "http_port:" { print $2 }' $dir/*.yaml | sort -u)
}

# ---- callers

# Sets what a caller has: $prefix runs its programs, $key, $token and $hub_token are its credentials, and it reaches $host.
become() {
    prefix=(as_account guest) key='' token='' hub_token='' host=127.0.0.1 TIMEOUT=30s
    case $1 in
    "another host") prefix=(from_elsewhere) host=192.0.2.1 TIMEOUT=2s ;; # programs retry a closed port until then
    "a local account") ;;
    "a member of curvine-users") prefix=(as_account member) ;;
    "a WebHDFS token") token=$(cv auth token read-write) hub_token=$token ;;
    "a Hub token") token=$(cv auth token read-write --hub) hub_token=$token ;;
    root) prefix=(env) ;;
    *)
        key=$(cv auth show "${1##* }") prefix=(env "CURVINE_KEY=$key")
        token=$(cv auth token "${1##* }" 2>/dev/null) || true
        hub_token=$(cv auth token "${1##* }" --hub 2>/dev/null) || true ;;
    esac
}

# ---- ways in

try() { # LETTER TEXT CMD...: print the letter if the command succeeds, and prints the text
    local said
    if said=$("${@:3}" 2>/dev/null </dev/null) && [[ $said == *"$2"* ]]; then printf %s "$1"; fi
}

by_cv() {
    local cv=("${prefix[@]}" cv --timeout "$TIMEOUT")
    try r salaries "${cv[@]}" fs cat :/data/hr.csv
    try l hr.csv "${cv[@]}" fs ls :/data
    try w "" "${cv[@]}" fs put /etc/passwd ":/data/new-$RANDOM"
    { try s "$other_key" "${cv[@]}" auth show other; try s "$s3_secret" "${cv[@]}" mount --json; } | head -c 1
}

by_library() { "${prefix[@]}" timeout "$TIMEOUT" cv-rights library /data /data/hr.csv "${other_key%:*}" 2>/dev/null; }
by_worker_port() { "${prefix[@]}" timeout "$TIMEOUT" cv-rights worker "$host:$WORKER_PORT" "$inode" 2>/dev/null; }
by_worker_socket() { "${prefix[@]}" test -w "$WORKER_SOCKET" && "${prefix[@]}" cv-rights worker "unix:$WORKER_SOCKET" "$inode" 2>/dev/null; }

by_own_mount() {
    "${prefix[@]}" bash -c "$(declare -f try)"'
        m=$(mktemp -d /run/points/XXXXXX)
        cv --timeout "$0" mount :/data "$m" >/dev/null 2>&1 </dev/null || exit 0
        try r salaries cat "$m/hr.csv"; try l hr.csv ls "$m"; try w "" cp /etc/passwd "$m/new-$RANDOM"
        fusermount3 -uz "$m"' "$TIMEOUT"
}

get() { curl -fsSL --noproxy '*' "${@:2}" "http://$host:$GATEWAY_PORT/$1"; }

by_s3() {
    local signed=(--aws-sigv4 aws:amz:us-east-1:s3 --user "${key:-$token:$token}" -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD')
    [ -n "$key$token" ] || signed=()
    try r salaries get data/hr.csv "${signed[@]}"
    try l hr.csv get data "${signed[@]}"
    try w "" get "data/new-$RANDOM" -T /etc/passwd "${signed[@]}"
}

by_webhdfs() {
    try r salaries get "webhdfs/v1/data/hr.csv?op=OPEN&user.name=root&delegation=$token"
    try l hr.csv get "webhdfs/v1/data?op=LISTSTATUS&user.name=root&delegation=$token"
    try w true get "webhdfs/v1/data/new-$RANDOM?op=MKDIRS&user.name=root&delegation=$token" -X PUT
}

by_hub() {
    try r version get hub/org/m/resolve/main/config.json -H "Authorization: Bearer $hub_token"
    try l config.json get hub/api/models/org/m/tree/main -H "Authorization: Bearer $hub_token"
}

by_http_ports() {
    local port
    for port in $HTTP_PORTS; do curl -s --noproxy '*' "http://$host:$port/"{metrics,status,healthz,readyz} || true; done >pages
    [ "$host" != 127.0.0.1 ] || grep -q curvine_master_leading pages || printf '?'
    try r "" grep salaries pages
    try l "" grep hr.csv pages
    try s "" grep -e "$s3_secret" -e "${other_key#*:}" pages
}

# ---- the table

fill_cluster() {
    s3_start data
    { echo salaries; seq 100000; } | s3_put data hr.csv -
    hub_start
    hub_model models/org/m 1 1 >/dev/null
    cv mount --rw s3://data :/data "${s3_params[@]}"
    cv mount hf:// :/hub "${hub_params[@]}"
    cv fs mkdir :/team
    for role in read-only read-write admin gateway; do cv auth add $role --role $role >/dev/null; done
    cv auth add tenant --role admin --subtree :/team >/dev/null
    other_key=$(cv auth add other)
    inode=$(cv fs stat :/data/hr.csv --json | jq '.. | .inode? // empty')
    install -d -m 1777 /run/points
    cp -a /dev/fuse /run/fuse
    chmod 666 /run/fuse # as distributions have it
    mount --bind /run/fuse /dev/fuse
}

compare_table() { # INSTALLATION [SED]: the script changes the manual's table
    local caller way
    "$1"
    fill_cluster
    sed -n '/^| caller |/,/^$/ { /^| caller |\|^|--\|^$/d; s/`//g; p }' "$CV_ROOT/docs/operating/security.md" | sed "${2:-}" >expected
    [ "$(wc -l <expected)" = 11 ]
    cut -d '|' -f 2 expected | while read -r caller; do
        become "$caller"
        printf '| %s |' "$caller"
        for way in cv library own_mount worker_port worker_socket s3 webhdfs hub http_ports; do
            printf ' %s |' "$("by_$way" </dev/null | grep . || echo -)"
        done
        echo
    done >found
    diff expected found
}

check() {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    s3_begin
    s3_bin >/dev/null
    on_new_host compare_table "$@"
}

@test "the packages by hand" { check by_hand; }

# bats test_tags=long
@test "Ansible" {
    command -v ansible >/dev/null || skip "needs ansible"
    check by_ansible
}

# bats test_tags=long
@test "the commands of the chart" { check as_the_chart; }

# bats test_tags=long
@test "cv local up, whose directory the group cannot enter" { check local_cluster '/curvine-users/ s/| [rlws]\+ /| - /g'; }
