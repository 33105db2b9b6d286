#!/usr/bin/env bats
# make install: exactly what packaging/files.list says arrives below DESTDIR, and runs from there.

# run-bats: 25 s
load ../lib

# The number of files that files.list names, with its patterns expanded.
listed() {
    local from
    grep -vE '^(#|$)' "$CV_ROOT/packaging/files.list" | while read -r _ _ from _; do (cd "$CV_ROOT" && printf '%s\n' $from); done | wc -l
}

@test "install puts every listed file below DESTDIR and nothing else" {
    make -s -C "$CV_ROOT" install DESTDIR="$PWD/root" PREFIX=/usr 3>&-
    [ -x root/usr/bin/cv ]
    root/usr/bin/cv config check root/etc/curvine/curvine.yaml
    [ "$(find root -not -type d | wc -l)" = "$(listed)" ]
}

@test "each link of the installed manual leads to an installed page" {
    make -s -C "$CV_ROOT" install DESTDIR="$PWD/root" PREFIX=/usr 3>&-
    cd root/usr/share/doc/curvine-common
    "$CV_ROOT/tests/lint/check-links" .
    grep -F '](recovery.md)' operations.md
    grep -F 'Ansible (`ansible/README.md` in the sources)' install.md
}

# bats test_tags=long
@test "a prefix holds everything, configuration included, and the programs find it there" {
    make -s -C "$CV_ROOT" install PREFIX="$PWD/x" DESTDIR= 3>&-
    [ "$(find x -type f -o -type l | wc -l)" = "$(listed)" ]
    run -0 x/bin/cv config check
    has "$PWD/x/etc/curvine/curvine.yaml: valid"
    grep -q "^ExecStart=$PWD/x/bin/cv-master" x/lib/systemd/system/cv-master.service
    # Again: what was edited stays.
    printf 'cluster:\n  name: mine\n' > x/etc/curvine/curvine.yaml
    run -0 make -s -C "$CV_ROOT" install PREFIX="$PWD/x" DESTDIR= 3>&-
    has "$PWD/x/etc/curvine/curvine.yaml is kept"
    x/bin/cv config show cluster.name -o json | jq -e '.[0].value == "mine"'
    # Elsewhere because it was asked for.
    make -s -C "$CV_ROOT" install PREFIX="$PWD/y" SYSCONFDIR="$PWD/conf" DESTDIR= 3>&-
    run -0 y/bin/cv config check
    has "$PWD/y/etc/curvine/curvine.yaml: valid"
    [ -s conf/curvine/curvine.yaml ]
}

@test "units start what is installed, as the user the package makes, and manual pages are there" {
    make -s -C "$CV_ROOT" install DESTDIR="$PWD/root" PREFIX=/usr 3>&-
    for unit in root/usr/lib/systemd/system/*.service; do
        [[ $unit != */cv-cover@.service ]] || continue # it runs mount(8)
        program=$(sed -n 's/^ExecStart=\([^ ]*\).*/\1/p' "$unit")
        [ -x "root$program" ]
        [ -s "root/usr/share/man/man8/$(basename "$program").8" ]
        # Only what mounts is root.
        [ "$(basename "$program")" = cv-fuse ] || grep -qx 'User=curvine' "$unit"
        grep -qx 'Type=notify' "$unit"
    done
    grep -q '^u curvine ' root/usr/lib/sysusers.d/curvine.conf
}

# The options of a page, or of the sample file, as SECTION.KEY.
in_page() { awk '/^\.SS / { section = $2 } section && /^\.B [a-z_]+$/ { print section "." $2 }' "$@" | sort -u; }
in_sample() { awk '/^[a-z_]+:/ { section = $1 } /^  #[a-z_]+: / { print section substr($1, 2) }' "$@" | tr ':' ' ' | awk '{ print $1 "." $2 }' | sort -u; }

@test "manual pages and the sample file have the options that --help has, all of them and no others" {
    : > all
    for program in cv-journal cv-master cv-worker cv-fuse cv-gateway; do
        $program --help | sed -n 's/^  \([a-z]*\.[a-z_]*\) .*/\1/p' | sort -u > options
        [ "$(wc -l < options)" -ge 10 ]
        $program --man | in_page | diff options -
        cat options >> all
    done
    cv config sample --man | in_page | diff <(sort -u all) -
    cv config sample | in_sample | diff <(sort -u all) -
}

