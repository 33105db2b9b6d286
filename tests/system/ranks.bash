# Everyday idioms as 8 ranks (tests/support/tools/ranks), on the directory :/s of a new cluster: `load ranks` after `load own-cluster`.

ranks_up() { # MODE: scratch, fs or rw; the options of its store
    local name store=("${@:2}")
    long_leases
    up
    mkdir store
    [ $# -gt 1 ] || store=("file://$PWD/store")
    case $1 in
    scratch) c mount --mode scratch :/s ;;
    fs) c mount --mode fs "${store[@]}" :/s ;;
    rw) c mount --rw "${store[@]}" :/s ;;
    esac
    for name in m1 m2 m3 m4; do host "$name"; done
}

# All hosts are well, so no change may wait until a lease has expired.
ranks_on() { # MOUNTS ROUNDS
    local directories=() i
    for ((i = 1; i <= $1; i++)); do directories+=("$CLUSTER/m$i/s/on$1"); done
    mkdir "${directories[0]}"
    "$CV_ROOT/tests/support/tools/ranks" "$2" "${directories[@]}" 3>&-
    [ "$(master_metric curvine_master_leases_run_out_total)" = 0 ]
}
