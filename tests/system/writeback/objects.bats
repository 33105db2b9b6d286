#!/usr/bin/env bats
# A change takes from an object only what the user asked for, and services are taken as they are. The bucket is tests/s3/mock-s3.
# run-bats: 80 s, long

load ../lib
load ../mock
load ../s3
load ../stores
load ../writeback

plant() { # KEY FILE [HEADER...]
    local header headers=()
    for header in "${@:3}"; do headers+=(-H "$header"); done
    curl -sSf -X PUT --data-binary "@$2" "${headers[@]}" "$s3_endpoint/data/$1"
}

header() { curl -sSfI "$s3_endpoint/data/$1" | tr -d '\r' | sed -n "s/^$2: //p"; }

# All that is not ours to change.
foreign() {
    curl -sSfI "$s3_endpoint/data/$1" | grep -vE '^(etag|content-length|x-amz-meta-(cv-write|mtime|mode|uid|gid)):' | sort
    curl -sSf "$s3_endpoint/data/$1?tagging" "$s3_endpoint/data/$1?acl"
}

PROTECTED=('x-amz-server-side-encryption: aws:kms' 'x-amz-server-side-encryption-aws-kms-key-id: payroll' 'x-amz-storage-class: STANDARD_IA'
    'content-type: text/x-own' 'cache-control: no-store' 'expires: 0' 'x-amz-meta-team: web' 'x-amz-meta-empty;' 'x-amz-tagging: a=b%20%26c&d='
    'x-amz-grant-read: id="bob", uri="http://groups/all"' 'x-amz-grant-full-control: id="owner"')

@test "mv, touch, chmod, an append, a rewrite and cv copy keep encryption, class, ACL, tags and headers" {
    mock_start s3
    samples
    for key in moved touched appended rewritten dir/; do plant $key "$([ $key = dir/ ] && echo /dev/null || echo small)" "${PROTECTED[@]}"; done
    plant large large "${PROTECTED[@]}"
    plant full small "x-amz-meta-notes: $(printf %02040d 0)"
    foreign moved >before
    grep -q bob before
    attach --rw --param part_size=5MiB
    mv m/moved m/moved2
    mv m/full m/full2
    touch m/touched
    echo more >>m/appended
    echo more >>m/large
    echo new >m/rewritten
    chmod 700 m/dir
    mv m/dir m/dir2
    saved
    c copy s3://data/moved2 s3://data/copy/ "${s3_params[@]}"
    for key in moved2 touched appended large rewritten dir2/ copy/moved2; do foreign $key | diff before -; done
    [ "$(header full2 x-amz-meta-notes)" = "$(printf %02040d 0)" ]
    [ -z "$(header moved2 x-amz-meta-mode)" ]
    [ "$(header dir2/ x-amz-meta-mode)" = 040700 ]

    chmod 600 m/full2
    until_ok 20 count_is blocked 1
    run -3 c sync errors
    has "no room for more metadata"
}

@test "tags that another program sets between two of our appends stay" {
    s3_start data
    attach --rw
    for key in first second; do
        echo 1 >m/$key
        echo 2 >>m/$key
        s3_curl "data/$key?tagging=" -X PUT --data-binary '<Tagging><TagSet><Tag><Key>a</Key><Value>blue</Value></Tag></TagSet></Tagging>'
        echo 3 >>m/$key
        s3_curl "data/$key?tagging=" | grep blue
    done
}

@test "without the right to read tags, no object loses them unless the user accepts that" {
    s3_start data
    echo first | s3_put data tagged -
    s3_curl "data/tagged?tagging=" -X PUT --data-binary '<Tagging><TagSet><Tag><Key>a</Key><Value>blue</Value></Tag></TagSet></Tagging>'
    s3_proxy --path tagging --rules rules
    s3_params[1]=endpoint=$s3_proxy_endpoint
    attach --rw
    echo "--method GET --status 403 --code AccessDenied" >rules
    run -1 c mount --rw s3://data :/new "${s3_params[@]}"
    has "s3:GetObjectTagging"
    c mount --rw s3://data :/new "${s3_params[@]}" --param tags=none
    echo ours >ours
    for _ in 1 2; do cp ours m/ours; done
    run -1 cp ours m/tagged
    has "Permission denied"
    rm rules
    saved
    s3_get data tagged | cmp - ours
    s3_curl "data/tagged?tagging=" | grep blue
}

