# The model of directories' times (tests/support/tools/directory-times): `load directory-times` after `load inventory`.

# A first view of the history, and a second one after other programs have continued it.
times_follow_disk() { # SEED SIBLINGS [OPTION...]
    local model=("$CV_ROOT/tests/support/tools/directory-times" "$1" "$2") exact=()
    [ $# = 2 ] || exact=(--exact)
    "${model[@]}" write
    inventory
    attach "${@:3}" --param max_staleness=1h
    mount_data
    "${model[@]}" compare m "${exact[@]}"
    [[ $* != *"--mode fs"* ]] || return 0
    "${model[@]}" change
    c umount m
    kill_and_start master # all that the leader knows expires
    c mount :/data m
    "${model[@]}" compare m "${exact[@]}"
}
