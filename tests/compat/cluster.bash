# A cluster of one host in the current directory, with nothing in its data that names the place: what tests/compat/makers/make-0.1 stores
# and tests/system/compat/formats.bats opens again. The programs are those in PATH.
#
#   config          write curvine.yaml: directories journal, master, worker, run; ports from free_port
#   up, down        start the daemons, each with a log of its name; stop them (from lib.bash: start, stop)
#   c ARGS          cv on this cluster
#   describe        every name, attribute and byte: a line of JSON for each name, and one with the sum of all content
#   comparable      such lines on stdin, with what a newer program may change left out: see there

CLUSTER=0f8fad5b-d9cb-469f-a165-70867728950e
# Daemons run here, so the bucket is found wherever the directory is.
BUCKET=file:///proc/self/cwd/bucket

config() {
    mkdir -p run
    printf '%s\n' "cluster:" "  masters: [\"unix:$PWD/run/master.sock\"]" "  run_dir: \"$PWD/run\"" \
        "journal:" "  dir: \"$PWD/journal\"" "  listen: 127.0.0.1" "  http_port: 0" \
        "master:" "  dir: \"$PWD/master\"" "  listen: 127.0.0.1" "  port: $(free_port)" "  http_port: 0" \
        "worker:" "  dirs: [\"[SSD:300MiB]$PWD/worker\"]" "  listen: 127.0.0.1" "  advertise: 127.0.0.1" "  port: 0" \
        "  http_port: 0" "  reserve_bytes: 1MiB" >curvine.yaml
}

up() {
    local d
    for d in journal master worker; do
        start "$d" "cv-$d" --config curvine.yaml
    done
    until_ok 30 has_worker
}

# A new leader lists a stored worker as up before that has even started. It knows the version only when the worker has registered.
has_worker() {
    c node list -o json | jq -ne 'input | any(.[]; .role == "worker" and .state == "up" and (.version // "") != "")'
}

down() {
    local d
    for d in worker master journal; do stop "$d"; done
}

c() {
    cv --config "$PWD/curvine.yaml" "$@"
}

describe() {
    local path type files=() paths=()
    while IFS= read -r -d '' path && IFS= read -r -d '' type; do
        paths+=(":$path")
        case $type in
        file) files+=(":$path") ;&
        directory) c fs xattr ":$path" -o json ;;
        *) echo '[]' ;; # a symlink would show those of its target
        esac
    done < <(c fs find :/ -o json | jq -j 'sort_by(.path)[] | .path + "\u0000" + .type + "\u0000"') >described.json
    c fs stat "${paths[@]}" -o json | jq -sc --slurpfile xattrs described.json 'flatten | to_entries[] | .value + {xattr: $xattrs[.key]}'
    jq -cn --arg sum "$(c fs cat "${files[@]}" | sha256sum | cut -d' ' -f1)" '{path: "all files, one behind another", bytes: $sum}'
}

# Newer programs may say more of a name than this, and reading moves "accessed".
comparable() {
    jq -c '{path, type, inode, size, mode, links, owner, group, modified, changed, born, version, target, xattr, bytes}'
}

has_silent_sessions() { # COUNT
    rm -rf copy
    c backup "$PWD/copy"
    "$CV_TOOLS/cv-rows" "$(dirname "$(find copy -name CURRENT)")" $CLUSTER >rows.txt &&
        [ "$(grep -c '^session .* silent 1' rows.txt)" = "$1" ]
}

level() { c cluster status --json | jq -ne input.feature_level; }

# The ledgers have taken over the old queues. Only renamed directories may still wait for a worker: converting 1.
is_migrated() {
    local cluster
    rm -rf copy
    [ "$(level)" -ge 13 ] && cluster=$(c backup --json "$PWD/copy" | jq -er .cluster) &&
        "$CV_TOOLS/cv-rows" "$(dirname "$(find copy -name CURRENT)")" "$cluster" >rows.txt &&
        ! grep -E ' converting ([2-9]|1[0-9])' rows.txt
}