@test "--rw refuses a store without conditional writes, unless the user accepts that" {
    mock_start s3
    up
    for uri in gs://data oss://data; do
        place=("${s3_params[@]}" --param addressing=path)
        run -1 c mount --rw $uri :/rw "${place[@]}"
        has "accept this with --param conditions="
        c mount --mode fs $uri :/fs "${place[@]}"
        c mount --rw $uri :/rw "${place[@]}" --param conditions=none
        for path in :/fs :/rw; do c umount $path; done
    done
    echo x >x
    plant x x
    c mount gs://data :/read "${s3_params[@]}"
    run -1 c mount update --rw :/read
    has "accept this with --param conditions="
    c mount update --rw :/read --param conditions=none
}

@test "a default attachment shows the symlinks and modes that Curvine has stored, and samples any other bucket" {
    seq -f data/%04g 300 >objects
    mock_start s3 --objects objects
    up
    c mount s3://data :/foreign "${s3_params[@]}"
    [ "$(c fs ls -l :/foreign/data | grep -c rw-r--r--)" = 300 ]
    (($(grep -c ^HEAD s3.log) <= 9))
    attach --mode fs
    mkdir m/runs
    (umask 077 && echo secret >m/runs/private)
    ln -s private m/runs/link
    c umount m
    c umount --wait :/s
    for prefix in "" /runs; do
        c mount s3://data$prefix :/read "${s3_params[@]}"
        run -0 c fs ls -lR :/read
        has lrwxrwxrwx
        has -rw-------
        c umount :/read
    done
}

@test "a copy to another service keeps headers and tags, and never decrypts by default" {
    mock_start first
    samples
    plant from/a small "${PROTECTED[@]}"
    from=("${s3_params[@]/#--param/--from-param}")
    mock_start second
    up
    run ! c copy s3://data/from s3://data/to "${from[@]}" "${s3_params[@]/#--param/--to-param}"
    has "encrypted with a KMS key"
    [ -z "$(store --recursive list)" ]
    c copy s3://data/from s3://data/to "${from[@]}" "${s3_params[@]/#--param/--to-param}" --to-param encryption_key=theirs
    run -0 foreign to/a
    for kept in "key-id: theirs" text/x-own no-store "team: web" "b &amp;c"; do has "$kept"; done
}

@test "new objects get a content type, and the encryption, class, ACL and tags that a bucket demands" {
    mock_start s3 --demand x-amz-request-payer=requester --demand x-amz-server-side-encryption=aws:kms --demand x-amz-acl=private \
        --demand x-amz-server-side-encryption-aws-kms-key-id=k --demand x-amz-storage-class=ONEZONE_IA --demand 'x-amz-tagging=a=b%20c&d='
    samples
    refused AccessDenied put a small
    for bad in encryption=rot13 'encryption_key=a b' storage_class=GLACIER acl=open tags=a requester_pays=maybe; do
        refused "${bad%=*} '${bad#*=}': expected" --param="$bad" check
    done
    params+=(--param requester_pays=yes --param encryption_key=k --param acl=private --param storage_class=ONEZONE_IA --param 'tags=a=b c,d=')
    store probe
    store put large large
    holds large large
    mock_start plain
    store put Page.HTML small
    store put page.tmp small
    store --base="$(identity page.tmp):page.tmp" copy page.json
    [ "$(header Page.HTML content-type) $(header page.tmp content-type) $(header page.json content-type)" = \
        "text/html application/octet-stream application/json" ]
}

@test "an object that is stored with gzip is read as stored, or not at all" {
    seq 100000 | gzip >rows.gz
    for how in honest always; do
        mock_start $how --unpack $how
        plant rows rows.gz 'content-encoding: gzip'
        whole=(--identity="$(stat -c %s rows.gz):$(md5sum <rows.gz | cut -c-32)" --length="$(stat -c %s rows.gz)")
        if [ $how = honest ]; then
            store "${whole[@]}" get rows | cmp - rows.gz
            holds rows rows.gz
            store --base="$(identity rows):rows" copy twin
            holds twin rows.gz
        else
            refused "may unpack it" "${whole[@]}" get rows
            lacks 1000
        fi
    done
}

@test "conditions without quotes, a race at the end of an upload, and parts that need their MD5" {
    mock_start s3 --bare-etags --race --locked
    samples
    CV_TEST_BOUNDS=least store --identity=none put large large
    holds large large
    grep -q ' 409$' s3.log
    run -0 curl -s "$s3_endpoint/data?uploads"
    lacks UploadId
    check_conditions
    params+=(--param conditions=put+delete)
    check_conditions
}

