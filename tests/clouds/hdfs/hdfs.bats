#!/usr/bin/env bats
# HDFS against Hadoop's own servers, on loopback: two NameNodes, a DataNode and HttpFS. `make hdfs` runs it.
# run-bats: 120 s

load ../../system/lib
load ../../system/stores
load ../../system/s3
load ../publish
load hadoop

httpfs() { hadoop httpfs -Dhttpfs.{home,config,log,temp}.dir="$PWD/conf" org.apache.hadoop.fs.http.server.HttpFSServerWebServer; }

setup_file() {
    s3_install
    plain_cluster
    hadoop_version=3.4.3 httpfs # that of 3.5.0 cannot rename a file to a name with &
    activate 0
}

at() { # HOSTS
    params=(--param user="$ME")
    uri=webhdfs://$1 store mkdir "test$BATS_TEST_NUMBER"
    uri=webhdfs://$1/test$BATS_TEST_NUMBER
    samples
}

rest() { # METHOD PATH?QUERY
    curl -sSfL -X "$1" "http://127.0.0.1:$ONE/webhdfs/v1/test$BATS_TEST_NUMBER/$2&user.name=$ME"
}

check_all() {
    store probe
    check_conditions
    check_attributes
    check_resuming
    check_renames
    for name in a a.b 'ü +;=,&?#%41'; do
        store put "names/$name/f" small
        holds "names/$name/f" small
    done
    [ "$(store list names/ | cut -d/ -f2 | paste -sd'|')" = 'a.b|a|ü +;=,&?#%41' ]
    [ "$(store list | wc -l)" = 9 ]
    refused EISDIR put names small
    before=$(identity small)
    store put small other
    refused STALE_IDENTITY --identity="$before" --length=3 get small
    rest GET 'large?op=OPEN' | cmp - large
    [[ $(rest GET '?op=LISTSTATUS')$(rest GET 'a?op=LISTSTATUS') != *curvine* ]]
}

@test "WebHDFS: conditions, attributes, resuming, renames, appends, names" {
    at "127.0.0.1:$ONE"
    check_all
}

@test "HttpFS: conditions, attributes, resuming, renames, appends, names" {
    at "127.0.0.1:$HTTPFS"
    check_all
}

@test "a write fails if HttpFS gives the file another name" {
    port=$(free_port)
    cp -r "$BATS_FILE_TMPDIR/conf" .
    sed -i "s/>$HTTPFS</>$port</" conf/httpfs-site.xml
    httpfs
    until_ok 120 curl -sf "http://127.0.0.1:$port/webhdfs/v1/?op=GETFILESTATUS&user.name=$ME"
    at "127.0.0.1:$port"
    store put plain small
    refused "attach the NameNodes" put "a&<>'\"b" small
    [ "$(keys)" = plain ]
}

@test "swebhdfs: the operations work with TLS to the NameNode and the DataNode" {
    at "127.0.0.1:$ONE"
    uri=swebhdfs://localhost:$(sed -n 's/^tls //p' "$BATS_FILE_TMPDIR/cluster.log")/test$BATS_TEST_NUMBER
    refused "give ca_file" check
    params+=(--param ca_file="$BATS_FILE_TMPDIR/ca.pem")
    uri=${uri/localhost/127.0.0.1} refused "subject name" check
    check_all
}

@test "users, permissions and quotas" {
    at "127.0.0.1:$ONE"
    store --attributes="600:$(id -u):$(id -g):0" put mine small
    params=(--param user=guest)
    refused "Permission denied" get mine
    refused EACCES probe
    params=(--param user="$ME")
    rest PUT '?op=SETQUOTA&namespacequota=2'
    refused ENOSPC put more small
}

@test "a storm of resets, 503s, truncated, lost and duplicated responses" {
    port=$(free_port)
    start proxy "$CV_ROOT/tests/s3/fault-proxy" --listen "$port" --to "$ONE" --storm "${SEED:-1}"
    at "127.0.0.1:$port"
    check_conditions
    check_resuming
    check_renames
}

@test "a sweep finds the temporary files of killed writers among other names, and leaves those of other writes" {
    at "127.0.0.1:$ONE"
    names() { rest GET "$1?op=LISTSTATUS" | jq -r '.FileStatuses.FileStatus[].pathSuffix'; }
    killed_put() { # TAG KEY
        port=$(free_port)
        start "proxy$port" "$CV_ROOT/tests/s3/fault-proxy" --listen "$port" --to "$ONE" --path op=RENAME --reset --count 1000
        start "put$port" "$CV_TOOLS/cv-ufs" "${params[@]}" --deadline 600 --tag="$1" "webhdfs://127.0.0.1:$port/test$BATS_TEST_NUMBER" put "$2" small
        until_ok 60 grep -q hurt "proxy$port.log"
        end_process "${started[put$port]}"
    }
    for server in "$ONE" "$HTTPFS"; do
        for name in .a .b .c .d z; do store mkdir "$server/$name"; done
        killed_put 8 "$server/f"
        names "$server" >before
        killed_put 7 "$server/f"
        killed_put 7 "$server/f"
        [ "$(names "$server" | grep -c curvine)" = 3 ]
        for key in "$server/f" top missing/f; do uri=webhdfs://127.0.0.1:$server/test$BATS_TEST_NUMBER store --tag=7 sweep "$key"; done
        names "$server" | diff before -
    done
}

