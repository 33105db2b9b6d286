#!/usr/bin/env bats
# A file keeps its written blocks for a while after its upload. If they are gone, the bucket still has it, so nothing calls it lost.
# A restored cluster reads it from there before write-back resumes.
# run-bats: 60 s
load ../lib
load ../own-cluster

save_and_pause() { # OPTION... of the attachment
    up --capacity 256MiB
    upload_and_pause "$@"
    stop m
    # A busy mount may leave its session behind. After a restart, the master would wait a minute for it before it makes the file clean.
    c node evict "$(hostname):$CLUSTER/m" || true
    c fs put f :/unsaved
    old=$(c node list --json | jq -r '.[] | select(.role == "worker").node')
}

restore_without_worker() {
    c backup b
    c local down
    rm -r "$CLUSTER"/{journal,master,worker}
    c restore b "$@"
    up
}

lost() { { c health --json || true; } | jq -r '[.[] | select(.code == "DATA_LOST").subject] | sort | join(" ")'; }

old_worker_is_down() { c node list --json | jq -ne --arg old "$old" 'input | any(.node == $old and .state == "down")'; }

remove_old_worker() {
    until_ok 30 old_worker_is_down
    run -0 c node remove --force "$old"
    has "their bucket has whole: 1"
    has "sync resume"
}

only_unsaved_is_lost() {
    run -3 c fsck --quick --json
    [ "$(jq -r '[.findings[] | select(.severity == "lost").path] | join(" ")' <<<"$output")" = :/unsaved ]
    jq -e '.action | contains("sync resume")' <<<"$output"
    until_ok 20 eval '[ "$(lost)" = :/unsaved ]'
    run -3 c why :/b/saved
    has "sync resume"
    lacks "write it again"
    run -3 c why :/unsaved
    has "write it again"
    c sync resume :/b
    until_ok 30 eval 'c fs cat :/b/saved | cmp - f'
    c fsck :/b
    cmp f store/saved
}

store_state() { find store -printf '%p %i %s %T@ %C@\n' | sort; }

is_readable_before_resume() {
    until_ok 30 eval 'c --timeout 2s fs cat :/b/saved | cmp - f'
    [ "$(c sync status --json | jq -r '.[0].state')" = restored ]
    store_state | diff before -
}

@test "a saved file is readable after a restore under a new id" {
    save_and_pause --rw
    store_state >before
    restore_without_worker
    is_readable_before_resume
    run -3 c fsck --quick --json
    [ "$(jq -r '[.findings[].path] | join(" ")' <<<"$output")" = :/unsaved ]
    until_ok 20 eval '[ "$(lost)" = :/unsaved ]'
    c sync resume :/b
    c sync flush
    c fsck :/b
    store_state | diff before -
}

@test "a saved file is readable after a restore under the same id" {
    save_and_pause --mode fs
    store_state >before
    restore_without_worker --keep-id
    is_readable_before_resume
    until_ok 30 old_worker_is_down
    c node remove --force "$old"
    until_ok 20 eval '[ "$(lost)" = :/unsaved ]'
    c sync resume :/b
    c sync flush
    c fsck :/b
    store_state | diff before -
}

@test "a saved file is readable after a restore under the same id, if its block has become cache since the backup" {
    save_and_pause --mode fs
    store_state >before
    c backup b
    c sync resume :/b
    until_ok 20 eval 'c fs blocks :/b/saved --json | jq -ne "input | all(.kind != \"written\")"'
    c local down
    rm -r "$CLUSTER"/{journal,master}
    c restore b --keep-id
    up
    is_readable_before_resume
    until_ok 20 eval '[ -z "$(lost)" ]'
}

@test "a saved file is readable after a restore, behind a long queue, and although its mount ran during the backup" {
    up --capacity 256MiB
    mkdir store
    yes marked | head -c 3M >f
    c mount "file://$PWD/store" :/b --mode fs
    host m
    for n in {1..7}; do echo old >"$CLUSTER/m/b/$n"; done
    exec {open}>"$CLUSTER/m/b/saved"
    dd if=f conv=fsync >&"$open"
    c sync flush --open :/b
    c sync pause :/b
    exec {open}>&-
    for n in {1..6}; do dd of="$CLUSTER/m/b/$n" conv=fsync <<<new; done
    rm "$CLUSTER/m/b/7"
    sync "$CLUSTER/m/b"
    store_state >before
    c backup b
    stop m
    c local down
    rm -r "$CLUSTER"/{journal,master,worker}
    c restore b
    sed -i 's/^master:.*/&\n  session_timeout_ms: 1h/' "$CLUSTER/curvine.yaml"
    CV_TEST_BOUNDS=writeback_page=2 up
    is_readable_before_resume
    c sync resume :/b
    c sync flush
    [ "$(cat store/[1-7] | uniq -c | xargs)" = "6 new" ]
    cmp f store/saved
}

@test "a saved file outlives the loss of its worker" {
    save_and_pause --rw
    kill_daemon worker
    remove_old_worker
    rm -r "$CLUSTER/worker"
    cv-worker -c "$CLUSTER/curvine.yaml" format --cluster "$(c cluster status --json | jq -r .cluster)"
    up
    only_unsaved_is_lost
}

@test "a saved file is not lost when its worker reports that the block is gone" {
    save_and_pause --mode fs
    c local down
    grep -rlZ marked "$CLUSTER/worker/files" | xargs -0 rm
    up
    for path in :/b/saved :/unsaved; do run -1 c fs get $path got; done
    only_unsaved_is_lost
}

@test "a file that was written again after its upload is lost" {
    save_and_pause --mode fs
    host n
    dd of="$CLUSTER/n/b/saved" conv=notrunc,fsync <<<changed
    stop n
    restore_without_worker
    run -3 c fsck --quick :/b
    has "DATA_MISSING"
    lacks "sync resume"
    until_ok 20 eval '[ "$(lost)" = ":/b/saved :/unsaved" ]'
}
