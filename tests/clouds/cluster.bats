#!/usr/bin/env bats
# Whole clusters before the clouds: copies between them, and what a distant one costs.
# run-bats: 200 s

load ../system/lib
load ../system/s3
load ../system/stores
load clouds

setup_file() { s3_install; }
teardown() { end_cloud_test; }

# Its parameters go to NAME.params.
any_cloud() { # NAME
    if [ "$1" = s3 ]; then
        s3_start data
        uri=s3://data params=("${s3_params[@]}") port=$s3_port
    else
        cloud "$1"
    fi
    (umask 077 && printf '%s\n' "${params[@]}" part_size=5MiB encryption=none | grep '=' >"$1.params")
}

copy() { # CLOUD PREFIX CLOUD PREFIX [OPTION...]
    c copy "$1://data/$2" "$3://data/$4" --from-param-file "$1.params" --to-param-file "$3.params" "${@:5}"
}

use() { # CLOUD
    uri=$1://data
    mapfile -t params < <(sed 's/^/--param=/' "$1.params")
}

# The cloud is reached through cv-far.
move_away() { # NAME OPTION...
    local far
    far=$(free_port)
    start "$1-far" "$CV_TOOLS/cv-far" --listen "$far" --to "$port" "${@:2}"
    until_ok 20 grep -q ready "$1-far.log"
    sed -i "s/:$port/:$far/" "$1.params"
}

has_blocks() { curl -s "$endpoint/data/$1?comp=blocklist&blocklisttype=uncommitted&$sas" | grep -q '<Name>'; }
has_none() { ! has_blocks "$1"; }

kill_worker() {
    local pid
    pid=$(c local status --json | jq '.[] | select(.daemon == "cv-worker").pid')
    kill -9 "$pid"
    tail --pid="$pid" -s 0.05 -f /dev/null
}

@test "a copy between any two clouds keeps what both can hold, says what it drops, and is not made twice" {
    samples
    for name in s3 az gs oss; do
        any_cloud $name
        for file in small large; do
            store --description=$'content-type: text/x-odd\ncache-control: max-age=7\nx-amz-meta-team: a b\nx-amz-meta-a-b: c\nx-amz-tagging: cost=1\n' \
                put own/$file $file
        done
    done
    cluster_start --capacity 1GiB
    for from in s3 az gs oss; do
        for to in s3 az gs oss; do
            echo "== $from $to"
            run -0 copy $from own $to "of-$from" --checksum
            case $from-$to in
            az-az | gs-gs | *-s3 | *-oss) dropped=none; lacks "cannot hold" ;;
            *-az) dropped=a-b; has "cannot hold metadata a-b" ;;
            *-gs) dropped=tagging; has "cannot hold tags" ;;
            esac
            for file in small large; do
                use $from
                store describe own/$file | grep -Ev "mtime|class|count|checksum|$dropped" | sort >wanted
                use $to
                store describe "of-$from/$file" | grep -Ev 'mtime|class|count|checksum' | sort | diff wanted -
                holds "of-$from/$file" $file
            done
            run -0 copy $from own $to "of-$from" --dry-run
            lacks "would copy"
        done
    done
    c jobs show "$(copy s3 own gs told --json >events && c jobs list --json | jq 'map(.id) | max')" --json | jq -e '.dropped[0] and .failures == []'
    grep -q '"event": "dropped"' events
}

@test "a copy resumes its upload after the worker is killed" {
    mkdir source
    head -c $((3 * PART)) /dev/urandom >source/file
    cluster_start --capacity 1GiB
    local -A last=([az]='000003&' [gs]='-00003&' [oss]='partNumber=3&')
    sent() { grep -cE '(comp=block|-0000[1-9]&.*|partNumber=.*) 20' "$name.log"; }
    two_sent() { [ "$(sent)" = 2 ] && c jobs show "$id" --json | jq -e ".bytes >= 2 * $PART"; }
    for name in az gs oss; do
        any_cloud $name
        touch gate
        move_away $name --ms 0 --gate "${last[$name]#-}" gate
        id=$(c copy "file://$PWD/source" "$uri" --to-param-file $name.params --detach --json | jq .id)
        until_ok 30 two_sent
        kill_worker
        rm gate
        cluster_start
        c jobs watch "$id"
        holds file source/file
        [ "$(sent)" -le 4 ]
    done
}

@test "Azure: a cancelled copy drops its blocks, and names those that stay beside an old blob" {
    samples
    mkdir source
    for name in new old; do head -c $((2 * PART)) /dev/urandom >source/$name; done
    any_cloud az
    sas=$(sdk sas rw)
    store put old small
    cluster_start --capacity 1GiB
    touch gate
    move_away az --ms 0 --gate '000002&' gate
    id=$(c copy "file://$PWD/source" "$uri" --to-param-file az.params --detach --json | jq .id)
    shows() { c jobs show "$id" --json | jq -e "$1"; }
    until_ok 30 shows ".bytes >= 2 * $PART"
    for name in new old; do until_ok 30 has_blocks $name; done
    c jobs cancel "$id"
    until_ok 60 shows '.state == "cancelled"'
    shows '[.failures[].path] == ["az://data/old"]'
    run -0 c jobs show "$id"
    has "leaves $PART bytes of uncommitted blocks"
    has_none new
    holds old small

    c mount --mode fs "$uri" :/w "${params[@]}"
    run -0 c umount --force :/w
    has "are billed"
}

