#!/usr/bin/env bats
# The services under systemd: what its tools say of the units, and what the administrator sees when a daemon is killed, hangs, or is
# started with a broken configuration; each kind of store and of keys; a restore. LAB_RELEASE: bookworm (default), trixie. The tests build on each other.

bats_require_minimum_version 1.5.0
load lab

: "${LAB_RELEASE:=bookworm}"
export LAB_TREE=managed # Python, for the stand-ins of stores and of key services

setup_file() {
    lab_begin host="$LAB_RELEASE" || return 1
    [ -s "$BATS_FILE_TMPDIR/missing" ] && return 0
    lab_packages host
    lab_sh host 'apt-get install -qq ./packages/*.deb > apt.log 2>&1 || { cat apt.log; exit 1; }'
}
teardown_file() { lab_down; }
setup() { lab_begin_test; }
teardown() { lab_end_test; }

has() { [[ $output == *"$1"* ]] || { printf 'expected: %s\ngot: %s\n' "$1" "$output" >&2; return 1; }; }
state() { lab_run host systemctl show -P "$2" "$1"; }
active() { [ "$(state "$1" ActiveState)" = active ]; }
# One that has been started again since it was process $2.
replaced() { [ "$(state "$1" MainPID)" != "$2" ] && active "$1"; }
# The same, and show the line, as the administrator sees it.
journal_shows() {
    local line
    line=$(journal_has "$@" | tail -n 1)
    [ -n "$line" ] || { echo "nothing of $1 in the journal with: $2"; return 1; }
    echo "# $line" >&3
}
journal_has() { lab_run host journalctl -q --no-pager -u "$1" "${@:3}" | grep -F "$2"; }

@test "systemd finds nothing to say about the units" {
    run lab_sh host 'systemd-analyze verify --man=no cv-journal.service cv-master.service cv-worker.service cv-gateway.service cv-fuse@mnt-x.service curvine.target 2>&1'
    echo "$output"
    [ "$status" = 0 ]
    [ -z "$output" ]
}

@test "each unit is exposed as little as docs/internals/bounds.md says, the servers less than 3.0 of 10" {
    local column score stated
    column=$([ "$LAB_RELEASE" = bookworm ] && echo 3 || echo 4)
    for unit in cv-journal cv-master cv-worker cv-fuse@; do
        score=$(lab_run host systemd-analyze security --no-pager "${unit/%@/@mnt-x}.service" | sed -n 's/.*exposure level for .*: \([0-9.]*\).*/\1/p')
        stated=$(awk -F'|' -v unit="$unit" -v column=$column '$2 ~ "^ *" unit " *$" { gsub(/ /, "", $column); print $column }' "$LAB_SOURCE/docs/internals/bounds.md")
        echo "# $LAB_RELEASE: $unit: $score" >&3
        [ -n "$score" ] && [ "$score" = "$stated" ] || { echo "$unit: $score, stated: $stated"; return 1; }
        [ $unit = cv-fuse@ ] || awk "BEGIN { exit !($score < 3) }"
    done
}

@test "the gateway is exposed less than 3.0 of 10" {
    lab_run host systemd-analyze security --no-pager --threshold=29 cv-gateway.service
}

@test "not formatted: the service does not start, is not tried again, and says which command to type" {
    run ! lab_run host systemctl start cv-journal
    run ! lab_run host systemctl start cv-master
    for unit in cv-journal cv-master; do
        [ "$(state $unit ExecMainStatus)" = 2 ]
        [ "$(state $unit NRestarts)" = 0 ]
        journal_shows $unit "cv cluster init"
    done
    # By a field, as well as by text.
    lab_run host journalctl -q --no-pager CURVINE_ERROR=CV_NOT_FORMATTED | grep cv-master
    lab_run host systemctl reset-failed
}

@test "started, killed: systemd starts it again" {
    lab_sh host 'cv cluster init --single && systemctl start curvine.target cv-journal cv-master cv-worker && cv cluster status'
    for unit in cv-journal cv-master cv-worker; do
        pid=$(state $unit MainPID)
        lab_run host kill -9 "$pid"
        lab_until 30 replaced $unit "$pid"
        [ "$(state $unit NRestarts)" = 1 ]
        lab_until 30 lab_run host cv cluster status
        journal_shows $unit "Main process exited, code=killed, status=9/KILL"
    done
}

@test "hung: the watchdog ends it, systemd starts it again" {
    for unit in cv-journal cv-master cv-worker; do
        [ "$(state $unit WatchdogUSec)" = 30s ]
        lab_sh host 'mkdir -p /etc/systemd/system/$1.service.d; printf "[Service]\nWatchdogSec=3\n" > /etc/systemd/system/$1.service.d/test.conf' $unit
    done
    lab_sh host 'systemctl daemon-reload; systemctl restart cv-journal cv-master cv-worker; cv cluster status'
    for unit in cv-journal cv-master cv-worker; do
        pid=$(state $unit MainPID)
        lab_run host kill -STOP "$pid"
        lab_until 40 replaced $unit "$pid"
        journal_shows $unit "Watchdog timeout (limit 3s)!"
        lab_until 30 lab_run host cv cluster status
    done
    lab_sh host 'rm -r /etc/systemd/system/cv-*.service.d; systemctl daemon-reload'
}

