# Restarts of a mount's daemon: `load restart` after `load own-cluster`.

# The daemon that serves the mount NAME.
serving() { answer_of 20 daemon_of "${started[$1]}"; }

is_replaced() { daemon_of "${started[$1]}" | grep -vx "$2"; }

crash() { # NAME [SIGNAL]
    local pid
    pid=$(serving "$1")
    kill "-${2:-KILL}" "$pid"
    until_ok 20 is_replaced "$1" "$pid"
}

restart() { cv mount restart "$CLUSTER/$1" "${@:2}"; }

storm() { # RESTARTS KILLS FAILOVERS
    host a -s fuse.crashes_max=1000000
    PATH=$CV_TOOLS:$PATH "$CV_ROOT/tests/support/tools/restart-storm" "$CLUSTER" "$CLUSTER/a" "${started[a]}" "$@" 3>&-
    alive a
    cv umount "$CLUSTER/a"
    c fsck
}
