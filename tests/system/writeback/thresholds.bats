#!/usr/bin/env bats
# run-bats: 40 s, once
# Writers in a full cache with a slow bucket, while the thresholds are small (tests/stress/thresholds/__init__.py).
# `make thresholds` runs the long rounds.
#
#   SEED     of the first round. Even seeds write back to a directory instead of a bucket
#   ROUNDS   each has the next seed, and a new cluster
#   TURNS    of each writer in a round. From the second on, one file is larger than the cache
#   NORMAL   a regular expression: these rows keep their normal values. That finds the threshold behind a failure. Empty: none
#   ONLY     all writers are of this kind, such as appending
#   SCENES   1: also make troubles, and demand that the rounds together reach every branch of the planner
load ../lib
load ../s3
load ../writeback

: "${SEED:=1}" "${ROUNDS:=1}" "${TURNS:=1}" "${SCENES:=}"
# Small values of these rows let only one or a few requests run at a time, so that a round takes minutes.
narrow='max_dirty|connections|worker_(sync_.*|works|flights|in_flight)|worker\.(disk_threads|fill_par.*)|master\.session_slots|ufs_(window|parts)'
export NORMAL=${NORMAL-$narrow|client_(ahead_.*|read_.*|write_.*|chunk_bytes)|block_(files|memory_bytes)}

thresholds() { # COMMAND OPTION...
    PYTHONPATH=$CV_ROOT/tests/stress python3 -Bu -m thresholds --tables "${CV_BIN%/build/*}" --seed "$seed" --mode "$mode" "$@" 3>&-
}

# Sets `from` for cv mount, and fills the store.
make_store() { # SCHEME
    if [ "$1" = file ]; then
        cp -r reference store
        from=("file://$PWD/store")
        return
    fi
    s3_start data
    s3_tree data reference
    ln -s "$s3_data/data" store
    if [ -n "$SCENES" ]; then
        echo --wait 0.005 >rules
        s3_proxy --rules rules
        s3_params[1]=endpoint=$s3_proxy_endpoint
    fi
    from=(s3://data "${s3_params[@]}")
}

round() {
    local scheme=s3 store=() from parameters port
    echo "again: SEED=$seed TURNS=$TURNS SCENES=$SCENES FILTER='$BATS_TEST_DESCRIPTION' tests/support/run-bats tests/system/writeback/thresholds.bats"
    ((seed % 2)) || scheme='file'
    [ "$mode" = scratch ] || store=(--scheme "$scheme" --store store)
    thresholds draw "${store[@]}"
    mapfile -t parameters <parameters
    CV_TEST_BOUNDS=$(<bounds)
    export CV_TEST_BOUNDS CV_TEST_DEFAULTS=$PWD/options.yaml
    up
    mkdir m2
    case $mode in
    scratch) c mount --mode scratch :/s ;;
    rw) make_store "$scheme" && c mount "${from[@]}" :/s --rw "${parameters[@]}" ;;
    fs) make_store "$scheme" && c mount "${from[@]}" :/s --mode fs "${parameters[@]}" ;;
    esac
    c mount :/s m
    c mount :/s m2
    [ "$mode" != scratch ] || cp -r reference/. m
    port=$(http_ports master c/curvine.yaml)
    thresholds write "${store[@]}" --metrics-port "$port" --turns "$TURNS" ${SCENES:+--scenes}
    c fsck
    curl -fsS --noproxy '*' "127.0.0.1:$port/metrics" >>../metrics
}

rounds() { # MODE
    mode=$1
    for ((seed = SEED; seed < SEED + ROUNDS; seed++)); do
        mkdir $seed
        cd $seed || return
        round
        cluster_stop
        end_started
        started=()
        cd ..
        rm -rf --one-file-system $seed
    done
}

# Without scenes, only the branches that are named must have been reached.
has_reached() { # PLANNER BRANCH...
    local branch
    awk -F '[" ]' -v planner="^$1_" '/^curvine_master_writeback_branches_total/ && $2 ~ planner { sum[$2] += $NF }
        END { for (branch in sum) print branch, sum[branch] }' metrics | sort | tee reached
    for branch in "${@:2}"; do grep -q "^$1_$branch [1-9]" reached; done
    [ -z "$SCENES" ] || run -1 grep ' 0$' reached
}

@test "with --rw, mount and bucket have the bytes of a local disk" {
    rounds rw
    has_reached rw upload spill delete finish
}

# bats test_tags=long
@test "in mode fs, mount and bucket have the bytes of a local disk" {
    rounds fs
    has_reached ledger change stage delete finish
}

# bats test_tags=long
@test "scratch space has the bytes of a local disk" {
    rounds scratch
}