@test "a part that reaches the DataNode after its upload was aborted leaves nothing" {
    at "127.0.0.1:$ONE"
    id=$(store begin f)
    port=$(free_port)
    start proxy "$CV_ROOT/tests/s3/fault-proxy" --listen "$port" --to "$ONE" --path op=CREATE \
        --then "$CV_TOOLS/cv-ufs ${params[*]} --upload=$id $uri abort f"
    uri=${uri/:$ONE/:$port} refused UPLOAD_GONE --upload="$id" --share --offset=0 --length=$PART put f large
    [[ $(rest GET '?op=LISTSTATUS') != *curvine* ]]
}

@test "what an fs attachment writes arrives in HDFS" {
    at "127.0.0.1:$ONE"
    cluster_start --capacity 1GiB
    cv --dir c mount --mode fs "$uri" :/h "${params[@]}" --param part_size=5MiB --param fence=1s
    cv --dir c fs mkdir :/h/d
    cv --dir c fs put small large :/h/d
    cv --dir c sync flush --timeout 2m
    cv --dir c fs mv :/h/d :/h/e
    cv --dir c fs rm :/h/e/small
    cv --dir c sync flush --timeout 2m
    [ "$(keys)" = "e/ e/large" ]
    rest GET 'e/large?op=OPEN' | cmp - large
}

@test "HDFS judges new names, links and exclusive renames, and If-Match is refused" {
    at "127.0.0.1:$ONE"
    store_lacks=if-match check_publishing
}

