# run-bats: 15 s
# A host serves one cluster: whatever makes a data directory looks at all of them first, and changes nothing when one is
# another cluster's.
load ../lib

A=0f8fad5b-d9cb-469f-a165-70867728950e
B=7c9e6679-7425-40de-944b-e07fc1f90ae7

config() {
    printf '%s\n' "cluster:" "  run_dir: $PWD" "journal:" "  dir: $PWD/journal" "master:" "  dir: $PWD/master" "worker:" \
        "  dirs: ['[SSD:300MiB]$PWD/worker']" >curvine.yaml
}

@test "whose a data directory is says its program, also while it runs" {
    config
    run -4 cv-journal whose --config curvine.yaml
    run -4 cv-master --config curvine.yaml whose
    run -4 cv-worker --config curvine.yaml whose
    cv-journal format --config curvine.yaml --cluster $A --single
    cv-master --config curvine.yaml format --cluster $A
    cv-worker --config curvine.yaml format --cluster $A
    start journal cv-journal --config curvine.yaml --set journal.http_port=0
    until_ok 10 test -S journal.sock
    [ "$(cv-journal whose --config curvine.yaml)" = $A ]
    [ "$(cv-master --config curvine.yaml whose)" = $A ]
    [ "$(cv-worker whose --config curvine.yaml --dir worker)" = $A ]
}

@test "no tool makes a data directory of one cluster beside that of another" {
    config
    cv-master --config curvine.yaml format --cluster $A
    echo "nonsense: [" >broken.yaml
    CURVINE_CONFIG=$PWD/broken.yaml run -1 cv-journal format --config curvine.yaml --cluster $B --single
    has "cv-master has data of cluster $A in $PWD/master"
    has "Nothing was changed"
    run -1 cv-journal join --config curvine.yaml --cluster $B
    has "cluster $A"
    run -1 cv-worker --config curvine.yaml format --cluster $B
    has "cv-master has data of cluster $A in $PWD/master"
    run -1 cv-master --config curvine.yaml format --cluster $B
    has "it belongs to cluster $A"
    [ ! -e journal ]
    [ ! -e worker ]
    # Another place than the configuration's is none of this host's parts.
    cv-worker --config curvine.yaml format --cluster $B --dir elsewhere
    cv-journal format --config curvine.yaml --cluster $A --single
    run -1 cv-journal format --config curvine.yaml --cluster $A --single
    has "of cluster $A"
}

@test "cv cluster init formats nothing beside data of another cluster, and goes on with what is here" {
    needs_root "a /var/lib of its own"
    config
    cv-journal format --config curvine.yaml --cluster $A --single
    cv-master --config curvine.yaml format --cluster $A
    on_host() { unshare --mount bash -euc "mount -t tmpfs none /var/lib; mkdir /var/lib/curvine; $1"; }
    run -1 on_host "cv --config curvine.yaml cluster init --cluster-id $B || { s=\$?; ls -A /var/lib/curvine | sed 's/^/made: /'; exit \$s; }"
    has "cv-journal  $PWD/journal: data of cluster $A"
    has "cv-master   $PWD/master: data of cluster $A"
    has "try: cv cluster init without --cluster-id"
    lacks "made:"
    [ ! -e worker ]
    # Files that are nobody's, as they are: refused before anything is made.
    mkdir worker && echo mine >worker/notes
    run -1 on_host "cv --config curvine.yaml cluster init"
    has "cv-worker   $PWD/worker: files that it did not make"
    rm worker/notes
    mkdir worker/lost+found
    run -0 on_host "cv --config curvine.yaml cluster init --open; cat /var/lib/curvine/cluster-id"
    has "cluster $A"
    [ "$(cv-worker --config curvine.yaml whose)" = $A ]
}

@test "cv local up takes no directory that holds somebody's data" {
    mkdir here
    cv-worker format --cluster $A --dir here/worker
    run -1 cv local up --dir here
    has "'$PWD/here/worker' holds data of cluster $A"
    [ "$(ls here)" = worker ]
    [ "$(cv-worker whose --dir here/worker)" = $A ]
}

@test "cv restore begins no new cluster beside a worker of the old one" {
    config
    cv-worker --config curvine.yaml format --cluster $A
    mkdir backup
    run -1 cv --config curvine.yaml restore backup
    lacks "cluster $A" # what is wrong with the backup comes first
    CLUSTER=$PWD/c cluster_start --capacity 300MiB
    CURVINE_LOCAL=$PWD/c cv backup "$PWD/good"
    CURVINE_LOCAL=$PWD/c cv local down
    run -1 cv --config curvine.yaml restore good
    has "cv-worker has data of cluster $A in $PWD/worker"
    [ ! -e journal ]
    [ ! -e master ]
    mv worker away
    cv --config curvine.yaml restore good
}
