# Data sets, epochs and their requests, for tests of the catalog. Load it after own-cluster.

data_set() { # FILES DIRECTORIES [MAX_STALENESS [FLAG OF cv mount...]]
    files=$1 directories=$2 seed=0 store=$CLUSTER/store set=$CLUSTER/a/set
    [ -e "$CLUSTER/curvine.yaml" ] || up
    "$CV_TOOLS/cv-epoch" link "$store" "$files" "$directories"
    c mount "file://$store" :/set --param "max_staleness=${3:-1h}" "${@:4}"
    c load -r :/set
}

epoch() { # [TOP]
    CURVINE_CONFIG=$CLUSTER/curvine.yaml "$CV_TOOLS/cv-epoch" read "${1:-$set}" "$files" "$directories" $((++seed))
}

requests() {
    requests_of master lookup walk getattr getxattr readdir layout open close object_describe catalog_page catalog_renew \
        capability
}

opens() { requests_of master open; }
reads() { requests_of worker block_read block_open block_fill; }

costs() { # MOST COUNTER COMMAND...
    local before after spent
    before=$($2) || exit 1
    "${@:3}" || exit 1
    after=$($2) || exit 1
    spent=$((after - before))
    echo "$spent $2, $1 are allowed"
    [ $spent -le "$1" ]
}

# Two runs fill the catalog and get the permit. It needs long_leases: a client that loses its lease loses its catalog.
later_costs() { # MOST COUNTER COMMAND...
    "${@:3}" && "${@:3}" && steadily costs "$@"
}

# Waits until the catalog serves. That prepares a test, and bounds nothing.
warm() { until_ok 60 costs 0 opens epoch "$@"; }
master_has() { [ "$(master_metric "curvine_master_$1")" = "$2" ]; }

replace() { # FILE
    echo new >"$CLUSTER/new"
    mv "$CLUSTER/new" "$store/$1"
}

counted_host() { # NAME [OPTIONS]
    mount_port=$(free_port)
    host "$1" -s "fuse.http_port=$mount_port" "${@:2}"
}

mount_count() { metric_at "$mount_port" "curvine_fuse_$1"; }
