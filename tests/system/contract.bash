# The cluster and the variables that the rows of contract.txt use. Load it after lib and live.

setup_file() {
    live_up --capacity 256MiB
    NOBODY=127.0.0.1:$(free_port)
    export NOBODY OWNER=$UID HOST=$HOSTNAME NODE=1234 JOB=1
    mkdir "$CLUSTER"/{bucket,empty}
    seq 20000 >"$CLUSTER/bucket/file"
    printf 'log:\n  level: warn\n' >"$CLUSTER/other.yaml"
}

teardown() {
    rm -f changing
    [ ! -e "$CLUSTER/3" ] || cv local down --dir "$CLUSTER/3" 2>/dev/null 3>&-
}

contract() {
    "$CV_ROOT/tests/support/tools/contract" "$1" 3>&-
}
