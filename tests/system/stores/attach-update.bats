#!/usr/bin/env bats
# What is attached gets other keys and parameters while it is used: by cv mount update, or by the same cv mount once more.
# run-bats: 40 s
#
# CV_ROTATE_S=60 replaces keys for a minute instead of some seconds.
load ../lib
load ../s3

setup_file() {
    s3_install
}

teardown() {
    cluster_stop
    end_started
}

# In a new cluster, mounted at m, with keys of its own.
attach() { # [OPTION...]
    s3_user u0
    cluster_start --capacity 1GiB
    c mount s3://data :/s "${s3_params[@]:0:4}" --param access_key=u0 --param secret_key=of-u0 "$@"
    mkdir -p m
    c mount :/s m 3>&-
}

# Every file of its own once, one after the other as long as keys are replaced, and then those again.
reader() { # FIRST STEP
    local i
    for ((i = $1; i < files; i += $2)); do
        ls m/d >/dev/null && cmp m/d/f$i in/f$i || echo "f$i"
        read -rt 0.1 <>quiet || true
    done
    until [ -e enough ]; do
        cmp m/d/f$1 in/f$1 || echo "f$1 again"
    done
}

# bats test_tags=long
@test "keys are replaced every second, and the old ones taken back: readers notice nothing, no byte is fetched twice" {
    local seconds=${CV_ROTATE_S:-6} i files readers=()
    files=$((seconds * 15))
    s3_start data
    mkdir in
    for ((i = 0; i < files; i++)); do head -c 300000 /dev/urandom >in/f$i; done
    s3_tree data in d/
    mkfifo quiet
    attach --param max_staleness=1s
    for i in 0 1 2; do
        reader $i 3 >wrong.$i 2>&1 3>&- &
        readers+=($!)
    done
    SECONDS=0
    for ((i = 1; i <= seconds; i++)); do
        s3_admin create-user --access "u$i" --secret "of-u$i" --role admin
        c mount update :/s --param access_key=u$i --param secret_key=of-u$i
        s3_admin delete-user --access "u$((i - 1))"
        until [ $SECONDS -ge $i ]; do read -rt 0.1 <>quiet || true; done
    done
    touch enough
    wait "${readers[@]}"
    cat wrong.*
    [ ! -s wrong.0 ]
    [ ! -s wrong.1 ]
    [ ! -s wrong.2 ]
    cat m/d/* | cmp - <(cd in && cat $(ls))
    s3_fetched | sort >fetched
    echo "$seconds pairs of keys, $files objects, $(wc -l <fetched) fetched, $(grep -c " 403 " s3.access) requests refused and sent again" |
        tee "${CV_ROTATE_REPORT:-/dev/null}"
    [ "$(wc -l <fetched)" = $files ]
    [ -z "$(uniq -d fetched)" ]
}

@test "readers notice nothing if the old keys stay valid, and only lose their rights" {
    s3_start data
    for name in one two three; do echo $name | s3_put data $name -; done
    for name in u0 u1; do s3_admin create-user --access $name --secret of-$name --role user; done
    s3_admin change-bucket-owner --bucket data --owner u0
    cluster_start --capacity 1GiB
    set_master worker_down_ms "5m\n  worker_heartbeat_ms: 1m" # no heartbeat brings the new keys
    c mount s3://data :/s "${s3_params[@]:0:4}" --param access_key=u0 --param secret_key=of-u0 --param max_staleness=never
    c fs ls :/s
    [ "$(c fs cat :/s/one)" = one ]
    s3_admin change-bucket-owner --bucket data --owner u1
    c mount update :/s --param access_key=u1 --param secret_key=of-u1
    [ "$(c fs cat :/s/two)" = two ]

    s3_admin change-bucket-owner --bucket data --owner u0
    run -1 c fs cat :/s/three
    has EACCES
}

@test "cv mount update changes what is given, keeps the rest, and refuses what the bucket refuses" {
    s3_start data
    echo one | s3_put data d/one -
    attach --param max_staleness=never
    [ "$(ls m/d)" = one ]
    [ "$(cat m/d/one)" = one ]
    echo two | s3_put data d/two -
    run -1 c mount update :/s --param secret_key=hunter2
    has SignatureDoesNotMatch
    has "nothing was changed"
    lacks hunter2
    run -2 c mount update :/s --param max_stalenes=0
    has "did you mean 'max_staleness'?"
    run -1 c mount update :/t --param max_staleness=0
    has "nothing is attached at ':/t'"
    run -2 c mount update :/s
    has "nothing to change"
    run -0 c mount update :/s --check --param max_staleness=0
    has "nothing was changed"
    run -0 c mount update :/s --param max_staleness=0
    [ "$(c fs cat :/s/d/two)" = two ] # by the keys it had
    # A token goes with its pair.
    run -1 c mount update :/s --param session_token=of-nobody
    run -0 c mount update :/s --param access_key="$s3_access" --param secret_key="$s3_secret"
    AWS_ACCESS_KEY_ID=u0 AWS_SECRET_ACCESS_KEY=of-u0 run -0 c mount update :/s
    has "access_key taken from AWS_ACCESS_KEY_ID"
    s3_admin delete-user --access u0
    run -1 c fs ls :/s/d/other
    run -0 c mount update :/s --param access_key="$s3_access" --param secret_key="$s3_secret" --ack-mode local
    [ "$(c fs cat :/s/d/two)" = two ]
    run -0 c mount
    has local
}

@test "the same cv mount typed again changes keys and parameters, and what is cached stays" {
    s3_start data
    head -c 300000 /dev/urandom >in
    s3_put data f in
    attach
    cmp m/f in
    s3_user u1 u0
    run -0 c mount s3://data/ :/s "${s3_params[@]:0:4}" --param access_key=u1 --param secret_key=of-u1
    has "has a new endpoint, region, access_key, secret_key; what is cached stays"
    cmp m/f in
    echo new | s3_put data new -
    c sync :/s
    [ "$(cat m/new)" = new ]
    [ "$(s3_fetched | sort | xargs)" = "f new" ]
    run -2 c mount s3://data :/s --mode fs
    has "attached in mode read-only"
    run -1 c mount s3://other :/s "${s3_params[@]}"
    # Who only mounts what others have attached does not change its keys.
    mkdir n
    c mount s3://data :/data "${s3_params[@]}"
    AWS_ACCESS_KEY_ID=nobody AWS_SECRET_ACCESS_KEY=x run -0 c mount s3://data n 3>&-
    has "it keeps its keys"
    cmp n/f in
}
