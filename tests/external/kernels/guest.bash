# What the scripts of a guest share. They work in /disk.
[ "$HOSTNAME" = curvine-guest ] || { echo "run this with tests/external/kernels/boot"; exit 2; }
export PATH=$BUILT/bin:$BUILT/tools:$PATH
mkdir /disk && mount -t ext4 -o noinit_itable /dev/vda /disk && cd /disk || exit 2
mkdir a b c store
head -c 5000001 /dev/urandom >store/large
uname -rm

c() { cv --dir /disk/c --timeout 120s "$@"; }

is_before() { ! printf '%s\n' "$1" "$(uname -r)" | sort -CV; }

eventually() {
    local end=$((SECONDS + 60))
    until "$@"; do
        ((SECONDS < end)) || return 1
        sleep 2
    done
}

steps() { # FUNCTION...
    local step line failed=0
    for step; do
        if [ "$step" = shell ]; then
            while read -r line; do eval "$line"; done
            continue
        fi
        (set -exo pipefail; "$step") </dev/null >/tmp/step 2>&1
        # shellcheck disable=SC2181 # in a condition, set -e would have no effect
        if [ $? = 0 ]; then echo "ok   $step, at $SECONDS s"; else echo "FAIL $step"; tail -n 30 /tmp/step; failed=1; fi
    done
    if grep -rsh -A 20 ' crashed: SIG' c/log /tmp/units.log | grep .; then failed=1; fi
    [ $failed = 0 ] || grep -rhE ' (warn|error): ' c/log | tail -n 10
    return $failed
}
