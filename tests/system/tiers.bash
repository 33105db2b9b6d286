# A worker with several directories: `load tiers` after `load own-cluster`.
#
#   tiers_up                  a cluster whose worker has gained MEM (32 MiB) and HDD (128 MiB) beside its SSD (64 MiB)
#   write_dirs DIR...         set worker.dirs in the file; set_dirs also has the worker reload
#   is TIER STATE             of the volume of that tier; used_in TIER prints its bytes
#   lies_in :/PATH TIER       all blocks of the file
#   random_files SIZE NAME... in ./bucket

write_dirs() {
    sed -i "s|^  dirs:.*|  dirs: [$(printf '"%s", ' "$@" | sed 's/, $//')]|" "$CLUSTER/curvine.yaml"
}

set_dirs() {
    write_dirs "$@"
    kill -HUP "$(pid_of worker)"
}

volume_of() { # TIER FIELD
    { c fs df --volumes --json || true; } | jq -r ".[] | select(.tier == \"$1\") | .$2"
}

is() { [ "$(volume_of "$1" state)" = "$2" ]; }
used_in() { volume_of "$1" used; }

lies_in() {
    [ "$(c why --blocks "$1" --json | jq -r '[.blocks[].tier] | unique | join(",")')" = "$2" ]
}

tiers_up() {
    up --capacity 64MiB
    set_dirs "[MEM:32MiB]$CLUSTER/mem" "[SSD:64MiB]$CLUSTER/worker" "[HDD:128MiB]$CLUSTER/hdd"
    until_ok 20 is MEM serving
    until_ok 20 is HDD serving
}

random_files() {
    local name
    mkdir -p bucket
    for name in "${@:2}"; do head -c "$1" /dev/urandom >"bucket/$name"; done
}
