# What the scripts make-NAME share: a formatted cluster in a temporary directory, and storing it.
set -euo pipefail
[ $# = 1 ] || { echo "usage: $0 DIRECTORY-OF-PROGRAMS" >&2; exit 2; }
# In a boot of its own. Otherwise tests would pass on this machine with data that only its page cache keeps.
[ -n "${OWN_BOOT:-}" ] || OWN_BOOT=$(mktemp) exec unshare --mount --propagation private "$0" "$@"
cat /proc/sys/kernel/random/uuid >"$OWN_BOOT"
mount --bind "$OWN_BOOT" /proc/sys/kernel/random/boot_id
rm "$OWN_BOOT"
compat=$(cd "$(dirname "$0")/.." && pwd)
CV_BIN=$(cd "$1" && pwd)
BATS_TEST_DIRNAME=$compat/../system
BATS_RUN_TMPDIR=$(mktemp -d /tmp/cv-compat-XXXXXX)
bats_require_minimum_version() { :; }
. "$compat/../system/lib.bash"
. "$compat/cluster.bash"
declare -A started=()
trap 'end_started; umount -l "$BATS_RUN_TMPDIR/mnt" 2>/dev/null || true; rm -rf --one-file-system "$BATS_RUN_TMPDIR"' EXIT

kill_and_store() { # as store
    stop master KILL
    stop journal KILL
    store "$@"
}

store() { # NAME [FURTHER-DIRECTORY...]
    tar --format=posix --pax-option=delete=atime,delete=ctime --sort=name --sparse --exclude='LOG*' --exclude=lock --exclude=LOCK \
        --exclude=audit -cf - journal master worker mirrored "${@:2}" | xz "${compression:--9e}" >"$compat/stored/$1.tar.xz"
    ls -l "$compat/stored"
}

cd "$BATS_RUN_TMPDIR"
config
sed -i 's/^master:$/&\n  flush_interval_ms: 1h/' curvine.yaml
mkdir worker mnt bucket mirrored
cv-journal format --config curvine.yaml --cluster $CLUSTER --single --self 127.0.0.1:8996
cv-master --config curvine.yaml format --cluster $CLUSTER
cv-worker --config curvine.yaml format --cluster $CLUSTER
