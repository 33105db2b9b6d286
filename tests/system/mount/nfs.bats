#!/usr/bin/env bats
# A mount that a real NFS server exports. Server and client have a network, a /run and an rpcbind of their own, so they find no service of the host.
# run-bats: 8 s
load ../lib
load ../own-cluster
load ../restart

URL=nfs://127.0.0.1/export

nfs() { timeout 20 nsenter --net --target "${started[nfs]}" "nfs-$1" "${@:2}"; }

serve() {
    local flusher= # Ganesha 6 wants a capability that a container may lack
    [[ $(ganesha.nfsd -v) == *"= V"[345].* ]] || flusher='allow_set_io_flusher_fail = true;'
    cat >ganesha.conf <<CONF
NFS_CORE_PARAM { Protocols = 3, 4; mount_path_pseudo = true; Enable_NLM = false; Enable_RQUOTA = false; Enable_UDP = false; $flusher }
NFSV4 { Graceless = true; RecoveryRoot = /run; Only_Numeric_Owners = true; DomainName = test; }
NFS_KRB5 { Active_krb5 = false; }
EXPORT {
    Export_Id = 1; Path = "$CLUSTER/a"; Pseudo = /export; Filesystem_Id = 1.1; Access_Type = RW; Squash = None; SecType = sys;
    Attr_Expiration_Time = 0;
    FSAL { Name = VFS; }
}
CONF
    start nfs unshare --net --mount --pid --fork --kill-child sh -c 'mount -t tmpfs none /run && ip link set lo up &&
        rpcbind && exec ganesha.nfsd -F -f "$PWD/ganesha.conf" -L STDERR -p /run/pid'
    until_ok 10 grep -q 'NFS SERVER INITIALIZED' nfs.log
}

@test "an NFS client lists, reads and writes, across restarts of the daemon and changes of other hosts" {
    needs_root "an NFS server"
    up
    host a
    host b
    head -c 3000001 /dev/urandom >content
    head -c 3000 content >small # nfs-cp of libnfs 4 cannot write more than 4 KiB by version 4
    mkdir "$CLUSTER/b/d"
    cp content "$CLUSTER/b/d/file"
    touch "$CLUSTER"/b/d/empty{1..500}
    serve
    [ "$(nfs ls "$URL/d?version=4" | wc -l)" = 501 ]
    nfs cat "$URL/d/file?version=4" | cmp - content
    nfs cp small "$URL/d/written?version=4"
    cmp small "$CLUSTER/b/d/written"
    nfs cp content "$URL/large?version=3"
    cmp content "$CLUSTER/b/large"
    restart a
    mv "$CLUSTER/b/d" "$CLUSTER/b/moved"
    nfs cat "$URL/moved/written?version=4" | cmp - small
    crash a
    rm "$CLUSTER/b/moved/file"
    run ! nfs cat "$URL/moved/file?version=4"
    nfs cp content "$URL/moved/again?version=3"
    cmp content "$CLUSTER/b/moved/again"
    nfs cat "$URL/moved/again?version=3" | cmp - content
    [ "$(nfs ls "$URL/moved?version=4" | wc -l)" = 502 ]
    stop nfs KILL
}
