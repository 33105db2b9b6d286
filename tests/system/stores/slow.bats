#!/usr/bin/env bats
# A slow or large bucket gives right answers, later. tests/unit/master/test_import_sim.c has the rules; here are the real programs.
# run-bats: 45 s
load ../lib
load ../s3
load ../health
load ../slow

cvc() { c "$@"; }

@test "a listing outlasts the deadline, its neighbour stays fresh, and health says what fits" {
    wide_start 8000 1
    mount_with 6s --param max_staleness=1s
    [ "$(ls m/small)" = old ]
    echo small/new >>small
    [ "$(ls m/wide | wc -l)" = 8000 ]
    [ "$(ls m/small | paste -sd' ')" = "new old" ]
    [ "$(master_metric curvine_master_ufs_stale_answers_total)" = 0 ]
    raised LISTING_SLOW ":/s/wide" "max_staleness="
    mend LISTING_SLOW
    healthy
}

reads_and_has_notice() {
    CURVINE_CONFIG=$CLUSTER/curvine.yaml "$CV_TOOLS/cv-epoch" read :/set 3000 3000 $((++seed))
    has_code LISTING_SLOW ":/set" "look-ups waited for the store"
}

# bats test_tags=long
@test "readers find most names expired, and health says what that costs and how to end it" {
    mkdir set
    "$CV_TOOLS/cv-epoch" link set 3000 3000
    cluster_new
    cluster_start
    c mount "file://$PWD/set" :/set --param max_staleness=1s
    until_ok 120 reads_and_has_notice
    raised LISTING_SLOW ":/set" " freeze or "
    mend LISTING_SLOW
    healthy
}

@test "a store that is down gives old names, and health counts them" {
    ruled_start
    echo 1 >"$s3_data/data/f"
    mount_with 30s --param max_staleness=0
    c fs stat :/s/f
    echo --status 403 >rule
    c fs stat :/s/f
    raised BUCKET_SILENT ":/s" "older than max_staleness: "
    [ "$(master_metric curvine_master_ufs_stale_answers_total)" -gt 0 ]
}

@test "a timer and a child's exit fail no call, but SIGTERM ends a wait" {
    ruled_start --path /held
    mount_with 5m --rw
    ls m
    echo --status 503 --method PUT >rule
    python3 - <<'END'
import ctypes, errno, os, signal, subprocess
libc = ctypes.CDLL(None, use_errno=True)  # Python would try again
for number in signal.SIGALRM, signal.SIGCHLD, signal.SIGTERM:
    signal.signal(number, lambda *_: None)
signal.setitimer(signal.ITIMER_REAL, 0.1, 0.1)
subprocess.Popen(["sleep", "0.2"])
subprocess.Popen("sleep 2.5; rm rule", shell=True)
assert libc.mkdir(b"m/held", 0o755) == 0, os.strerror(ctypes.get_errno())
with open("rule", "w") as rule:
    rule.write("--status 503 --method PUT")
subprocess.Popen(f"until grep -q held-too/.*hurt proxy.log; do sleep 0.2; done; kill {os.getpid()}", shell=True)
assert (libc.mkdir(b"m/held-too", 0o755), ctypes.get_errno()) == (-1, errno.EINTR)
signal.setitimer(signal.ITIMER_REAL, 0)
END
}

# bats test_tags=long
@test "cv load --files-from costs at most twice the cheaper of listing and looking up each name" {
    local step heads lists
    wide_start 20000 0
    mount_with 30s
    for step in 200 40; do # 100 names are cheaper one by one; 500 by the listing of 20 pages
        seq -f :/s/wide/%07g "$((step / 10))" $step 19999 >list
        local before=$(wc -l <wide.log) names=$(wc -l <list)
        c load --files-from list
        heads=$(tail -n +$((before + 1)) wide.log | grep -c ^HEAD || true)
        lists=$(tail -n +$((before + 1)) wide.log | grep -c ^LIST || true)
        echo "$names names: $heads HEADs, $lists LISTs"
        [ $((heads + 13 * lists)) -le $((2 * (names < 260 ? names : 260) + 14)) ] # and the look-up of the directory
    done
}
