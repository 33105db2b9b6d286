#!/usr/bin/env bats
# What cold files cost in each mode, in small directories and in large ones.
# run-bats: 90 s, long
load ../lib
load ../gateway
load ../inventory

MODES=("" "--param prefetch=no" "--param attributes=metadata" --rw "--mode fs")

by_cv() { c fs cat "${@/#/:/cold/}"; }
by_gateway() { for key; do through_gateway "cold/$key"; done; }
by_mount() { cat "${@/#/m/cold/}"; }

attach_cold() { # OPTIONS
    # shellcheck disable=SC2086
    c mount s3://data :/cold "${s3_params[@]}" $1
    count_anew
}

# Sets $paid.
cold_price() { # WAY OPTIONS KEY...
    attach_cold "$2"
    "by_$1" "${@:3}" | cmp - <(printf %s "${@:3}")
    paid=$(price)
    echo "# $(($# - 2)) from $3 on, by $1, with '$2': $(requests LIST) LIST, $(requests HEAD) HEAD, $(requests GET) GET" >&3
    c umount --yes :/cold
}

mount_root() {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    mkdir m
    c mount :/ m
}

wide_set() {
    { seq -f wide/%g 10000 59999 && printf '%s\n' ten/{0..9} small/{100..999} top{10..49} two/{a,b,b/f}; } >keys
    inventory
    attach
    c umount :/data
}

size_does_not_matter() { # WAY [OPTIONS]
    for mode in "${MODES[@]}"; do
        cold_price "$1" "$mode ${2:-}" ten/5
        among_ten=$paid
        cold_price "$1" "$mode ${2:-}" wide/40000
        [ "$paid" -le $((among_ten + 1)) ]
        cold_price "$1" "$mode ${2:-}" wide/{59999..10000..500}
        [ "$paid" -le $((100 * 4 + 14)) ]
    done
}

@test "in every mode the files of a small directory need no LIST of their own, and hide no directory" {
    wide_set
    mount_root
    for mode in "${MODES[@]}"; do
        for way in cv mount; do
            cold_price $way "$mode" small/{990..100..60}
            [ "$paid" -le $((15 * 4 + 14)) ]
            cold_price $way "$mode" top{49..10..5}
            [ "$paid" -le $((8 * 4 + 14)) ]
            cold_price $way "$mode" two/a two/b/f
        done
        cold_price cv "$mode" top1{0,1}
        [ "$paid" -le $((2 * 4 + 14)) ]
    done
}

@test "for a file that is opened by its path the size of its directory does not matter, in every mode" {
    wide_set
    size_does_not_matter cv
}

@test "through the gateway, the size of a file's directory does not matter" {
    wide_set
    size_does_not_matter gateway
}

@test "through a mount with unique_names=yes, the size of a file's directory does not matter" {
    wide_set
    mount_root
    size_does_not_matter mount "--param unique_names=yes"
}

@test "through a mount a name of a large directory costs a LIST, and a burst sends no HEAD for each object" {
    wide_set
    mount_root
    cold_price mount "" ten/5
    [ "$paid" = 14 ]
    cold_price mount "" wide/40000
    [ "$paid" = 28 ]
    cold_price mount "" wide/{59999..10000..500}
    [ "$(requests LIST)" -le $((1 + 100 + 50)) ]
    cold_price mount --rw wide/{59999..10000..500}
    [ "$(requests HEAD)" -le 110 ]
}

@test "a file that a HEAD alone has found hides no directory, in every mode" {
    { printf '%s\n' wide/{1000..2000} wide/{gateway,mount,stat,slash,ls,empty}{,/f} wide/only/f; } |
        sed 's|empty$|&\t{"body": ""}|' >keys
    inventory
    attach
    mount_root
    for mode in "${MODES[@]}"; do
        [ "$mode" = "--mode fs" ] || mode+=" --param max_staleness=never"
        attach_cold "$mode"
        by_gateway wide/{gateway,mount,stat,slash,ls,1000} >/dev/null
        [ "$(requests LIST)" = 1 ]
        [ "$(by_gateway wide/gateway{,/f,})" = wide/gatewaywide/gateway/fwide/gateway ]
        [ "$(by_mount wide/{mount/f,%~=mount})" = wide/mount/fwide/mount ]
        c fs stat :/cold/wide/stat | grep directory
        run -1 by_cv wide/slash/
        has EISDIR
        run -1 by_cv wide/empty
        has EISDIR
        run -22 by_gateway wide/only
        [ "$(by_gateway wide/only/f)" = wide/only/f ]
        c fs ls -l :/cold/wide | grep '^d.* ls/\?$'
        count_anew
        [ "$(by_mount wide/1000)" = wide/1000 ]
        [ "$(price)" = 0 ]
        c umount --yes :/cold
    done
}

@test "a missing key costs the gateway one HEAD" {
    wide_set
    attach_cold ""
    by_gateway wide/40000 ten/5
    count_anew
    run -22 by_gateway wide/missing
    run -22 by_gateway ten/missing
    [ "$(price)" = 2 ]
}
