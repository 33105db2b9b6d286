#!/usr/bin/env bats
# A cluster of the packages of 89304fb, which knows no keys, is upgraded at once, then closed and encrypted under load. The load sees no error.
# LAB_RELEASE: bookworm (default), trixie. The tests build on each other.

bats_require_minimum_version 1.5.0
load lab

: "${LAB_RELEASE:=bookworm}"
RELEASED=89304fb
OLD=${CV_LAB_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/curvine-lab}/deb-$RELEASED-$LAB_RELEASE

# By that release's scripts, but in today's trees, which its shorter list of libraries would make again.
build_released() {
    local clone=$BATS_FILE_TMPDIR/released
    git clone -q --no-checkout "$LAB_SOURCE" "$clone"
    git -C "$clone" checkout -q $RELEASED
    printf '#!/bin/bash\nexec %q "$@"\n' "$LAB_SOURCE/tests/external/lab/tree" > "$clone/tests/lab/tree"
    # On all cores and not optimised: the load is light, and compiling takes longer than the tests.
    sed -i "s/\$(where) all/-j$(nproc) CFLAGS=-O0 &/" "$clone/packaging/deb/rules"
    echo 'override_dh_dwz:' >> "$clone/packaging/deb/rules"
    "$clone/packaging/deb/build.sh" "$LAB_RELEASE" > /dev/null 3>&-
    mv -T "$clone/build/deb-$LAB_RELEASE" "$OLD"
}

setup_file() {
    if lab_needs > /dev/null && [ ! -d "$OLD" ]; then build_released; fi
    lab_begin a="$LAB_RELEASE" b="$LAB_RELEASE" c="$LAB_RELEASE" client="$LAB_RELEASE"
}
teardown_file() { lab_down; }
setup() { lab_steps; }
teardown() { lab_end_test; }

install() { # HOST
    local parts=common,client
    [ "$1" = client ] || parts+=,journal,master,worker
    lab_run "$1" bash -euc "cd /root; apt-get install -qq -o Dpkg::Options::=--force-confold ./packages/curvine-{$parts}_*.deb > apt.log 2>&1 || { cat apt.log; exit 1; }"
}

start_load() { # MOUNT: it is mounted with the program that is installed now
    lab_sh client 'mkdir /mnt/$1; mount -t curvine curvine:/ /mnt/$1; mkdir /mnt/$1/$1; : > rounds-$1; systemd-run -q --unit load-$1 /root/load $1' "$1"
    goes_on "$1"
}

goes_on() { # MOUNT
    local rounds
    rounds=$(lab_sh client 'wc -l < rounds-$1' "$1")
    lab_until 90 lab_sh client '[ "$(wc -l < rounds-$1)" -gt "$2" ]' "$1" $((rounds + 10))
    lab_sh client '! grep . errors'
}

stop_load() { # MOUNT
    goes_on "$1"
    lab_sh client 'touch stop-$1; while systemctl -q is-active load-$1; do sleep 0.2; done; umount /mnt/$1; ! grep . errors' "$1"
}

@test "three hosts of the release without keys serve a load" {
    local host id=
    for host in a b c client; do
        lab_put $host /root/packages "$OLD"/*.deb
        install $host
        lab_sh $host 'printf "cluster:\n  masters: [a:8995, b:8995, c:8995]\n" > /etc/curvine/curvine.yaml'
    done
    for host in a b c; do
        id=$(lab_run $host cv cluster init --peers a:8996,b:8996,c:8996 ${id:+--cluster-id "$id"} | awk '$1 == "cluster" { print $2 }')
        lab_run $host systemctl enable --now curvine.target cv-journal cv-master cv-worker
    done
    lab_until 60 lab_run client cv cluster status
    lab_sh client 'cat > load; chmod +x load; head -c 2M /dev/urandom > data; : > errors' <<-'END'
	#!/bin/bash
	exec 2>> /root/errors
	cd "/mnt/$1/$1" || exit 1
	for ((n = 0; ; n++)); do
	    [ ! -e "/root/stop-$1" ] || exit 0
	    cp /root/data new && sync new && mv new "f$((n % 20))" &&
	        dd if="f$((n / 2 % 20))" iflag=direct bs=1M status=none | cmp - /root/data >&2 || echo "$1: round $n failed" >&2
	    echo $n >> "/root/rounds-$1"
	    sleep 0.1
	done
	END
    start_load old
}

@test "three hosts without keys are upgraded together, and the cluster stays open" {
    local host
    stop_load old
    for host in a b c; do
        lab_packages $host
        install $host
    done
    for host in a b c; do lab_run $host systemctl restart --no-block cv-journal cv-master cv-worker; done
    lab_until 90 lab_sh a 'cv health | grep OPEN_TO_NETWORK'
    lab_packages client
    install client
    lab_until 60 lab_run a cv upgrade finish
    run -3 lab_run a cv cluster status
    [[ $output == *'no key is needed'* ]]
    start_load new
}

@test "closing names who would be locked out, and goes through when nobody would" {
    local host
    run -1 lab_run a cv auth close
    [[ $output == *"has no cluster key"* ]]
    for host in b c; do
        lab_run a cat /etc/curvine/cluster.key | lab_sh $host 'cat > key; install -g curvine -m 640 key /etc/curvine/cluster.key'
    done
    run -1 lab_run a cv auth close
    [[ $output == *"has no key"* ]]
    [[ $output != *"has no cluster key"* ]]
    lab_run a cv auth add hosts | lab_sh client 'umask 077; cat > key; mv key /etc/curvine/client.key'
    lab_run a cv auth close
    goes_on new
    lab_run a cv auth close --tls
    goes_on new
    lab_reboot b
    lab_until 90 lab_run client cv cluster status
    stop_load new
    [ "$(lab_run client cv cluster status --json | jq -r .access)" = tls ]
    lab_run client rm /etc/curvine/client.key
    run -1 lab_run client cv fs ls :/
    [[ $output == *CV_KEY_NEEDED* ]]
}
