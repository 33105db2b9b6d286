#!/usr/bin/env bats
# Kerberos under the packaged units: a host of tests/external/lab runs this build's programs, with a keytab and no other setting. As root.
# run-bats: 150 s

load ../../system/lib
load ../../external/lab/lab
load hadoop

teardown_file() { :; } # Hadoop ends with the lab
teardown() {
    lab_end_test
    lab_down
}

install_on_host() {
    local libraries
    mapfile -t libraries < <(ldd "$CV_BIN"/cv{,-journal,-master,-worker} | awk '$2 == "=>" { print $3 }' | sort -u)
    lab_put host "$(dirname "${libraries[0]}")" -n "${libraries[@]}"
    lab_put host /usr/bin "$CV_BIN"/cv{,-journal,-master,-worker}
    lab_put host /etc/systemd/system "$CV_ROOT"/systemd/{*.service,curvine.target}
    lab_put host /root "$CV_ROOT"/systemd/curvine.{sysusers,tmpfiles} "$BATS_FILE_TMPDIR"/{etl.keytab,krb5.conf}
    lab_sh host 'systemd-sysusers /root/curvine.sysusers; systemd-tmpfiles --create /root/curvine.tmpfiles; systemctl daemon-reload
        install -D -m 644 /dev/null /etc/curvine/curvine.yaml; install -m 644 krb5.conf /etc
        install -m 640 -g curvine etl.keytab /etc/curvine/krb5.keytab'
}

@test "the services write and read across three expiries of tickets and tokens, and a failover in each" {
    missing=$(lab_needs) || skip "no lab here: $missing"
    # shellcheck disable=SC1091
    lab_up host="$(. /etc/os-release && echo "$VERSION_CODENAME")"
    # shellcheck disable=SC2034
    beside=(lab_in nsenter -t "$(cat "$LAB/host/pid")" -n env -C "$BATS_FILE_TMPDIR")
    secure_cluster
    install_on_host
    lab_type host "$(lab_doc 'One host: three commands' 2)"
    uri=webhdfs://localhost:$TWO,localhost:$ONE/
    until_ok 20 lab_run host cv mount --rw "$uri" :/w --param credentials=kerberos # a new NameNode is slow to answer
    lab_run host cv mount "$uri" :/r --param credentials=kerberos --param max_staleness=0
    n=0
    for node in 1 0 1; do
        echo $node >active
        for ((until = SECONDS + LIFE; SECONDS <= until; n++)); do
            lab_sh host "cv fs put krb5.conf :/w/$n >/dev/null; cv fs cat :/r/$n | cmp - krb5.conf"
        done
        activate $node
    done
    lab_run host journalctl -q >journal
    run ! grep -E 'delegation=|token=' journal
}
