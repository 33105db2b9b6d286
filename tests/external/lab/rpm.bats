#!/usr/bin/env bats
# The rpm packages on a booted host, and as files. That host is Debian 12, so apt brings the libraries, and rpm does not check them.
# The tests on the host build on each other. RPMS=$PWD/build/lab/rpms takes the packages of the last run.
# run-bats: 900 s, long, once

bats_require_minimum_version 1.5.0
load lab
load packages

setup_file() {
    lab_needs >"$BATS_FILE_TMPDIR/missing" || return 0
    if [ -z "${RPMS:-}" ]; then
        export RPMS=$LAB_SOURCE/build/lab/rpms
        # Objects name their directory, and so the version. The next version may take those of the first, but a later release must not.
        CCACHE_NAMESPACE=rpm-$(sed -n 's/^VERSION := //p' "$LAB_SOURCE/Makefile")
        export CCACHE_NAMESPACE CCACHE_NOHASHDIR=1
        RPM_OUT=$RPMS/first "$LAB_SOURCE/packaging/rpm/build.sh"
        CCACHE_READONLY=1 RPM_OUT=$RPMS/next RPM_VERSION=0.999.0 "$LAB_SOURCE/packaging/rpm/build.sh"
    fi
    LAB_TREE=rpm lab_up host=bookworm
}
teardown_file() { lab_down; }
setup() {
    lab_begin_test
    cd "$LAB_SOURCE" || return 1
}
teardown() { lab_end_test; }

@test "rpm installs the packages, and their units serve a file" {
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
    lab_steps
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

@test "removing the packages ends the services and the mount, and keeps the data" {
    lab_steps
    lab_sh host 'rpm -e --nodeps $(rpm -qa "curvine-*")
        test ! -e /usr/bin/cv-worker
        test -s /var/lib/curvine/worker/identity'
    run ! lab_run host pgrep '^cv-'
    run ! lab_run host findmnt /mnt/data
}

@test "each package has what files.list says" {
    for p in $(awk '!/^(#|$)/ { print $1 }' packaging/files.list | sort -u); do
        rpm -qpl "$RPMS"/first/"${p/libcurvine-dev/libcurvine-devel}"-0*.rpm | grep -vE '^/(etc|usr/share)/curvine$|^/usr/share/doc/[^/]*$|/licenses/|/.build-id' | sed 's/\.gz$//' | sort > "$BATS_TEST_TMPDIR/has"
        diff <(listed "$p" lib64 | sed 's/\.gz$//') "$BATS_TEST_TMPDIR/has"
    done
    rpm -qpl "$RPMS"/first/curvine-debuginfo-*.rpm | grep '/usr/bin/cv-master.*\.debug$'
    [ "$(rpm -qpc "$RPMS"/first/curvine-common-*.rpm)" = /etc/curvine/curvine.yaml ]
    rpm -qp --qf '[%{FILENAMES} %{FILEFLAGS:fflags}\n]' "$RPMS"/first/curvine-common-*.rpm | grep -x '/etc/curvine/curvine.yaml cn'
}

@test "each package requires the libraries its programs are linked with, and nothing that is not there" {
    for program in cv-journal:journal cv-master:master cv-worker:worker cv-gateway:gateway cv:client; do
        mkdir -p "$BATS_TEST_TMPDIR/x"
        (cd "$BATS_TEST_TMPDIR/x" && rpm2cpio "$RPMS"/first/curvine-"${program#*:}"-0*.rpm | cpio -idm --quiet)
        rpm -qp --requires "$RPMS"/first/curvine-"${program#*:}"-0*.rpm > "$BATS_TEST_TMPDIR/requires"
        objdump -p "$BATS_TEST_TMPDIR/x/usr/bin/${program%:*}" | awk '$1 == "NEEDED" { print $2 }' | while read -r library; do
            grep -F "$library()" "$BATS_TEST_TMPDIR/requires" > /dev/null || { echo "$program: not asked for: $library"; exit 1; }
        done
    done
}

# Runs CMD with / being an overlay over a tree, which is gone afterwards: in_tree TREE CMD...
in_tree() {
    mkdir -p "$BATS_TEST_TMPDIR/tree"/{upper,work,root}
    unshare --mount --propagation private bash -euc 'mount -t overlay overlay -o "lowerdir=$1,upperdir=$2/upper,workdir=$2/work" "$2/root"
        mount --bind /proc "$2/root/proc"
        root=$2/root
        shift 2
        "$@" "$root"' - "$1" "$BATS_TEST_TMPDIR/tree" "${@:2}"
}

# rpm --root into a tree with a shell and systemd; what it would ask a distribution's rpm database for is checked above.
install_erase() {
    local root=$1 files
    rpm --root "$root" --initdb
    rpm --root "$root" -i --nodeps --noplugins "$RPMS"/first/curvine-*-0*.rpm "$RPMS"/first/libcurvine0-0*.rpm
    chroot "$root" getent passwd curvine
    [ "$(chroot "$root" stat -c %U /var/lib/curvine)" = curvine ]
    chroot "$root" sh -c 'for p in cv cv-journal cv-master cv-worker cv-gateway; do test -x /usr/bin/$p; done'
    [ ! -e "$root/etc/systemd/system/curvine.target.wants" ]
    # A configuration that was changed stays, the new one comes beside it.
    echo '# mine' >> "$root/etc/curvine/curvine.yaml"
    rpm --root "$root" -e --nodeps --noplugins $(rpm --root "$root" -qa | grep -i curvine)
    files=$(find "$root/usr" "$root/etc" -name '*curvine*' -o -name 'cv-*' -path '*systemd*')
    echo "left: $files"
    [ "$(grep -cv 'rpmsave$' <<< "$files")" -le 1 ]
    grep -x '# mine' "$root/etc/curvine/curvine.yaml.rpmsave"
}

@test "rpm installs and erases the packages in a root of its own" {
    export -f install_erase
    in_tree "$(tests/external/lab/tree host bookworm)" install_erase
}

@test "rpmlint finds nothing that is not explained" {
    command -v rpmlint > /dev/null || skip "no rpmlint: make lab-deps"
    run rpmlint -c packaging/rpm/rpmlint.toml "$RPMS"/first/*.rpm
    echo "$output"
    [ "$status" = 0 ]
}

@test "built twice, elsewhere and without a cache, the packages are equal" {
    CCACHE_DISABLE=1 RPM_OUT=$BATS_TEST_TMPDIR/again packaging/rpm/build.sh
    sums "$RPMS/first" rpm > "$BATS_TEST_TMPDIR/first"
    sums "$BATS_TEST_TMPDIR/again" rpm > "$BATS_TEST_TMPDIR/second"
    diff "$BATS_TEST_TMPDIR/first" "$BATS_TEST_TMPDIR/second"
}
