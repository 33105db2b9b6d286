#!/usr/bin/env bats
# Mounts at the same path in several mount namespaces.
# run-bats: 3 s
load ../lib
load ../own-cluster

@test "cv mount restart and cv umount leave a container's newer mount at the same path alone" {
    needs_root "a mount namespace"
    up
    host a
    start inner unshare --mount sh -c 'umount -l "$0" && exec "$@" "$0"' "$CLUSTER/a" cv-fuse -c "$CLUSTER/curvine.yaml" :/
    until_ok 20 grep -q ': ready$' inner.log
    daemon=$(daemon_of "${started[inner]}")
    [ "$(cv mount restart "$CLUSTER/a" --json | jq '.[0].pid')" = "${started[a]}" ]
    cv umount --force "$CLUSTER/a"
    [ "$(daemon_of "${started[inner]}")" = "$daemon" ]
    mkdir "/proc/${started[inner]}/root$CLUSTER/a/made"
    c fs stat :/made
    stop inner
}
