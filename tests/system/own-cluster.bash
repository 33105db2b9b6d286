# A cluster for each test, with mounts that stand for hosts: `load own-cluster` after `load lib`.
#
#   up [OPTIONS]             cv local up, in $CLUSTER
#   host NAME [OPTIONS]      mount it at $CLUSTER/NAME; the process is NAME

setup() {
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    cd "$BATS_TEST_TMPDIR" || return 1
    declare -gA started=()
    cluster_new
    hosts=()
}

teardown() {
    local name pid daemons=
    [ -n "${CLUSTER:-}" ] || return 0
    cd "$BATS_TEST_TMPDIR" || return 1
    [ -n "$BATS_TEST_COMPLETED" ] || tail -n 12 ./*.log "$CLUSTER"/log/*master* || true
    [ -z "${frozen:-}" ] || kill -CONT "$frozen" || true
    for name in "${hosts[@]}"; do
        if [ -n "${started[$name]:-}" ]; then
            daemons+=" $(daemon_of "${started[$name]}" || true)"
            end_process "${started[$name]}"
        fi
        fusermount3 -uz "$CLUSTER/$name" || true
    done
    end_started
    # The daemon of a killed supervisor closes its open files. Without the cluster, it would wait for its deadline.
    for pid in $daemons; do until_ok 5 test ! -e "/proc/$pid/exe" || true; done
    cluster_remove
}

up() {
    cluster_start "$@"
}

host() {
    mkdir "$CLUSTER/$1"
    hosts+=("$1")
    start "$1" cv-fuse -c "$CLUSTER/curvine.yaml" "${@:2}" :/ "$CLUSTER/$1"
    until_ok 20 grep -q ': ready$' "$1.log"
}

# Writes the file f to :/b/saved through the host m. It keeps its written block until write-back resumes, since it was open until the pause.
upload_and_pause() { # OPTION... of the attachment
    mkdir store
    yes marked | head -c 3M >f
    c mount "file://$PWD/store" :/b "$@"
    host m
    python3 - "$CLUSTER" <<'END'
import os, subprocess, sys
with open(f"{sys.argv[1]}/m/b/saved", "wb", buffering=0) as file:
    file.write(open("f", "rb").read())
    os.fsync(file.fileno())
    for words in ["flush", "--open"], ["pause"]:
        subprocess.run(["cv", "--dir", sys.argv[1], "sync", *words, ":/b"], check=True)
END
    cmp f store/saved
}