@test "cv copy from a bucket and back keeps what both can hold, says what it drops, and verifies" {
    at "127.0.0.1:$ONE"
    hdfs=$uri
    s3_start data
    (umask 077 && printf '%s\n' "${s3_params[@]}" | grep '=' >s3.params && printf '%s\n' user="$ME" part_size=5MiB >hdfs.params)
    uri=s3://data params=("${s3_params[@]}")
    for file in small large; do
        store --description=$'cache-control: max-age=7\n' --attributes=640:0:0:1700000000250000000 --xattr=user.a=b put own/d/$file $file
    done
    cluster_start --capacity 1GiB
    there=(cv --dir c copy s3://data/own "$hdfs" --from-param-file s3.params --to-param-file hdfs.params --preserve)
    run -0 "${there[@]}" --checksum
    has "cannot hold cache-control"
    run -0 "${there[@]}" --dry-run
    lacks "would copy"
    rest PUT 'd/small?op=MODIFYACLENTRIES&aclspec=user:bob:r--'
    run -0 cv --dir c copy "$hdfs" s3://data/back --from-param-file hdfs.params --to-param-file s3.params --preserve --checksum
    has "cannot hold the ACL"
    for file in small large; do
        rest GET "d/$file?op=OPEN" | cmp - $file
        holds back/d/$file $file
        diff <(store describe own/d/$file | grep meta- | sort) <(store describe back/d/$file | grep meta- | sort)
    done
}

@test "symlinks and extended attributes come back, in listings and by name" {
    at "127.0.0.1:$ONE"
    cluster_start --capacity 1GiB
    mkdir m
    cv --dir c mount :/ m 3>&-
    cv --dir c mount --mode fs "$uri" :/h "${params[@]}"
    mkdir m/h/d
    touch m/h/d/{1..40}
    ln -s '../ü b' m/h/d/link
    setfattr -n user.bytes -v 0x00ff0a m/h/d/40
    setfattr -n user.empty m/h/d
    cv --dir c sync flush --timeout 2m
    cv --dir c mount --mode fs "$uri" :/listed "${params[@]}"
    cv --dir c mount "$uri" :/named "${params[@]}" --param attributes=metadata
    for top in listed named; do
        [ "$(readlink "m/$top/d/link")" = '../ü b' ]
        [ "$(getfattr -d -e hex "m/$top/d/40" | grep '^user')" = user.bytes=0x00ff0a ]
        [ "$(getfattr -d "m/$top/d" | grep '^user')" = 'user.empty=""' ]
    done
    cv --dir c mount "$uri" :/plain "${params[@]}" --param attributes=none
    [ "$(cat m/plain/d/link)" = '../ü b' ]
}

@test "mv renames a file that is still being written, and no change costs an ACL, an xattr or the replication" {
    at "127.0.0.1:$ONE"
    rights() { for name in "$@"; do rest GET "$name?op=GETACLSTATUS" && rest GET "$name?op=GETXATTRS&xattr.name=user.theirs&encoding=hex" &&
        rest GET "$name?op=GETFILESTATUS" | jq .FileStatus.replication; done; }
    number() { rest GET "$1?op=GETFILESTATUS" | jq .FileStatus.fileId; }
    for name in moved edited d/f; do store --attributes=600:4321:4321:0 put $name small; done
    rest PUT 'edited?op=SETREPLICATION&replication=2'
    rest PUT 'edited?op=SETOWNER&owner=stranger&group=strangers'
    rest PUT 'd?op=MODIFYACLENTRIES&aclspec=default:user:bob:r-x'
    for name in moved edited d; do
        rest PUT "$name?op=MODIFYACLENTRIES&aclspec=user:bob:r--"
        rest PUT "$name?op=SETXATTR&xattr.name=user.theirs&xattr.value=0x01&flag=CREATE"
    done
    rights moved edited d >before
    numbers=$(number moved && number d/f)
    cluster_start --capacity 1GiB
    mkdir m
    cv --dir c mount --rw "$uri" :/h "${params[@]}"
    cv --dir c mount :/h m 3>&-
    mv m/moved m/moved2
    mv m/d m/e
    chmod 640 m/e/f
    touch -d @1000 m/e/f
    echo more >>m/edited
    cv --dir c sync flush --timeout 2m
    rights moved2 edited e | diff before -
    [ "$(number moved2 && number e/f)" = "$numbers" ]
    [ "$(store attributes e/f | cut -d' ' -f1-4)" = "640 4321 4321 1000000000000" ]
    cmp m/e/f small

    cv --dir c mount --rw "webhdfs://127.0.0.1:$ONE/open" :/open "${params[@]}"
    cv --dir c fs mv :/open/log :/open/log.1
    [ "$(curl -sSfL "http://127.0.0.1:$ONE/webhdfs/v1/open/log.1?op=OPEN&user.name=$ME")" = "first second" ]
}

@test "a directory that is removed and made again has the ACL and the attributes of a new one" {
    at "127.0.0.1:$ONE"
    rights() { for name in "$@"; do rest GET "$name?op=GETACLSTATUS" | jq -c .AclStatus.entries && rest GET "$name?op=GETXATTRS"; done; }
    for name in d team/d; do
        rest PUT "$name?op=MKDIRS"
        rest PUT "$name?op=MODIFYACLENTRIES&aclspec=user:bob:rwx,default:user:bob:rwx"
        rest PUT "$name?op=SETXATTR&xattr.name=user.theirs&xattr.value=0x01&flag=CREATE"
    done
    rest PUT 'team?op=MODIFYACLENTRIES&aclspec=default:user:eve:r-x'
    cluster_start --capacity 1GiB
    cv --dir c mount --mode fs "$uri" :/h "${params[@]}"
    cv --dir c sync pause :/h
    cv --dir c fs rm -r :/h/d :/h/team/d
    cv --dir c fs mkdir :/h/{d,team/d,fresh,team/fresh}
    cv --dir c sync resume :/h
    cv --dir c sync flush --timeout 2m
    rights team/fresh | grep eve
    diff <(rights fresh team/fresh) <(rights d team/d)
}

@test "a mount reads on when the other NameNode takes over" {
    at "127.0.0.1:$(free_port),127.0.0.1:$TWO,127.0.0.1:$ONE"
    store put d/large large
    store put small small
    cluster_start --capacity 1GiB
    cv --dir c mount "$uri" :/h "${params[@]}"
    cv --dir c fs cat :/h/small | cmp - small
    activate 1
    cv --dir c fs cat :/h/d/large | cmp - large
    store put after large
    holds after large
    uri=webhdfs://127.0.0.1:$ONE refused "no NameNode is active" --deadline=5 check
    activate 0
}

@test "a removed extended attribute leaves HDFS, and those of other programs stay" {
    at "127.0.0.1:$ONE"
    names() { rest GET "$1?op=GETXATTRS&encoding=hex" | jq -r '[.XAttrs[].name] | sort | join(" ")'; }
    for name in {shown,hidden}/{d,f}; do
        if [[ $name = */d ]]; then rest PUT "$name?op=MKDIRS"; else rest PUT "$name?op=CREATE"; fi
        rest PUT "$name?op=SETXATTR&xattr.name=user.theirs&xattr.value=0x01&flag=CREATE"
    done
    cluster_start --capacity 1GiB
    mkdir m
    cv --dir c mount :/ m 3>&-
    cv --dir c mount --mode fs "$uri/shown" :/shown "${params[@]}"
    cv --dir c mount --mode fs "$uri/hidden" :/hidden "${params[@]}" --param attributes=none
    setfattr -n user.ours -v 1 m/{shown,hidden}/{d,f}
    cv --dir c sync flush --timeout 2m
    [ "$(names shown/d)" = "user.ours user.theirs" ]
    for name in {shown,hidden}/{d,f}; do rest PUT "$name?op=SETXATTR&xattr.name=user.late&xattr.value=0x01&flag=CREATE"; done
    setfattr -x user.ours m/{shown,hidden}/{d,f}
    cv --dir c sync flush --timeout 2m
    for name in {shown,hidden}/{d,f}; do [ "$(names "$name")" = "user.late user.theirs" ]; done
}