# bats test_tags=long
@test "a host that is half set up says what is missing and, as the one thing to do, which command to type" {
    printf '%s\n' "cluster:" "  masters: [127.0.0.1:1]" "  run_dir: $PWD" "journal:" "  dir: $PWD/journal" "master:" "  dir: $PWD/master" \
        "worker:" "  dirs: [$PWD/worker]" > curvine.yaml
    run -4 cv --config curvine.yaml cluster status
    has "no master answers (127.0.0.1:1"
    has "cv-journal  $PWD/journal: not formatted"
    has "next: cv cluster init --single"
    lacks "try:"
    id=0f8fad5b-d9cb-469f-a165-70867728950e
    cv-journal format --config curvine.yaml --cluster $id --single
    run -4 cv --config curvine.yaml cluster status
    has "cv-journal  $PWD/journal: formatted, does not run"
    has "cv-worker   $PWD/worker: not formatted"
    [[ $output == *"next: cv cluster init" ]]
    cv-master --config curvine.yaml format --cluster $id
    cv-worker --config curvine.yaml format --cluster $id
    run -4 cv --config curvine.yaml cluster status
    has "next: systemctl enable --now curvine.target cv-journal cv-master cv-worker"
    lacks "try:"
    # Another cluster than this host's: nothing here would help.
    run -4 cv --config curvine.yaml --cluster 127.0.0.1:1 cluster status
    has "try: is it running?"
    lacks "on this host"
}

# In namespaces of its own (mounts, network, processes): a host with this directory's configuration and a port 8995 of its own.
on_a_host() {
    unshare --mount --net --pid --fork --kill-child --mount-proc bash -euc "$(declare -f until_ok daemons); ip link set lo up
        mount -t tmpfs none /var/lib; mkdir /var/lib/curvine; trap 'cat *.log' ERR; $1"
}

# The three of them, started again; then what other hosts reach, as the kernel has it and as cv cluster status says it.
daemons() {
    local program
    for program in cv-journal cv-master cv-worker; do
        [ -z "${pids[$program]:-}" ] || { kill "${pids[$program]}"; wait "${pids[$program]}"; }
    done
    for program in cv-journal cv-master cv-worker; do
        : > $program.log
        $program --config curvine.yaml >> $program.log 2>&1 &
        pids[$program]=$!
    done
    until_ok 20 grep "registered with" cv-worker.log # a new leader counts it as up before that
    until_ok 20 cv --config curvine.yaml cluster status
    echo "$1: $(ss -ltnH | awk '$4 !~ /^127\./ { sub(".*:", "", $4); print $4 }' | sort | xargs)," \
        "$(cv --config curvine.yaml cluster status -o json | jq -r '[.open_to_everybody[] | sub(" .*:"; " ")] | join(" ")')"
}

@test "a new cluster of one host listens on the loopback until --listen changes that; cluster status names what is open" {
    needs_root "a network of its own"
    printf '%s\n' "cluster:" "  run_dir: $PWD" "journal:" "  dir: $PWD/journal" "master:" "  dir: $PWD/master" "worker:" \
        "  dirs: ['[SSD:300MiB]$PWD/worker']" "  reserve_bytes: 1MiB" > curvine.yaml
    run -0 on_a_host 'declare -A pids
        cv --config curvine.yaml cluster init --single
        daemons new
        ! cv --config curvine.yaml raft add elsewhere:8996 || exit 1
        ! cv --config curvine.yaml cluster init --listen 192.0.2.1 || exit 1
        cv --config curvine.yaml cluster init --listen 0.0.0.0
        daemons opened
        cv --config curvine.yaml auth open
        daemons "without keys"
        rm host.yaml
        daemons "as the first release left it"
        printf "  http_listen: 0.0.0.0\n  listen: 127.0.0.1\n" >> curvine.yaml
        daemons "with metrics, the worker closed"
        ! cv --config curvine.yaml cluster init --listen 0.0.0.0'
    has "new: , "
    has "the master at 127.0.0.1:8995 can be reached only from its own host"
    has "try: on that host: cv cluster init --listen ::, then systemctl restart cv-master cv-worker"
    has "192.0.2.1: Cannot assign requested address"
    has "next: systemctl restart cv-journal cv-master cv-worker"
    has "opened: 8995 8997, "$'\n'
    has "without keys: 8995 8997, cv-master 8995 cv-worker 8997"
    has "as the first release left it: 8995 8997, cv-master 8995 cv-worker 8997"
    has "with metrics, the worker closed: 8995 9002, cv-master 8995 cv-worker 9002"
    has "curvine.yaml:11 says where to listen and overrides this"
}