@test "a reload applies the dynamic options; one with a mistake is refused with the line, and the daemon goes on" {
    lab_sh host 'cp /etc/curvine/curvine.yaml good; sed -i "s/^log:.*/&\n  level: debug/" /etc/curvine/curvine.yaml'
    pid=$(state cv-master MainPID)
    lab_run host systemctl reload cv-master
    lab_until 10 journal_has cv-master "reload: log.level is now debug"
    line=$(lab_sh host 'printf "mster:\n  port: 1\n" >> /etc/curvine/curvine.yaml; grep -n "^mster" /etc/curvine/curvine.yaml | cut -d: -f1')
    run ! lab_run host systemctl reload cv-master
    lab_until 10 journal_has cv-master "/etc/curvine/curvine.yaml:$line: mster: unknown section, did you mean 'master'?"
    journal_shows cv-master "/etc/curvine/curvine.yaml:$line: mster: unknown section, did you mean 'master'?"
    [ "$(state cv-master MainPID)" = "$pid" ]
    lab_run host cv --config /root/good cluster status
}

@test "started with a broken configuration: not tried again, the line to mend is in its status" {
    line=$(lab_run host grep -n '^mster' /etc/curvine/curvine.yaml | cut -d: -f1)
    run ! lab_run host systemctl restart cv-worker
    run lab_run host systemctl status --no-pager cv-worker
    sed 's/^/# /' <<< "$output" >&3
    has "/etc/curvine/curvine.yaml:$line: mster: unknown section, did you mean 'master'?"
    [ "$(state cv-worker NRestarts)" = 0 ]
    lab_sh host 'cp good /etc/curvine/curvine.yaml; systemctl reset-failed; systemctl start cv-worker; systemctl reload cv-master'
    lab_until 30 lab_run host cv cluster status
}

@test "lines in the journal have fields" {
    run lab_run host journalctl -q --no-pager -u cv-master -o json -n 1 CURVINE_THREAD=cv-master
    has '"SYSLOG_IDENTIFIER":"cv-master"'
    has '"PRIORITY":'
    has '"TID":"'
    has '"_SYSTEMD_UNIT":"cv-master.service"'
}

@test "cv-fuse@ mounts, survives its daemon's death without a write to the local disk, and unmounts" {
    lab_sh host 'cv fs mkdir :/some; echo hello > hello; cv fs put hello :/some/hello; echo SOURCE=:/some > /etc/curvine/mnt-some.mount
        systemctl start cv-fuse@mnt-some; grep -q " /mnt/some fuse.curvine " /proc/mounts'
    [ "$(lab_run host cat /mnt/some/hello)" = hello ]
    pid=$(state cv-fuse@mnt-some MainPID)
    lab_sh host 'cd /mnt/some; kill -9 $(pgrep -P $1); cat hello; cv mount restart /mnt/some; cat hello' "$pid"
    [ "$(state cv-fuse@mnt-some MainPID)" = "$pid" ]
    lab_sh host 'echo "while :; do true > /mnt/some/busy; done 2> /dev/null" > writer; systemd-run --unit writer bash /root/writer'
    for _ in 1 2; do
        pid=$(state cv-fuse@mnt-some MainPID)
        lab_run host kill -9 "$pid"
        lab_until 30 replaced cv-fuse@mnt-some "$pid"
    done
    lab_run host systemctl stop writer
    [ "$(lab_run host cat /mnt/some/hello)" = hello ]
    lab_run host runuser -u nobody -- cat /mnt/some/hello
    lab_run host systemctl stop cv-fuse@mnt-some
    run ! lab_run host grep /mnt/some /proc/mounts
    [ -z "$(lab_run host ls -A /mnt/some)" ]
}

# PATH has the file "big" of /root/tree: the master has listed it, and the worker has fetched it.
reads() { lab_sh host 'cv fs cat "$1/big" | cmp - tree/big' "$1"; }

serve() { # NAME PORT COMMAND...
    lab_run host systemd-run --unit "$1" "${@:3}"
    lab_until 20 lab_run host bash -c ": < /dev/tcp/127.0.0.1/$2"
}

@test "stores: directories, also in a home and writable; a web server; WebHDFS" {
    lab_sh host 'mkdir tree; head -c 300000 /dev/urandom > tree/big; mkdir -p /home/ann; cp -r tree /home/ann/data; cp -r tree /srv/store
        chown -R curvine: /srv/store; cv mount file:///home/ann/data :/home'
    reads :/home
    run ! lab_run host cv mount file:///srv/store :/store --mode fs
    has "ReadWritePaths=/srv/store"
    lab_sh host 'for unit in cv-master cv-worker; do
            mkdir -p /etc/systemd/system/$unit.service.d; echo "$1" > /etc/systemd/system/$unit.service.d/store.conf
        done; systemctl daemon-reload; systemctl restart cv-master cv-worker' "$(lab_doc "Directories as stores")"
    lab_until 30 lab_run host cv cluster status
    lab_sh host 'cv mount file:///srv/store :/store --mode fs; cv fs put tree/big :/store/new; cv fs mv :/store/new :/store/renamed
        cv sync flush; cmp tree/big /srv/store/renamed'
    reads :/store

    lab_put host /root "$LAB_SOURCE/tests/external/lab/webhdfs"
    serve web 8080 python3 -m http.server --bind 127.0.0.1 --directory /root/tree 8080
    serve hdfs 9870 /root/webhdfs 9870 /root/tree
    lab_sh host 'cv mount http://127.0.0.1:8080/ :/web; cv mount webhdfs://127.0.0.1:9870/ :/hdfs --param user=etl'
    reads :/web
    reads :/hdfs
}

