# A cluster before a bucket whose requests are counted by cv-far: `load distant` after `load lib` and `load s3`.

setup_file() {
    s3_install
}

teardown() {
    rm -f shut
    ! mountpoint -q mnt || c umount --force "$PWD/mnt"
    cluster_stop
    end_started
}

far_start() { # [OPTION...]
    local port
    s3_start data
    port=$(free_port)
    start far "$CV_TOOLS/cv-far" --listen "$port" --to "$s3_port" --ms 0 --mib 10000 "$@"
    until_ok 20 grep -q ready far.log
    s3_params[1]=endpoint=http://127.0.0.1:$port
    count_anew
}

# Objects TOP/dNNN/fNNNN that begin with their key. Prints the keys.
objects() { # TOP DIRECTORIES FILES [BYTES]
    python3 - "$s3_data/data" "$@" <<'END'
import os, sys
root, top, directories, files, size = (sys.argv[1:] + ["0"])[:5]
for d in range(int(directories)):
    os.makedirs(f"{root}/{top}/d{d:03}")
    for key in (f"{top}/d{d:03}/f{f:04}" for f in range(int(files))):
        with open(f"{root}/{key}", "w") as f:
            f.write(key + "\n")
            f.truncate(int(size) or None)
        print(key)
END
}

attach() { # [OPTION...]
    cluster_start --capacity "${capacity:-1GiB}" --workers "${workers:-1}"
    c mount s3://data :/s "${s3_params[@]}" "$@"
    count_anew
}

count_anew() {
    wc -l <far.log >counted
}

requests() { # [VERBS]
    [[ -s counted && -r far.log ]] || unreadable far.log || return
    tail -n +$(($(<counted) + 1)) far.log | grep -cE "^(${1:-[A-Z]+}) " || true
}

at_most() { # COUNT [VERBS]
    echo "$(requests "${2:-}") requests ${2:-}, $1 are allowed"
    [ "$(requests "${2:-}")" -le "$1" ]
}

at_least() { # COUNT [VERBS]
    [ "$(requests "${2:-}")" -ge "$1" ]
}

shuffled() { # [SEED]
    python3 -c 'import random, sys; lines = list(sys.stdin); random.Random(int(sys.argv[1])).shuffle(lines); print(end="".join(lines))' "${1:-1}"
}

worker_count() { # COUNTER
    CLUSTER=c worker_metric "curvine_worker_$1_total"
}

worker_counts() { # COUNTER VALUE
    [ "$(worker_count "$1")" = "$2" ]
}

mounted() { # [OPTION...]
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    attach "$@"
    mkdir -p m
    c mount :/s m 3>&-
    ls -R m >/dev/null
}

fetched_mib() {
    [[ -s counted && -r far.log ]] || unreadable far.log || return
    tail -n +$(($(<counted) + 1)) far.log | awk '$1 == "bytes" { sum += $2 } END { print int(sum / 1048576) }'
}

has_fetched() { # OPERATOR MIB
    echo "$(fetched_mib) MiB, expected $*"
    test "$(fetched_mib)" "$@"
}

read_whole() {
    (cd m && xargs cat >/dev/null)
}
