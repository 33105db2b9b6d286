#!/usr/bin/env bats
# What names of an attached store look like: owners, permissions, symlinks, times.
# run-bats: 20 s
load ../lib
load ../s3

setup_file() {
    s3_install
}

teardown() {
    cluster_stop
    end_started
}

attach() { # URI [OPTION...]: at :/s of a new cluster, mounted at m
    cluster_start --capacity 1GiB
    c mount "$1" :/s "${@:2}"
    mkdir -p m
    c mount :/s m 3>&-
}

owners() { # PATH...
    stat -c '%a %u %g' "$@"
}

@test "uid, gid and umask are those of everything in an attachment, also of what is listed already" {
    s3_start data
    echo x | s3_put data d/f -
    attach s3://data "${s3_params[@]}" --param uid=1234 --param umask=027 --param max_staleness=0
    [ "$(owners m m/d m/d/f)" = "$(printf '%s\n' "750 1234 $(id -g)" "750 1234 $(id -g)" "640 1234 $(id -g)")" ]
    run -2 c mount update :/s --param uid=ada
    has "uid=ada: expected a number"
    run -2 c mount update :/s --param umask=8
    has "permissions in octal"
    run -0 c mount update :/s --param uid=77 --param gid=88 --param umask=0
    [ "$(c fs cat :/s/d/f)" = x ]
    c fs ls :/s >/dev/null
    c fs ls :/s/d >/dev/null
    all_new() { [ "$(owners m m/d m/d/f | sort -u | xargs)" = "666 77 88 777 77 88" ]; }
    until_ok 40 all_new
    [ "$(s3_fetched | wc -l)" = 1 ]
}

@test "permissions and owners of a directory are those it has, and change with them" {
    mkdir -p src/d
    echo x >src/f
    chmod 640 src/f
    chmod 700 src/d
    attach "file://$PWD/src" --param max_staleness=0
    [ "$(owners m/f m/d)" = "$(owners src/f src/d)" ]
    chmod 600 src/f
    chmod 755 src/d
    c sync :/s
    [ "$(owners m/f m/d)" = "$(owners src/f src/d)" ]
}

@test "symlinks of a model hub's cache lead where they lead; those that lead out are reported" {
    mkdir -p hub/blobs hub/snapshots/main
    echo '{"layers": 2}' >hub/blobs/4f2a
    ln -s ../../blobs/4f2a hub/snapshots/main/config.json
    ln -s ../../blobs hub/snapshots/main/all
    ln -s nowhere hub/snapshots/main/dangling
    ln -s /etc/hostname hub/snapshots/main/absolute
    ln -s ../../../hub hub/snapshots/main/out
    attach "file://$PWD/hub" --param max_staleness=0
    [ "$(cat m/snapshots/main/config.json)" = '{"layers": 2}' ] # looked up by name
    [ "$(c fs cat :/s/snapshots/main/config.json)" = '{"layers": 2}' ]
    [ "$(cat m/snapshots/main/all/4f2a)" = '{"layers": 2}' ]
    [ "$(cd m/snapshots/main && echo *)" = "all config.json dangling" ]
    [ "$(readlink m/snapshots/main/config.json)" = ../../blobs/4f2a ]
    run -0 c load -r :/s
    has "absolute"
    # Another version of the model.
    echo '{"layers": 3}' >hub/blobs/77aa
    ln -sfn ../../blobs/77aa hub/snapshots/main/config.json
    c sync :/s
    [ "$(cat m/snapshots/main/config.json)" = '{"layers": 3}' ]
    rm hub/snapshots/main/config.json
    cp hub/blobs/77aa hub/snapshots/main/config.json
    c sync :/s
    [ ! -L m/snapshots/main/config.json ]
    [ "$(cat m/snapshots/main/config.json)" = '{"layers": 3}' ]
}

# bats test_tags=long
@test "times=metadata: as rclone and s3fs keep them, for one HEAD an object, and none when it did not change" {
    put_at() { # TIME KEY
        echo "$2" | "$CV_ROOT/tests/s3/s3-client" --mtime "$1" put data "$2" -
    }
    times() { stat -c %.9Y "$@" | xargs; }
    s3_start data
    mkdir d
    for i in {10..99}; do echo "$i" >d/f$i && touch -d @16000000$i.25 d/f$i; done
    "$CV_ROOT/tests/s3/s3-client" --mtime own tree data d d/
    put_at 1500000000 d/s3fs
    echo x | s3_put data d/plain -
    attach s3://data "${s3_params[@]}" --param times=metadata --param max_staleness=0
    c fs ls :/s/d >/dev/null
    local before=$(s3_requests HEAD)
    [ "$before" -le 100 ]
    c sync :/s
    c sync :/s
    [ "$(s3_requests HEAD)" = "$before" ]
    [ "$(times m/d/f10 m/d/f99 m/d/s3fs)" = "1600000010.250000000 1600000099.250000000 1500000000.000000000" ]
    [ $(($(date +%s) - $(stat -c %Y m/d/plain))) -lt 600 ] # of its upload
    put_at 1700000000.5 d/f10
    c sync :/s
    [ "$(times m/d/f10)" = 1700000000.500000000 ]
    # One that is looked up by its name has the same time.
    put_at 1400000000 e/new
    [ "$(times m/e/new)" = 1400000000.000000000 ]
}

@test "times=metadata also for what was listed without; its content stays cached" {
    s3_start data
    echo x | "$CV_ROOT/tests/s3/s3-client" --mtime 1600000000.25 put data f -
    attach s3://data "${s3_params[@]}"
    [ "$(cat m/f)" = x ]
    c mount update :/s --param times=metadata
    c sync :/s
    mtime_is_new() { [ "$(stat -c %Y m/f)" = 1600000000 ]; }
    until_ok 40 mtime_is_new
    [ "$(cat m/f)" = x ]
    [ "$(s3_fetched | wc -l)" = 1 ]
}
