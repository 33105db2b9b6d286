#!/usr/bin/env bats
# Programs have the rights that the kernel gives them: by capabilities, user namespaces, id maps and groups. A key that squashes gains nothing.
# run-bats: 8 s
load ../lib

setup() {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    needs_root "namespaces and other users"
    cd "$BATS_TEST_TMPDIR" || return 1
    declare -gA started=()
    chmod 755 .
    mkdir m mapped
    cluster_start
}

teardown() {
    umount -l mapped m 2>/dev/null || true
    end_started
    cluster_stop
}

serve() { # [OPTION...]; $through: what runs it
    : >fuse.log
    # shellcheck disable=SC2086
    start fuse ${through:-} cv-fuse -c c/curvine.yaml -s fuse.allow_other=true "$@" :/ "$PWD/m"
    until_ok 20 grep -q ': ready$' fuse.log
}

# A user namespace whose ids from 0 on are the host's from 100000 on.
container() {
    start box unshare --user sleep 300
    box=${started[box]}
    until_ok 20 grep -q sleep "/proc/$box/comm"
    for map in uid_map gid_map; do echo '0 100000 65536' >"/proc/$box/$map"; done
}

inside() { nsenter --user --target "$box" "$@"; }
user() { setpriv --reuid 1000 --regid 1000 --clear-groups "$@"; }
backup() { user --inh-caps +dac_read_search --ambient-caps +dac_read_search "$@"; }

volumes() {
    c fs mkdir :/volume
    c fs chown 100000:100000 :/volume
    c fs put - :/secret <<<secret
    c fs chown 7:7 :/secret
    c fs chmod 600 :/secret
}

@test "root of a user namespace rules its own volume and no other file; a capability counts" {
    volumes
    container
    for idmap in true false; do
        serve -s fuse.idmap=$idmap
        inside sh -ec 'mkdir -m 700 $0; chown 999:999 $0; echo x >$0/f; chown 5:5 $0/f; chmod 2750 $0/f; touch -d @9 $0/f' m/volume/db
        [ "$(stat -c '%u %a %Y' m/volume/db/f)" = "100005 2750 9" ]
        inside rm -r m/volume/db
        run ! inside cat m/secret
        run ! inside chown 0 m/secret
        run ! user cat m/secret
        [ "$(backup cat m/secret)" = secret ]
        run ! backup truncate -s 0 m/secret
        stop fuse
    done
}

@test "root of a user namespace keeps set-group-id bits, and an owner outside the group loses them" {
    volumes
    container
    serve
    inside mkdir -p m/volume/tree/{theirs,ours}
    inside env -C m/volume/tree sh -ec 'touch program data
        chown 1000:500 theirs; chgrp 500 ours program; chmod 2775 theirs ours program; chmod 2664 data; chown 5:5 data; cp -a . ../copy'
    [ "$(stat -c %a m/volume/copy/{theirs,ours,program,data} | xargs)" = "2775 2775 2775 2664" ]
    for entry in o::- u:7:rx; do
        install -o 1000 -g 500 -m 2755 /dev/null m/program
        user setfacl -m $entry m/program
        [ ! -g m/program ]
    done
}

@test "an id-mapped copy stores the container's own ids, and the trash still knows who has removed a file" {
    printf '6.12\n%s\n' "$(uname -r)" | sort -CV || skip "FUSE has id maps from Linux 6.12 on"
    [ "$(stat -Lc %i /proc/self/ns/pid)" = 4026531836 ] || skip "id maps need the host's pid namespace"
    serve
    container
    "$CV_ROOT/tests/support/tools/as-container" idmap "$box" m mapped
    inside sh -ec 'mkdir -m 700 $0; chown 999:999 $0; head -c 1M /dev/zero >$0/f; sync $0/f' mapped/db
    inside setpriv --reuid 999 --regid 999 --clear-groups sh -ec 'echo x >$0/a; mv $0/a $0/b; chmod 600 $0/b; cat $0/b' mapped/db
    [ "$(stat -c %u m/db m/db/f m/db/b | xargs)" = "999 0 999" ]
    run ! inside setpriv --reuid 998 --regid 998 --clear-groups ls mapped/db
    mkdir store
    c mount --mode fs "file://$PWD/store" :/s
    chmod 777 m/s
    echo x >m/s/f
    c sync flush
    user rm -f m/s/f
    run -0 c trash list :/s --json
    [[ $output == *1000* || $output == *"$(id -nu 1000)"* ]]
}

@test "supplementary groups count although the daemon cannot see the process" {
    through="unshare --pid --fork --kill-child" serve
    install -d -g 5000 -m 770 m/team
    setpriv --reuid 1000 --regid 1000 --groups 5000 touch m/team/file
    run ! user touch m/team/other
    umount m
}

@test "a key that squashes, reads only or has a subtree gains nothing" {
    volumes
    container
    c auth add squashing --role read-write --squash root --file squashing.key
    serve -s cluster.key_file="$PWD/squashing.key"
    run ! grep allow_idmap fuse.log
    run ! backup cat m/secret
    inside mkdir m/volume/db
    run ! inside chown 999 m/volume/db
    stop fuse
    c auth add reader --role read-only --file reader.key
    serve -s cluster.key_file="$PWD/reader.key"
    run ! inside chown 999 m/volume/db
    stop fuse
    c auth add team --role read-write --subtree :/volume --file team.key
    serve -s cluster.key_file="$PWD/team.key"
    run ! backup cat m/secret
}

@test "cv-fuse serves a device that another program has mounted, also across a restart" {
    volumes
    run -2 cv-fuse -c c/curvine.yaml :/ /dev/fd/0 </dev/null
    has "no open descriptor of /dev/fuse"
    start fuse "$CV_ROOT/tests/support/tools/as-container" fuse m cv-fuse -c c/curvine.yaml :/ /dev/fd/3 -f
    until_ok 20 grep -q ': ready$' fuse.log
    [ "$(cat m/secret)" = secret ]
    run ! user cat m/secret
    kill -KILL "$(daemon_of "${started[fuse]}")"
    echo content >m/new
    umount m
    stop fuse 0
    [ "$stopped" = 0 ]
    [ "$(c fs cat :/new)" = content ]
}
