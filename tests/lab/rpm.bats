#!/usr/bin/env bats
# The rpm packages on a booted host. That host is Debian 12, so apt brings the libraries, and rpm does not check them.
# The tests build on each other. RPMS=DIR has the packages already, in DIR/first and DIR/next.

bats_require_minimum_version 1.5.0
load lab

setup_file() {
    lab_needs >"$BATS_FILE_TMPDIR/missing" || return 0
    if [ -z "${RPMS:-}" ]; then
        export RPMS=$BATS_FILE_TMPDIR/rpms
        export CCACHE_NOHASHDIR=1 # the build directory is named after the version, and the cache should serve both
        RPM_OUT=$RPMS/first "$LAB_SOURCE/packaging/rpm/build.sh"
        RPM_OUT=$RPMS/next RPM_VERSION=0.999.0 "$LAB_SOURCE/packaging/rpm/build.sh"
    fi
    LAB_TREE=rpm lab_up host=bookworm
}
teardown_file() { lab_down; }
setup() { lab_steps; }
teardown() { lab_end_test; }

@test "rpm installs them, and their units serve a file" {
    for version in first next; do lab_put host /root/$version "$RPMS/$version"/curvine-{common,journal,master,worker,client}-0*.rpm; done
    lab_sh host 'rpm -i --nodeps /root/first/*.rpm
        cv cluster init --single
        systemctl enable --now curvine.target cv-journal cv-master cv-worker cv-fuse@mnt-data
        head -c 5M /dev/urandom > /root/file'
    lab_run host findmnt -t fuse.curvine /mnt/data
    lab_until 60 lab_run host cp /root/file /mnt/data/file
    lab_sh host 'cv fs cat :/file | cmp - /root/file'
}

@test "an upgrade keeps the configuration, the data and an open file" {
    lab_sh host 'echo "# mine" >> /etc/curvine/curvine.yaml
        exec 5< /mnt/data/file
        rpm -U --nodeps /root/next/*.rpm
        [ "$(rpm -q curvine-worker)" = "$(rpm -qp /root/next/curvine-worker-*)" ]
        systemctl restart cv-journal cv-master cv-worker
        cmp - /root/file <&5
        cv --version | grep -F 0.999.0
        cv fs cat :/file | cmp - /root/file
        grep -x "# mine" /etc/curvine/curvine.yaml'
}

@test "removing them ends the services and the mount, and keeps the data" {
    lab_sh host 'rpm -e --nodeps $(rpm -qa "curvine-*")
        test ! -e /usr/bin/cv-worker
        test -s /var/lib/curvine/worker/identity'
    run ! lab_run host pgrep '^cv-'
    run ! lab_run host findmnt /mnt/data
}