@test "behind one delay, each cloud has as many requests in flight as S3, and no more requests a file" {
    mkdir tree
    for n in {1..64}; do echo "$n" >tree/file$n; done
    cluster_start --capacity 1GiB
    requests() { grep -cE "^[A-Z]+ [0-9]+ .*$1" "$name-far.log"; }
    has_in_flight() { [ "$(requests file)" -ge "$1" ]; }
    for name in s3 az gs oss; do
        any_cloud $name
        move_away $name --ms 30 --gate file gate
        echo connections=16 >>$name.params
        c mount --mode fs "$uri" :/w$name --param-file $name.params
        touch gate
        c fs put -r tree :/w$name
        until_ok 30 has_in_flight 16
        rm gate
        c sync flush
        written=$(requests file)
        c mount "$uri" :/r$name --param-file $name.params --param attributes=none # otherwise it detects our modes, at a HEAD a file
        touch gate
        id=$(c load -r :/r$name --detach --json | jq .id)
        until_ok 30 has_in_flight $((written + 16))
        rm gate
        c jobs watch "$id"
        echo "$name: $written requests to write 64 files, $(($(requests file) - written)) to read them" >&3
        [ "$written" -le "${s3_written:=$written}" ]
        [ "$(requests file)" = $((written + 64)) ]
    done
}

