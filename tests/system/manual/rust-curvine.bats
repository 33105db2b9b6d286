#!/usr/bin/env bats
# The command lines, URLs and TOML file of the Rust Curvine. The rows come from docs/guides/rust-curvine.md and docs/internals/translation.md.
# run-bats: 30 s
# shellcheck disable=SC2154
load ../lib
load ../s3
load ../shown

setup_file() {
    s3_install
}

teardown() {
    cluster_remove
    end_started
}

# shellcheck disable=SC2120
begin() {
    cluster_new
    cluster_start --capacity 512MiB "$@" >up.log 2>&1
    : "${s3_endpoint:=http://127.0.0.1:$(free_port)}" # a line that cv wrongly accepts must not leave this host
    export CURVINE_CONFIG=$CLUSTER/curvine.yaml AWS_ENDPOINT_URL=$s3_endpoint
    master=$(cv node list --json | jq -r '.[] | select(.role == "master").address')
    worker=$(cv node list --json | jq -r 'first(.[] | select(.role == "worker").address)')
    toml=$CLUSTER/curvine-cluster.toml
    printf '[client]\nmaster_addrs = [{hostname = "%s", port = %s}]\n' "${master%:*}" "${master##*:}" >"$toml"
}

# Prints the two commands of each row, with a tab between them.
rows() { # HEADING
    # shellcheck disable=SC2016
    sed -n "/^## $1/,/^## /"'s/^| `\(.*\)` | `\(.*\)` |$/\1\t\2/p' "$CV_ROOT"/docs/{internals/translation,guides/rust-curvine}.md
}

