#!/usr/bin/env bats
# What cold files cost in each mode, in small directories and in large ones.
# run-bats: 30 s, long
load ../lib
load ../gateway
load ../inventory

MODES=("" "--param prefetch=no" "--param attributes=metadata" --rw "--mode fs")

# Sets $paid.
cold_price() { # OPTIONS KEY...
    local keys=("${@:2}")
    # shellcheck disable=SC2086
    c mount s3://data :/cold "${s3_params[@]}" $1
    count_anew
    c fs cat "${keys[@]/#/:/cold/}" | cmp - <(printf %s "${keys[@]}")
    paid=$(price)
    echo "# ${#keys[@]} from $2 on, with '$1': $(requests LIST) LIST, $(requests HEAD) HEAD, $(requests GET) GET" >&3
    c umount --yes :/cold
}

wide_set() {
    { seq -f wide/%g 10000 59999 && printf '%s\n' ten/{0..9} small/{100..999} top{10..49} two/{a,b,b/f}; } >keys
    inventory
    attach
    c umount :/data
}

@test "in every mode the files of a small directory need no LIST of their own, and hide no directory" {
    wide_set
    for mode in "${MODES[@]}"; do
        cold_price "$mode" small/{990..100..60}
        [ "$paid" -le $((15 * 4 + 14)) ]
        cold_price "$mode" top{49..10..5}
        [ "$paid" -le $((8 * 4 + 14)) ]
        cold_price "$mode" two/a two/b/f
    done
}

@test "with unique_names=yes the size of a directory does not matter, in every mode" {
    wide_set
    for mode in "${MODES[@]}"; do
        cold_price "$mode --param unique_names=yes" ten/5
        among_ten=$paid
        cold_price "$mode --param unique_names=yes" wide/40000
        [ "$paid" -le $((among_ten + 1)) ]
        cold_price "$mode --param unique_names=yes" wide/{59999..10000..500}
        [ "$paid" -le $((100 * 4 + 14)) ]
    done
}

@test "by default a name of a large directory costs a LIST, and a burst sends no HEAD for each object" {
    wide_set
    cold_price "" ten/5
    [ "$paid" = 14 ]
    cold_price "" wide/40000
    [ "$paid" = 28 ]
    cold_price "" wide/{59999..10000..500}
    [ "$(requests LIST)" -le $((1 + 100 + 50)) ]
    cold_price --rw wide/{59999..10000..500}
    [ "$(requests HEAD)" -le 110 ]
}