@test "an archived object: a load says why it fails, rm deletes it, and a rename can be taken back" {
    mock_start s3
    samples
    for key in removed renamed; do plant $key large 'x-amz-storage-class: GLACIER'; done
    up
    c mount s3://data :/s "${s3_params[@]}" --mode fs
    c trash keep :/s 24h
    c mount :/s m
    run ! c load :/s/removed
    has "the object is archived"
    rm m/removed
    mv m/renamed m/other
    until_ok 20 sh -c 'cv --dir c sync errors | grep -q :/s/other'
    mv m/other m/renamed
    c sync retry :/s
    until_ok 20 count_is pending 0
    [ "$(store list | cut -d' ' -f4)" = renamed ]
    run -0 c trash ls :/s
    lacks removed
    c fsck
}

@test "a refused attachment leaves no test object, or says so" {
    mock_start s3
    up
    s3_proxy --method DELETE --count 1000 --status 403 --code AccessDenied
    run -1 c mount s3://data :/s --rw "${s3_params[@]:2}" --param endpoint="$s3_proxy_endpoint"
    has "nothing was changed"
    run ! grep ^PUT s3.log
}

@test "what s3fs wrote is read as it means it, also by name and read-only, and mv leaves it so" {
    mock_start s3
    printf target >text
    plant target text 'x-amz-meta-mode: 33152' 'x-amz-meta-mtime: 1700000000' 'x-amz-meta-xattr: %7B%22user.a%22%3A%22eA%3D%3D%22%7D'
    plant link text 'x-amz-meta-mode: 41471'
    plant sticky/ /dev/null 'x-amz-meta-mode: 41777'
    attach --param attributes=metadata
    [ "$(readlink m/link) $(stat -c '%a %Y' m/target) $(stat -c %a m/sticky)" = "target 600 1700000000 1777" ]
    [ "$(getfattr --only-values -n user.a m/target)" = x ]
    c mount s3://data :/plain "${s3_params[@]}" --rw --param attributes=none
    c fs mv :/plain/link :/plain/link2
    c fs mv :/plain/target :/plain/target2
    [ "$(header link2 x-amz-meta-mode) $(header target2 x-amz-meta-mode)" = "41471 33152" ]
    [ -n "$(header target2 x-amz-meta-xattr)" ]
}

odd_attributes() { # DIRECTORY
    (cd "$1" && stat -c '%n %a %.9Y' -- * && getfattr -d -e hex -- *)
}

check_round_trip() { # ARGUMENT... of cv mount
    up
    c mount --mode fs "$@" :/s
    c mount :/s m
    for time in 0 -1.25 1 5000000000.5; do touch -d "@$time" "m/at$time"; done
    touch m/names
    for name in 'a:b,c' 'q\"x' gone; do setfattr -n "user.$name" -v 0x00ff m/names; done
    [ "$(id -u)" != 0 ] || chmod 0 m/at1
    saved
    setfattr -x user.gone m/names
    odd_attributes m >before
    c umount m
    c umount --wait -y :/s
    c mount --rw "$@" :/s
    c mount :/s m
    odd_attributes m | diff before -
}

@test "odd times, modes and names of attributes come back from a bucket" {
    mock_start s3
    check_round_trip s3://data "${s3_params[@]}"
}

@test "odd times, modes and names of attributes come back from a directory" {
    mkdir store
    check_round_trip "file://$PWD/store"
}

@test "in a bucket, extended attributes that another program has set or removed stay so" {
    plant_with() { plant f /dev/null "x-amz-meta-xattr: $(jq -rn "$1"' | with_entries(.key |= "user." + . | .value |= @base64) | @uri')"; }
    mock_start s3
    plant_with '{gone: 1, shared: 1, dropped: 1}'
    attach --mode fs
    getfattr -n user.dropped m/f
    plant_with '{gone: 1, shared: 2, late: 2}'
    setfattr -x user.gone m/f
    setfattr -n user.new -v 1 m/f
    saved
    run printf %b "$(header f x-amz-meta-xattr | sed 's/%/\\x/g')"
    [ "$(jq -cS 'map_values(@base64d)' <<<"$output")" = '{"user.late":"2","user.new":"1","user.shared":"2"}' ]
}

overwrite() { # PATH [CONTENT]
    echo "${2:-new}" | CURVINE_CONFIG=c/curvine.yaml "$CV_TOOLS/cv-library" overwrite "$1" 0
}

