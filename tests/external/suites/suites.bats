#!/usr/bin/env bats
# run-bats: 1500 s, long, disk
# Other people's suites, on a mount in each mode. expected.txt has the failures that we accept, with their reasons.
load ../../system/lib
load ../../system/s3
load ../../system/writeback

python_tests=(test.test_{os,posix,posixpath,genericpath,stat,shutil,tempfile,file,fileio,pathlib,glob,filecmp,mmap,fcntl,dbm_dumb})

mount_kind() { # KIND
    needs_root "to be other users"
    tools=$("$CV_ROOT/tests/external/suites/install")
    chmod a+x "$CV_TMP" "$BATS_RUN_TMPDIR" "$BATS_RUN_TMPDIR/test" .
    kind=$1
    up
    [[ $kind != fs && $kind != rw ]] || s3_start data
    case $kind in
    plain) c fs mkdir :/s ;;
    scratch) c mount --mode scratch :/s ;;
    fs) c mount s3://data :/s "${s3_params[@]}" --mode fs ;;
    rw) c mount s3://data :/s "${s3_params[@]}" --rw ;;
    esac
    c --set fuse.allow_other=true mount :/s m
}

# The names of failed tests come on the standard input.
only_expected() { # SUITE
    awk -v suite="$1" -v kind="$kind" '$1 == suite && index("," $2 ",", "," kind ",") { print $3 }' "$BATS_TEST_DIRNAME/expected.txt" >patterns
    sort -u | grep -vE -f patterns >unexpected || true
    cat unexpected
    [ ! -s unexpected ]
}

pjdfstest_passes() {
    cat >pjdfstest.toml <<END
[features]
posix_fallocate = {}
rename_ctime = {}
utime_now = {}
utimensat = {}
[settings]
naptime = 0.02
[dummy_auth]
entries = [["nobody", "$(id -gn nobody)"], ["daemon", "$(id -gn daemon)"]]
END
    mkdir m/pjdfstest
    # It makes unix sockets, whose paths must be short.
    NO_COLOR=1 unshare --mount sh -c 'mount --bind m/pjdfstest /mnt && "$0" -c pjdfstest.toml -p /mnt' "$tools/bin/pjdfstest" >pjdfstest.out 2>&1 || true
    grep -E '^Summary.* [1-9][0-9]+ passed' pjdfstest.out || return
    awk '$2 == "FAILED" { print $1 }' pjdfstest.out | only_expected pjdfstest
}

python_failures() { # DIRECTORY
    mkdir -p "$1"
    TMPDIR=$PWD/$1 env -C "$1" /usr/bin/python3 -B -m unittest "${python_tests[@]}" >"python-${1%%/*}.out" 2>&1 || true
    grep -E '^Ran [0-9]{4} tests' "python-${1%%/*}.out" >&2 || return
    sed -nE 's/^(FAIL|ERROR): [^ ]+ \(([^)]+)\).*/\2/p' "python-${1%%/*}.out" | sort -u
}

# What fails on the local disk too says nothing about us.
python_passes() {
    [ -e "$BATS_FILE_TMPDIR/local" ] || python_failures local >"$BATS_FILE_TMPDIR/local"
    # Its other class makes sparse files of up to 6 GiB, and each close would upload all their zeros.
    [ "$kind" != rw ] || python_tests=("${python_tests[@]/%test_mmap/test_mmap.MmapTests}")
    python_failures m/python >failed || return
    comm -23 failed "$BATS_FILE_TMPDIR/local" | only_expected python
}

# The second run finds the cache of the first one, through another mount and after the workers have heard all orders.
datasets_passes() {
    local script=$BATS_TEST_DIRNAME/datasets_cache.py
    HF_HUB_OFFLINE=1 "$tools/bin/python" "$script" m/datasets computes
    await_heartbeats "$(http_ports worker c/curvine.yaml)"
    c umount m
    c mount :/s m
    HF_HUB_OFFLINE=1 "$tools/bin/python" "$script" m/datasets finds
}

suites_pass() { # KIND
    local suite failed=
    mount_kind "$1"
    for suite in pjdfstest python; do ${suite}_passes || failed+=" $suite"; done
    datasets_passes
    [ -z "$failed" ]
    c fsck
}

@test "a plain directory" { suites_pass plain; }
@test "scratch space" { suites_pass scratch; }
@test "mode fs" { suites_pass fs; }
@test "a bucket with --rw" { suites_pass rw; }