filled() { # LINE
    local id=
    [[ $1 != *" ID"* ]] || id=$(cv jobs list --json | jq -r '.[] | select(.kind == "load").id')
    sed "s|TOML|$toml|; s|MASTERS|$master|; s|WORKER|$worker|; s|DIR|$PWD|; s|ID|$id|; s|URL|$s3_endpoint|; s|REGION|$s3_region|
         s|NAMENODE|${s3_endpoint#*//}|; s|ACCESS|$s3_access|; s|SECRET|$s3_secret|; s|USER:GROUP|$(id -u):$(id -g)|" <<<"$1"
}

# The attachments with their parameters, and the files with their modes.
state() {
    local path
    cv mount --json | jq -c '.[] | select(.kind == "attached") | [.path, .where, .mode]'
    for path in $(cv mount --json | jq -r '.[] | select(.kind == "attached").path'); do
        cv mount show "$path" --json | jq -r '.[] | "\(.name)=\(.value)"' | sed 's/3600000ms/1h/; s/=ssd/=SSD/'
    done
    cv fs ls -R :/ --json | jq -c '.[] | [.path // .name, .mode]'
}

# Types one column in a new cluster. Prints each status, the first word of each result, and the state after each change.
type_column() { # NUMBER
    local line status words
    begin --workers 2
    while read -r line; do
        status=0
        read -ra words <<<"$(filled "$line")"
        "${words[@]}" >out 2>err </dev/null 3>&- || status=$?
        [ "$status" != 3 ] || status=0 # a busy host may look degraded
        cat out err >>all.log
        echo "$status $(grep -m1 -o '[A-Za-z_]\{3,\}' out | head -n 1)"
        [[ $status == 0 || $line =~ cancel|retry ]] || { echo "$line: $status" && cat err; } >>failed
        [[ ! $line =~ mount|refresh|mkdir|put|touch|mv|chmod|" rm " ]] || state
    done < <(rows "Lines that work" | cut -f "$1")
    cluster_remove >/dev/null
    CLUSTER=
}

@test "each line of the page does what our line beside it does" {
    s3_start bucket
    mkdir a b
    echo object >a/f
    echo text >notes
    [ "$(rows "Lines that work" | wc -l)" -gt 40 ]
    type_column 1 >theirs
    [ ! -e failed ] || { cat failed; false; }
    [ "$(s3_get bucket p/d/x)" = text ]
    cmp notes copy
    run ! grep -F "$s3_secret" all.log
    for key in p/d/x p/d/; do s3_delete bucket "$key"; done
    type_column 2 >ours
    diff theirs ours
}

# Attaches with these options, which replace the parameters of the same name in OURS. Prints the result, and detaches.
attach_with() { # OURS WORD...
    local ours=$1 param params=()
    for param in "endpoint=$s3_endpoint" "region=$s3_region" "access_key=$s3_access" "secret_key=$s3_secret"; do
        [[ $ours == *" ${param%%=*}="* ]] || params+=(-p "$param")
    done
    cv "${@:2}" "${params[@]}" 2>&1 </dev/null || return 0
    state
    cv umount -y :/o
}

@test "each option of the page does what our option beside it does" {
    s3_start bucket
    echo object | s3_put bucket p/f -
    begin
    [ "$(rows "Options of cv mount" | wc -l)" -gt 15 ]
    while IFS=$'\t' read -r theirs ours; do
        echo "$theirs"
        # shellcheck disable=SC2046
        attach_with "$ours" --conf "$toml" mount s3://bucket/p /o $(filled "$theirs") >theirs
        # shellcheck disable=SC2046
        attach_with "$ours" --config "$toml" mount s3://bucket/p :/o --mode fs $(filled "$ours") >ours
        diff theirs ours
        if [[ $theirs == *hdfs* ]]; then # S3 refuses this parameter by its name
            name=${ours#-p }
            grep -F "${name%%=*}" theirs
        else
            grep "^attached" theirs || { cat theirs; false; }
        fi
    done < <(rows "Options of cv mount")
}

@test "each refused line of the page names our form" {
    begin
    [ "$(rows "Lines that cv refuses" | wc -l)" -gt 10 ]
    while IFS=$'\t' read -r theirs ours; do
        # shellcheck disable=SC2046
        run -2 $(filled "$theirs")
        has "$ours"
    done < <(rows "Lines that cv refuses")
}

@test "no message shows the value of a key" {
    begin
    key=s3.credentials.secret=hid/den
    for line in "mount -c $key" "-c $key fs ls" "load -c$key /x" "mount file://$PWD /x --config=$key" "mount :/x -c $key" \
        "mount s3://b /b -c s3.secrt=hid/den" "mount s3://b /b --update --config $key" "fs ls -lc $key" "fs ls --conf $key" \
        "mount s3://b /b /c -c $key" "nothing -c $key" "mount s3://b /b --confg=$key" \
        "-v mount file://$PWD /x -c $key" "mount file://$PWD /x -c=$key" "mount s3://b secret_key=hid/den"; do
        # shellcheck disable=SC2086
        run ! cv $line
        lacks hid/den
    done
}

@test "a path that may be local keeps our meaning" {
    begin
    mkdir store here
    cv fs mkdir -p ":$PWD/here"
    run -2 cv fs rm -r "$PWD/here"
    echo "${output//"$PWD/here"//data/x}" >printed
    shown local-paths printed
    run -2 cv fs rm -r /
    has "begin with a colon"
    CURVINE_CONF_FILE=$toml cv fs rm -r "$PWD/here"
    run -1 cv fs stat ":$PWD/here"
    [ -d here ]

    run -1 cv mount "file://$PWD/store" /no-lake
    has "cv mount URI :/PATH"
    cv mount "file://$PWD/store" :/no-lake
    run -1 cv load "file://$PWD/store"
    has "add -r"
    touch store/f
    CURVINE_CONF_FILE=$toml cv load "file://$PWD/store"
    run -1 cv umount /no-lake
    cv mount --mode scratch ":$PWD/here"
    run -1 cv --conf "$toml" umount "$PWD/here"
    [ "$(cv mount --json | jq '[.[] | select(.kind == "attached")] | length')" = 2 ]
}

@test "a translated line deletes nothing that it kept there" {
    begin
    cv mount --mode scratch :/no-scratch
    cv fs touch :/no-scratch/a :/no-scratch/b
    run -1 cv fs mv /no-scratch/a /no-scratch/b
    run -2 cv fs --cache-only rm /no-scratch/a
    run -2 cv mount s3://bucket /no-scratch --update --ttl-ms 1s
    has "another URI"
    run -2 cv mount "file://$PWD" /no-lake --access-mode read_only --write-type fs_mode
    run -1 cv mount "file://$PWD" /no-scratch/deep/x --write-type fs_mode
    [ "$(cv fs ls -1 :/no-scratch | xargs)" = "a b" ]
}

@test "cv:///x is :/x in each kind of command, and a directory named ':' stays reachable" {
    begin
    mkdir store
    echo object >store/f
    cv mount "file://$PWD/store" cv:///data
    [ "$(cv mount --json | jq -r '.[] | select(.kind == "attached") | "\(.path) \(.mode)"')" = ":/data cache, read-only" ]
    cv load -r curvine:///data
    echo cv:///data/f | cv load --files-from -
    cv why cv://default/data/f
    cv fs mkdir cv:///: cv:///default
    cv fs cp cv:///data/f cv:///:/f
    cv copy -r cv:///data cv:///default
    [ "$(cv cat :/:/f cv:///default/f | xargs)" = "object object" ]
    cv fs ln -s cv:///data cv:///link
    [ "$(cv cat :/link/f)" = object ]
    cv verify -r cv:///data --against cv:///default
    cv fs setxattr cv:///:/f user.from cv:///data
    cv fs xattr :/:/f | grep -F cv:///data
    [ "$(cv fs cat cv://data/f)" = object ]
    cv load cv://data/f
    for line in "fs ls cv://host:1/f" "fs cp cv://host:1/f :/g" "mount cv://host:1/f store" "load cv://host:1/f"; do
        # shellcheck disable=SC2086
        run -2 cv $line
        has "names a host"
    done
    cv umount cv:///data
}

@test "only clients read TOML, and CURVINE_CONF_FILE counts last" {
    begin
    run -2 cv-worker --config "$toml" --check
    has "only clients read TOML"
    cv fs mkdir :/seen
    [ "$(CURVINE_CONF_FILE=missing.toml cv fs ls -1)" = seen ]
    unset CURVINE_CONFIG
    [ ! -e /etc/curvine/curvine.yaml ] || skip "this host has an installed configuration"
    [ "$(CURVINE_LOCAL=$PWD/none CURVINE_CONF_FILE=$toml cv fs ls -1)" = seen ]
}