@test "with --rw, cv-fuse@ does not replace an object by the zeros of a user's new memmap" {
    lab_sh host 'cv umount --yes --wait :/store; cv mount file:///srv/store :/store --rw
        systemctl start cv-fuse@mnt-all; echo good > /mnt/all/store/array; chmod 666 /mnt/all/store/array'
    lab_run host runuser -u curvine -- python3 -c 'import mmap
with open("/mnt/all/store/array", "w+b", 0) as f:
    f.seek(1 << 20)
    f.write(bytes(1))
    pages = mmap.mmap(f.fileno(), 0)
assert open("/srv/store/array").read() == "good\n", "the store has the zeros"
pages[-4:] = b"data"
pages.close()
assert open("/srv/store/array").read().endswith("data")'
    lab_run host systemctl stop cv-fuse@mnt-all
}

@test "keys of a bucket: given, of a profile, of a process with a cache, of a web identity, of an instance" {
    lab_s3 lab
    mkdir "$BATS_TEST_TMPDIR/tree"
    lab_run host cat /root/tree/big > "$BATS_TEST_TMPDIR/tree/big"
    lab_s3_tree lab "$BATS_TEST_TMPDIR/tree" d/
    lab_put host /root "$LAB_SOURCE/tests/s3/key-giver"
    lab_sh host 'printf "%s\n" "$1" "$2" > keys' "$S3_ACCESS" "$S3_SECRET"
    serve keys 8081 /root/key-giver --listen 8081 --keys /root/keys
    lab_run host tee /usr/local/bin/give-keys <<-END
	#!/usr/bin/python3
	# Like the AWS command, it fails if it cannot write its cache below ~/.aws.
	import json, os, pathlib
	cache = pathlib.Path.home() / '.aws/cli/cache'
	cache.mkdir(parents=True, exist_ok=True)
	(cache / str(os.getpid())).touch()
	print(json.dumps({'Version': 1, 'AccessKeyId': '$S3_ACCESS', 'SecretAccessKey': '$S3_SECRET'}))
	END
    lab_run host tee /var/lib/curvine/.aws/config <<-END
	[profile plain]
	aws_access_key_id = $S3_ACCESS
	aws_secret_access_key = $S3_SECRET
	[profile process]
	credential_process = /usr/local/bin/give-keys
	END
    lab_sh host 'chmod +x /usr/local/bin/give-keys; echo identity > /etc/curvine/identity
        for unit in cv-master cv-worker; do
            printf "[Service]\nEnvironment=%s\n" "$1" > /etc/systemd/system/$unit.service.d/keys.conf
        done; systemctl daemon-reload; systemctl restart cv-master cv-worker' \
        "AWS_ROLE_ARN=arn:aws:iam::1:role/reader AWS_WEB_IDENTITY_TOKEN_FILE=/etc/curvine/identity AWS_ENDPOINT_URL_STS=http://127.0.0.1:8081"
    lab_until 30 lab_run host cv cluster status
    with() { # PATH PARAMETER...
        lab_run host cv mount s3://lab/d "$1" --param endpoint="$S3_ENDPOINT" --param region="$S3_REGION" $(printf -- '--param %s ' "${@:2}")
        reads "$1"
    }
    with :/given access_key="$S3_ACCESS" secret_key="$S3_SECRET"
    with :/plain credentials=profile profile=plain
    with :/process credentials=profile profile=process
    with :/identity credentials=web-identity
    with :/instance credentials=instance metadata_endpoint=http://127.0.0.1:8081
}

@test "a restore, typed as the manual has it after a failed start, keeps what the worker holds" {
    commands=$(awk '/^## / { on = $0 == "## Backup and restore" } on && /^    / { print substr($0, 5) }' "$LAB_SOURCE/docs/operating/operations.md")
    lab_sh host 'cv fs put tree/big :/some/big'
    lab_type host "$(sed '/restore/,$d' <<< "$commands")"
    lab_sh host 'systemctl stop cv-master cv-journal; rm -r /var/lib/curvine/master /var/lib/curvine/journal'
    run ! lab_run host systemctl start cv-journal cv-master
    lab_type host "$(sed -n '/restore/,$ { s/node1/host/; p }' <<< "$commands")"
    lab_until 30 reads :/some
    lab_until 30 lab_run host cv fsck
    lab_run host systemctl stop cv-worker
    journal_shows cv-worker "of written data that no bucket has"
}
