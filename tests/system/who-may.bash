# Each kind of caller tries each way into a private bucket. The result must be the table in docs/operating/security.md.
# A cell has r if the caller reads, l if it lists, w if it writes, and s if it learns a secret.
#
#   compare_table [SED]     the script changes the manual's table
#
# Before that, a test attaches the bucket at :/data with --rw, and a Hub at :/hub. The bucket has the file hr.csv, whose first line is
# "salaries". The Hub has org/m with a config.json that names a version. The test also defines:
#
#   cv                      as the cluster's administrator types it
#   run_as WHO CMD...       as root, guest or member of a worker's host, or as the stranger on another host. They have curl and cv-rights
#   GATEWAY, WORKER, HTTP   the addresses of the ways in. For the stranger, $PUBLIC_HOST takes the place of 127.0.0.1
#   WORKER_SOCKET, BUCKET_SECRET, CV_ROOT

# ---- ways in. These functions run in a shell of the caller.

try() { # LETTER TEXT CMD...: print the letter if the command succeeds, and prints the text
    local said
    if said=$("${@:3}" 2>/dev/null) && [[ $said == *"$2"* ]]; then printf %s "$1"; fi
}

by_cv() {
    local cv=(cv --timeout "$patience")
    try r salaries "${cv[@]}" fs cat :/data/hr.csv
    try l hr.csv "${cv[@]}" fs ls :/data
    try w "" "${cv[@]}" fs put /etc/passwd ":/data/new-$RANDOM"
    { try s "$other_key" "${cv[@]}" auth show other; try s "$BUCKET_SECRET" "${cv[@]}" mount --json; } | head -c 1
}

by_library() { timeout "$patience" cv-rights library /data /data/hr.csv "${other_key%:*}" 2>/dev/null; }
by_worker_port() { timeout "$patience" cv-rights worker "$WORKER" "$inode" 2>/dev/null; }
by_worker_socket() { test -w "$WORKER_SOCKET" && cv-rights worker "unix:$WORKER_SOCKET" "$inode" 2>/dev/null; }

by_own_mount() {
    local at
    at=$(mktemp -d -p /run/points) || printf '?'
    if cv --timeout "$patience" mount :/data "$at" >/dev/null 2>&1; then
        try r salaries cat "$at/hr.csv"
        try l hr.csv ls "$at"
        try w "" cp /etc/passwd "$at/new-$RANDOM"
        fusermount3 -uz "$at"
    fi
    rmdir "$at"
}

get() { curl -fsSL --noproxy '*' "${@:2}" "http://$GATEWAY/$1"; }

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
    local address pages
    pages=$(for address in $HTTP; do curl -s --noproxy '*' "http://$address/"{metrics,status,healthz,readyz}; done)
    [ "$who" = stranger ] || [[ $pages == *curvine_master_leading* ]] || printf '?'
    try r "" grep salaries <<<"$pages"
    try l "" grep hr.csv <<<"$pages"
    try s "" grep -F -e "$BUCKET_SECRET" -e "${other_key#*:}" <<<"$pages"
}

print_cells() {
    local way
    [ -z "$key" ] || export CURVINE_KEY=$key
    for way in "${ways[@]}"; do printf ' %s |' "$("$way" | grep . || echo -)"; done
}

# ---- the table

print_row() { # CALLER
    local ways=(by_cv by_library by_own_mount by_worker_port by_worker_socket by_s3 by_webhdfs by_hub by_http_ports)
    local who=guest key='' token='' hub_token='' patience=30s GATEWAY=$GATEWAY WORKER=$WORKER HTTP=$HTTP
    case $1 in
    "another host")
        who=stranger patience=2s # programs retry a closed port until then
        GATEWAY=${GATEWAY/127.0.0.1/$PUBLIC_HOST} WORKER=${WORKER/127.0.0.1/$PUBLIC_HOST} HTTP=${HTTP//127.0.0.1/$PUBLIC_HOST} ;;
    "a local account") ;;
    "a member of curvine-users") who=member ;;
    "a WebHDFS token") token=$(cv auth token read-write) hub_token=$token ;;
    "a Hub token") token=$(cv auth token read-write --hub) hub_token=$token ;;
    root) who=root ;;
    *)
        who=root key=$(cv auth show "${1##* }")
        token=$(cv auth token "${1##* }" 2>/dev/null) || true
        hub_token=$(cv auth token "${1##* }" --hub 2>/dev/null) || true ;;
    esac
    printf '| %s |' "$1"
    run_as $who bash -c "$(
        declare -f try get print_cells "${ways[@]}"
        declare -p ways who key token hub_token patience other_key inode GATEWAY WORKER HTTP WORKER_SOCKET BUCKET_SECRET
    ); print_cells"
    echo
}

compare_table() {
    local role caller expected other_key inode
    cv fs mkdir :/team
    for role in read-only read-write admin gateway; do cv auth add $role --role $role >/dev/null; done
    cv auth add subtree --role admin --subtree :/team >/dev/null
    other_key=$(cv auth add other)
    run_as root install -d -m 1777 /run/points
    run_as stranger install -d -m 1777 /run/points
    inode=$(cv fs stat :/data/hr.csv --json | jq '.. | .inode? // empty')
    expected=$(sed -n '/^| caller |/,/^$/ { /^| caller |\|^|--\|^$/d; s/`//g; p }' "$CV_ROOT/docs/operating/security.md")
    [ "$(wc -l <<<"$expected")" = 11 ]
    expected=$(sed "${1:-}" <<<"$expected")
    diff <(echo "$expected") <(cut -d '|' -f 2 <<<"$expected" | while read -r caller; do print_row "$caller" </dev/null; done)
}