@test "a copy names the ACL that it drops, and the headers that a directory cannot hold; extended attributes stay" {
    samples
    cluster_start --capacity 1GiB
    any_cloud az
    for name in gs oss; do
        any_cloud $name
        sdk put theirs/small small
        run -0 copy $name theirs az of-$name
        has "the ACL"
        mkdir $name
        run -0 c copy $name://data/theirs "file://$PWD/$name" --from-param-file $name.params
        for lost in content-type cache-control "metadata with-hyphen" "the ACL" "the encryption"; do has "$lost"; done
    done
    mkdir files back
    cp small large files
    setfattr -n user.colour -v red files/*
    setfacl -m u:1234:r files/large
    run -0 c copy "file://$PWD/files" az://data/files --to-param-file az.params
    has "cannot hold the ACL"
    run -0 c copy az://data/files "file://$PWD/back" --from-param-file az.params
    lacks "cannot hold"
    [ "$(getfattr --only-values -n user.colour back/*)" = redred ]
}

@test "Azure: a folder that is removed and made again has the ACL of a new one" {
    samples
    any_cloud hns
    sas=$(sdk sas rw)
    for key in top team/d; do store put $key/file small && restrict $key; done
    handed=user::rwx,user:eve:r-x,group::---,mask::r-x,other::---
    ACL=default:${handed//,/,default:},$ACL restrict team # Azure promises no order
    cluster_start --capacity 1GiB
    c mount --mode fs "$uri" :/w "${place[@]}" --param sas_token="$(sdk sas rlcwd)"
    c sync pause :/w
    for key in top team/d; do c fs rm -r :/w/$key && c fs mkdir :/w/$key; done
    c sync resume :/w
    names_the_right() { [[ $(c sync errors --json) = *"needs the permission e"* ]]; }
    until_ok 30 names_the_right
    c mount update :/w --param account_key="$ACCOUNT_KEY"
    await_heartbeats "$(http_ports worker c/curvine.yaml)"
    c sync retry :/w
    c sync flush
    [ "$(access_of top)" = "user::rwx,group::r-x,other::--- ann web" ]
    [ "$(access_of team/d)" = "$handed,default:${handed//,/,default:} ann web" ]
}

@test "Azure: a file gets its ACL after a refusal, and although its worker dies" {
    samples
    any_cloud hns
    sas=$(sdk sas rw)
    for key in cut old dir/file; do store put w/$key other; done
    for key in cut old dir dir/file; do restrict w/$key; done
    cluster_start --capacity 1GiB
    c mount --mode fs "$uri/w" :/w --param-file hns.params --param fence=2s
    touch no-acls
    c fs truncate --size 3 :/w/cut
    c fs mv :/w/old :/w/new
    blocked() { [ "$(c sync errors | grep -c setAccessControl)" = 2 ]; }
    until_ok 30 blocked
    [[ $(store get w/cut) = ano && $(access_of w/cut) = *superuser ]]
    kill_worker
    rm no-acls
    cluster_start
    c fs mv :/w/dir :/w/moved
    until_ok 60 c sync flush
    for key in cut new moved moved/file; do is_restricted w/$key; done
    c diff :/w

    cp hns.params az.params
    for how in json checksum; do
        touch no-acls
        run ! copy az w/moved az $how --$how
        rm no-acls
        copy az w/moved az $how --$how
        is_restricted $how/file
    done
}

sent_parts() { [ "$(grep -cE '(comp=block|-0000[1-9]&.*|partNumber=.*) 20' "$name.log")" = "$1" ]; }

mount_for_early_parts() {
    head -c 17M /dev/urandom >file
    CV_TEST_BOUNDS=writeback_early_bytes=$PART cluster_start --capacity 1GiB
    mkdir m
    c mount :/ m
}

overwrite_start() { for copy in file "m/$name/file"; do echo "$name" | dd of="$copy" conv=notrunc status=none; done; }

@test "a file that grows sends its parts before its close, and again only the one that has changed" {
    mount_for_early_parts
    for name in az gs oss; do
        any_cloud $name
        c mount --mode fs "$uri" :/$name --param-file $name.params
        {
            head -c 16M file >&7
            until_ok 30 sent_parts 3
            refused ENOENT stat file
            overwrite_start
            tail -c 1M file >&7
        } 7>m/$name/file
        c sync flush
        until_ok 30 holds file file
        sent_parts 5
    done
}

@test "a short last part that went early is replaced when the file grows after its close" {
    mount_for_early_parts
    local -A first=([az]='000001&' [gs]='00001&' [oss]='partNumber=1&')
    for name in az gs oss; do
        any_cloud $name
        move_away $name --ms 0 --gate "${first[$name]}" gate
        c mount --mode fs "$uri" :/$name --param-file $name.params
        touch gate
        {
            cat file >&7
            until_ok 30 sent_parts 2
        } 7>m/$name/file
        until_ok 30 sent_parts 3
        echo more | tee -a file >>m/$name/file
        rm gate
        c sync flush
        holds file file
        sent_parts 5
    done
}

@test "an upload begins again if the store has lost its early parts" {
    mount_for_early_parts
    for name in az gs; do
        any_cloud $name
        c mount --mode fs "$uri" :/$name --param-file $name.params
        {
            cat file >&7
            until_ok 30 sent_parts 3
            case $name in
            az) store put file az.log && store delete file ;;
            gs) curl -sf -X DELETE "$endpoint/storage/v1/b/data/o/$(first_part)" ;;
            esac
        } 7>m/$name/file
        c sync flush
        holds file file
    done
}

first_part() { grep -om1 '\.curvine-upload-[0-9a-f]*-00001' gs.log; }

replace_first_part() { # FILE
    curl -sf -H 'content-type: multipart/related' -H expect: -F "=$(jq -nc --arg name "$(first_part)" '{$name}');type=application/json" -F "=<$1" \
        "$endpoint/upload/storage/v1/b/data/o?uploadType=multipart"
}

@test "Google: a late request that replaces a part of a resumed upload does not get into the object" {
    head -c 17M /dev/urandom >file
    head -c $PART /dev/urandom >other
    cluster_start --capacity 1GiB
    name=gs
    any_cloud gs
    move_away gs --ms 0 --gate '00004&' gate
    c mount --mode fs "$uri" :/gs --param-file gs.params
    touch gate
    c fs put file :/gs/file
    until_ok 30 sent_parts 3
    kill_worker
    c local up
    has_resumed() { [ "$(grep -c '00004&' gs-far.log)" -ge 2 ]; }
    until_ok 150 has_resumed
    sent_parts 3
    replace_first_part other
    rm gate
    c sync flush
    holds file file
}

@test "Google: a late request that brings an early part back does not get into the object" {
    mount_for_early_parts
    head -c $PART file >early
    name=gs
    any_cloud gs
    move_away gs --ms 0 --gate /compose gate
    c mount --mode fs "$uri" :/gs --param-file gs.params
    touch gate
    {
        cat file >&7
        until_ok 30 sent_parts 3
        overwrite_start
    } 7>m/gs/file
    until_ok 30 grep -q /compose gs-far.log
    replace_first_part early
    rm gate
    c sync flush
    holds file file
    run -0 curl -sf "$endpoint/storage/v1/b/data/o"
    lacks curvine-upload
}

@test "Azure: parts that went early beside an old blob do not outlast a removal, a rename or a truncation" {
    samples
    any_cloud az
    sas=$(sdk sas rw)
    for name in removed renamed cut; do store put $name small; done
    CV_TEST_BOUNDS=writeback_early_bytes=$PART cluster_start --capacity 1GiB
    mkdir m
    c mount --mode fs "$uri" :/az --param-file az.params
    c mount :/az m
    for name in removed renamed cut; do
        {
            head -c 16M /dev/urandom >&7
            until_ok 30 has_blocks $name
            case $name in
            removed) rm m/$name ;;
            renamed) mv m/$name m/new ;;
            cut) truncate -s 1 m/$name ;;
            esac
        } 7>m/$name
        c sync flush
        until_ok 30 has_none $name
    done
}
