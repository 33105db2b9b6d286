#!/usr/bin/env bats
# The portable archive and wheel, for an ordinary user on a host that has none of our libraries.
# run-bats: 200 s
load ../../system/lib
load ../../system/s3

DIST=$CV_ROOT/build/portable/dist
CACHE=${XDG_CACHE_HOME:-$HOME/.cache}/curvine-tests
QUICK_START='cv mount --up s3://bucket ~/b && cat ~/b/hello && cv umount ~/b && cv local down'

setup_file() {
    s3_install
}

# A bucket behind TLS, whose authority only the host's usual file has.
begin() {
    needs_root "another root directory"
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost -addext subjectAltName=IP:127.0.0.1 \
        -keyout tls.key -out tls.pem 2>/dev/null
    s3_begin
    mkdir -p s3.data/bucket
    echo "from the bucket" >s3.data/bucket/hello
    VGW_CERT=$PWD/tls.pem VGW_KEY=$PWD/tls.key s3_data=$PWD/s3.data s3_restart
    BASE=$("$CV_ROOT/tests/external/lab/tree" base trixie)
    mkdir -p root upper/{etc/ssl/certs,home/user} work
    cp tls.pem upper/etc/ssl/certs/ca-certificates.crt
    chown 1000:1000 upper/home/user
}

# Runs SETUP as root and then SCRIPT as a user, in Debian 13 with fuse3 and without a compiler.
on_debian() { # SETUP SCRIPT
    unshare --mount --pid --fork --kill-child bash -ec '
        mount -t overlay -o "lowerdir=$0,upperdir=upper,workdir=work" none root
        mount -t proc proc root/proc
        mount -t tmpfs -o mode=755 none root/dev
        for device in null:1:3 urandom:1:9 fuse:10:229; do mknod -m 666 "root/dev/${device%%:*}" c $(tr : " " <<<"${device#*:}"); done
        mount --bind "$1" root/mnt
        ln -sf ../proc/self/mounts root/etc/mtab
        cp /etc/resolv.conf /etc/hosts root/etc
        chroot root sh -ec "! command -v cc; id user || useradd -u 1000 user; $2" >setup.log 2>&1
        chroot --userspec=1000:1000 root env -i HOME=/home/user PATH=/usr/bin "${@:4}" bash -ec "cd; $3"' \
        "$BASE" "$DIST" "$@" AWS_ENDPOINT_URL="https://127.0.0.1:$s3_port" AWS_REGION="$s3_region" \
        AWS_ACCESS_KEY_ID="$s3_access" AWS_SECRET_ACCESS_KEY="$s3_secret" 3>&-
}

@test "the archive passes the quick start on Debian 13, and says so if the host has no /dev/fuse" {
    begin
    run -0 on_debian "apt-get update; apt-get install -y --no-install-recommends fuse3" \
        "tar xf /mnt/*.tar.gz; PATH=\$PATH:\$(echo ~/curvine-*/bin); $QUICK_START"
    has "from the bucket"
    run -0 on_debian "rm /dev/fuse" 'PATH=$PATH:$(echo ~/curvine-*/bin); cv mount --up :/bucket ~/b || cv local up --gateway; cv fs cat :/bucket/hello'
    has "/dev/fuse"
    has "the SDKs and the gateway"
    has "from the bucket"
}

@test "the wheel passes the quick start on Debian 13" {
    begin
    run -0 on_debian "apt-get update; apt-get install -y --no-install-recommends fuse3 python3-venv" \
        "python3 -m venv v; . v/bin/activate; pip install --no-index --no-deps /mnt/*.whl; $QUICK_START; cv run -m s3://bucket=b -- wc -c b/hello"
    has "from the bucket"
    has "16 b/hello"
}

@test "each program finds all its symbols in glibc 2.28 and the archive" {
    local libc=$CACHE/glibc-2.28/$HOSTTYPE-conda-linux-gnu/sysroot/lib64 program
    tar xf "$DIST"/*.tar.gz
    for program in curvine-*/bin/*; do
        LD_BIND_NOW=1 run -0 "$libc/ld-2.28.so" --inhibit-cache --library-path "$libc" "$program" --version
        LD_TRACE_LOADED_OBJECTS=1 "$libc/ld-2.28.so" --inhibit-cache --library-path "$libc" "$program" >libraries
        run -1 grep -vE "$libc|$PWD|vdso" libraries
    done
}

@test "each package has at most 40 MB, names no path of its build, and has a licence for each library" {
    [ -z "$(find "$DIST" -size +39062k)" ]
    tar xf "$DIST"/*.tar.gz
    run -1 grep -rlF -e "$CACHE" -e "$CV_ROOT" curvine-*/{bin,lib}
    for name in curvine rocksdb libfuse3 gnutls libcurl openssl; do [ "$(wc -l <curvine-*/licenses/"$name")" -gt 10 ]; done
}