# Changes DIRECTORY/d/f, and prints its last name.
change_in_order() { # ORDER DIRECTORY
    local d=$2/d
    case $1 in
    once) overwrite "$d/f" && echo d/f ;;
    twice) overwrite "$d/f" between && overwrite "$d/f" && echo d/f ;;
    then-rename) overwrite "$d/f" && c fs mv ":$d/f" ":$d/g" && echo d/g ;;
    then-take-directory) overwrite "$d/f" && c fs mv ":$d/f" ":$2/x" && c fs rm -r ":$d" >&2 && c fs mv ":$2/x" ":$d" && echo d ;;
    after-rename) c fs mv ":$d/f" ":$d/g" && overwrite "$d/g" && echo d/g ;;
    then-rename-directory) overwrite "$d/f" && c fs mv ":$d" ":$2/e" && echo e/f ;;
    then-there-and-back) overwrite "$d/f" && c fs mv ":$d/f" ":$d/g" && c fs mv ":$d/g" ":$d/f" && echo d/f ;;
    after-there-and-back) c fs mv ":$d/f" ":$d/g" && c fs mv ":$d/g" ":$d/f" && overwrite "$d/f" && echo d/f ;;
    esac
}

# Each order has a directory of its name in a bucket and in a file:// store. One difference shows all that went wrong.
check_overwrites() { # ORDER...
    local order top key
    mock_start s3
    for order in "$@"; do
        mkdir -p "store/$order/d"
        echo old >"store/$order/d/f"
        plant "$order/d/f" "store/$order/d/f" "${PROTECTED[@]}"
    done
    foreign "$1/d/f" >before
    grep -q bob before
    up
    c mount --mode fs s3://data :/bucket "${s3_params[@]}"
    c mount --mode fs "file://$PWD/store" :/store
    c fs find :/ >imported
    setfattr -n user.theirs -v kept store/*/d/f
    for top in bucket store; do
        c trash keep :/$top 0
        for order in "$@"; do
            c sync pause :/$top
            key=$(change_in_order "$order" "/$top/$order")
            echo "$top/$order/$key new kept" >>wanted
            c sync resume :/$top
            c sync flush --timeout 60s
        done
    done >changes.log
    for key in $(curl -sSf "$s3_endpoint/data?list-type=2" | grep -oP '<Key>\K[^<]*'); do
        [ "$key" != then-rename-directory/e/ ] || continue # any renamed directory gets an object
        echo "bucket/$key $(curl -sSf "$s3_endpoint/data/$key") $(foreign "$key" | cmp -s before - && echo kept)"
    done >got
    find store -type f -o -empty | while read -r key; do
        echo "$key $(cat "$key") $(getfattr --only-values -n user.theirs "$key")"
    done >>got
    diff <(sort wanted) <(sort got)
}

@test "a published overwrite keeps the headers and extended attributes of other programs" {
    check_overwrites once
}

@test "a published overwrite keeps headers and extended attributes through renames and a second overwrite before its upload" {
    check_overwrites twice then-rename then-take-directory after-rename then-rename-directory then-there-and-back after-there-and-back
}

attach_paused() {
    up
    c mount --mode fs s3://data :/bucket "${s3_params[@]}"
    c fs find :/ >imported
    c sync pause :/bucket
}

@test "a renamed file inherits nothing from another program's object under its old name" {
    mock_start s3
    echo old >old
    echo theirs >theirs
    plant f old
    attach_paused
    overwrite /bucket/f
    c fs mv :/bucket/f :/bucket/g
    plant f theirs 'x-amz-meta-team: strangers'
    c sync resume :/bucket
    c sync flush --timeout 60s
    [ "$(curl -sSf "$s3_endpoint/data/g" "$s3_endpoint/data/f" | xargs)" = "new theirs" ]
    [ -z "$(header g x-amz-meta-team)" ]
}

has_new() { [ "$(curl -sf "$s3_endpoint/data/$1" | head -c 3)" = new ]; }
is_archived() { [ "$(header "$1" x-amz-storage-class)" = GLACIER ]; }

@test "a large overwrite of an archived object arrives in a renamed directory" {
    mock_start s3
    echo old >old
    plant d/f old 'x-amz-storage-class: GLACIER'
    attach_paused
    overwrite /bucket/d/f "$(seq 3000000)"
    c fs mv :/bucket/d :/bucket/e
    c sync resume :/bucket
    until_ok 60 is_archived e/f
    c sync flush --timeout 60s
    [ "$(header e/f content-length)" = "$(seq 3000000 | wc -c)" ]
}

shows_archived() { c sync errors | grep -qi archived; }

@test "swapped overwrites of archived objects show the error, and a new file frees them" {
    mock_start s3
    echo old >old
    for key in f g; do plant $key old 'x-amz-storage-class: GLACIER'; done
    attach_paused
    for key in f g; do overwrite /bucket/$key newer; done
    c fs mv :/bucket/f :/bucket/t
    c fs mv :/bucket/g :/bucket/f
    c fs mv :/bucket/t :/bucket/g
    c sync resume :/bucket
    until_ok 30 shows_archived
    overwrite /bucket/f.new
    c fs mv :/bucket/f.new :/bucket/f
    until_ok 60 has_new f
    [ "$(header g content-length)" = 6 ]
}

@test "an overwrite arrives although the bucket refuses to stage the old object" {
    mock_start s3
    echo old >old
    plant f old 'x-amz-meta-team: web'
    s3_proxy --method PUT --path curvine-staging --count 1000000 --status 403 --code AccessDenied
    s3_params=("${s3_params[@]:2}" --param endpoint="$s3_proxy_endpoint")
    attach_paused
    overwrite /bucket/f
    c fs mv :/bucket/f :/bucket/g
    overwrite /bucket/f
    plant g old # holds the upload back
    c sync resume :/bucket
    until_ok 30 grep -q 'PUT.*curvine-staging' proxy.log
    curl -sSf -X DELETE "$s3_endpoint/data/g"
    until_ok 90 has_new g
    until_ok 90 has_new f
    [ "$(header g x-amz-meta-team)" = web ]
}

# The user 1234 may read, the group may not.
ACL=0x0200000001000600ffffffff02000400d204000004000000ffffffff10000400ffffffff20000000ffffffff

@test "in a directory, mv is a rename, attributes are set in place, and a new content keeps the ACL" {
    mkdir -p store/d
    for name in log edited d/f; do echo before >store/$name; done
    touch store/empty
    for name in log edited empty d; do
        setfattr -n system.posix_acl_access -v $ACL store/$name
        setfattr -n user.theirs -v 1 store/$name
    done
    chmod u+x store/d
    rights() { for name in "$@"; do stat -c '%a %u' "store/$name" && getfattr -d -m 'theirs|acl' "store/$name" | tail -n +2; done; }
    rights log edited empty d >before
    inodes=$(stat -c %i store/{log,empty,d/f})
    up
    c mount --rw "file://$PWD/store" :/s --param umask=0 --param gid=77
    c mount :/s m
    ls -lR m
    exec 7>>store/log
    echo unseen >&7
    mv m/log m/log.1
    mv m/empty m/empty.1
    mv m/d m/e
    touch -d @1000 m/empty.1
    chmod 600 m/e/f
    echo more >>m/edited
    saved
    echo after >&7
    exec 7>&-
    [ "$(xargs <store/log.1)" = "before unseen after" ]
    [ "$(stat -c %i store/{log.1,empty.1,e/f})" = "$inodes" ]
    [ "$(stat -c %Y store/empty.1) $(stat -c '%a %g' store/e/f)" = "1000 600 $(id -g)" ]
    rights log.1 edited empty.1 e | diff before -
    [ "$(cat m/e/f)" = before ]
    c sync :/s
    until_ok 20 grep -q after m/log.1
}

@test "in a directory, a new directory keeps nothing of the one whose name it takes, and a renamed one keeps all" {
    mkdir -p store/{removed,team/removed,a,b,c,left,right,gone}
    for name in removed team/removed a b c left right gone; do
        echo $name >store/$name/file
        setfacl -m u:1234:rwx,d:u:1234:rwx store/$name
        setfattr -n user.theirs -v $name store/$name
    done
    setfacl -m d:u:4321:r-x store/team
    mkdir -m 750 store/fresh store/team/fresh
    rights() { for name in "$@"; do getfacl -cn "store/$name" && getfattr -d "store/$name" | tail -n +2; done; }
    rights fresh team/fresh fresh fresh a b c left right gone >wanted
    up
    c mount --mode fs "file://$PWD/store" :/s
    c mount :/s m
    ls -R m
    c sync pause :/s
    for name in removed team/removed; do rm -r m/$name && mkdir -m 750 m/$name; done
    mkdir -p m/very/old
    mv m/b m/very/old/b
    mv m/a m/b
    mv m/c m/very/old/c
    mkdir -m 750 m/a m/c
    mv m/left m/swap && mv m/right m/left && mv m/swap m/right
    mv m/gone m/very/old/gone && touch m/gone
    c sync resume :/s
    saved
    rights removed team/removed a c b very/old/{b,c} right left very/old/gone | diff wanted -
    [ "$(cat store/{b,very/old/{b,c},right,left,very/old/gone}/file | xargs)" = "a b c left right gone" ]
    none_staged() { [ -z "$(find store -type d -name '.curvine*')" ]; }
    until_ok 20 none_staged
    diff -r -x '.curvine*' m store
}
