#!/usr/bin/env bats
# Names stay text on the terminal, in logs, and in the commands that cv advises.
# run-bats: 6 s
load ../lib
load ../replicas
load ../advice

ODD=$'a\e[2J\r\nforged\xe2\x80\xae\'$(touch ran)'

@test "advice can be typed as it is printed" {
    local_cluster
    names=('a $(touch ran)' "it's; touch ran" 'x cv load --dir `touch ran`' "$ODD")
    mkdir store
    for name in "${names[@]}"; do head -c 100K /dev/urandom >"store/$name"; done
    c mount "file://$PWD/store" :/data
    for name in "${names[@]}"; do
        bash -c "$(c why ":/data/$name" --json | jq -r .action)"
        [[ $(c why ":/data/$name" --json | jq -r .action) != *load* ]]
    done
    c fs mkdir ":/$ODD"
    c quota set ":/$ODD" --files 1
    c fs touch ":/$ODD/f"
    mend QUOTA_FULL
    c fs touch ":/$ODD/g"
    [ ! -e ran ]
}

@test "errors, tables and logs escape names" {
    local_cluster
    c fs touch ":/$ODD"
    for command in "fs "{cat,rm,stat,ls,du,blocks,mkdir} "fs head :/x" why load refresh fsck umount "mount update" \
        "quota remove" "trash restore" "sync flush" "node drain" restore "config check" ""; do
        # shellcheck disable=SC2086
        c $command ":/no/$ODD" >>said 2>&1 || true
    done
    run ! c mount "file://$PWD/$ODD" :/data
    echo "$output" >>said
    c fs ls -l :/ >>said
    [ "$(grep -cF 'a\x1b[2J' said)" -ge 18 ]
    run -1 grep -aE $'\e|\r|^forged|\xe2\x80\xae' said "$CLUSTER"/log/*.log
}
