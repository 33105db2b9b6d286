#!/usr/bin/env bats
# Programs of others on a bucket that is also written directly. `make gateway T=shared` runs this; SEED and STEPS choose the random calls.
# run-bats: 300 s
load ../../system/lib
load ../../system/s3
load ../../system/gateway
load tables

differential() {
    attach --rw
    "$BATS_TEST_DIRNAME/differential" "${SEED:-1}" "${STEPS:-1000}" "$@" >steps.log 3>&-
}

programs_link() { # OPTION...
    s3_start data
    attach "$@"
    mount_data
    git init -q --template= m/repository
    seq 5000 >m/repository/f
    git -C m/repository add f
    git -C m/repository -c user.name=a -c user.email=a@example.com commit -qm one
    git clone -q --template= m/repository m/clone
    git -C m/clone fsck
    cp -l m/clone/f m/second
    run -1 tee -a m/clone/f <<<more
    mkdir -p tiny tiny-1.dist-info
    echo 'print("installed")' >tiny/__init__.py
    printf '%s\n' 'Metadata-Version: 2.1' 'Name: tiny' 'Version: 1' >tiny-1.dist-info/METADATA
    printf '%s\n' 'Wheel-Version: 1.0' 'Root-Is-Purelib: true' >tiny-1.dist-info/WHEEL
    printf '%s,,\n' tiny/__init__.py tiny-1.dist-info/{METADATA,WHEEL,RECORD} >tiny-1.dist-info/RECORD
    python -m zipfile -c tiny-1-py3-none-any.whl tiny tiny-1.dist-info
    run -0 uv pip install --offline --link-mode hardlink --cache-dir m/cache --target m/site tiny-1-py3-none-any.whl
    [[ $output != *"Failed to hardlink"* ]]
    [ "$(PYTHONPATH=m/site python -c 'import tiny')" = installed ]
    python -c 'import deltalake, lance, pyarrow, zarr
deltalake.write_deltalake("m/delta", pyarrow.table({"v": [1]}))
lance.write_dataset(pyarrow.table({"v": [1]}), "m/lance")
zarr.open_group("m/zarr", mode="w").create_array("group/x", shape=(1,), dtype="i4")'
    c sync flush
    s3_get data second | cmp - <(seq 5000)
    git -C "$s3_data/data/clone" fsck
}

@test "random calls get the responses of versitygw" {
    s3_xattrs=1 s3_start data plain
    differential
}

@test "random calls get the responses of MinIO" {
    minio_start data plain
    differential minio
}

@test "the checksum of a multipart upload reaches versitygw" {
    s3_xattrs=1 s3_start data
    attach --rw
    python "$BATS_TEST_DIRNAME/checksums.py" 3>&-
}

@test "the checksum of a multipart upload reaches MinIO" {
    minio_start data
    attach --rw
    python "$BATS_TEST_DIRNAME/checksums.py" 3>&-
}

@test "the marker of a directory reaches MinIO, and hides no new key meanwhile" {
    minio_start data
    attach --rw
    attached marker
}

# The other writer comes between the worker's last look and the request that makes the object.
loses_race() {
    echo winner >winner
    s3_proxy --method POST --path 'commit?uploadId' --then "$CV_ROOT/tests/s3/s3-client put data commit winner"
    attach --rw
    mount_data
    seq 1000000 | tee ours >m/temporary
    attached commit_by rename commit EEXIST
    s3_get data commit | cmp - winner
    attached commit_by rename next ok
    s3_get data next | cmp - ours
}

@test "a large exclusive rename loses a race on versitygw" {
    s3_xattrs=1 s3_start data
    loses_race
}

@test "a large exclusive rename loses a race on MinIO" {
    minio_start data
    loses_race
}

# The other writer comes between the worker's last look and the request that makes new/b.
directory_loses_race() { # WAY OUTCOME OPTION...
    echo winner >winner
    echo ours >ours
    for key in a b; do s3_put data temporary/$key ours; done
    s3_proxy --method PUT --path new/b --then "$CV_ROOT/tests/s3/s3-client put data new/b winner"
    attach --rw "${@:3}"
    mount_data
    attached commit_by "$1" new "$2"
    until_ok 60 nothing_is_pending
    s3_get data new/b | cmp - winner
    run ! s3_get data new/a
    seq 1000000 | tee large >m/temporary/large
    attached commit_by "$1" next ok
    for key in a b large; do s3_get data next/$key; done | cmp - <(cat ours ours large)
}

@test "the exclusive rename of a directory loses a race on MinIO, also with last-wins" {
    minio_start data
    directory_loses_race rename EEXIST --conflict last-wins
}

@test "the plain rename of a directory loses a race on versitygw" {
    s3_xattrs=1 s3_start data
    directory_loses_race replace EIO
}

@test "a directory without RENAME_NOREPLACE keeps the file of a rival" {
    gcc -shared -fPIC -o odd.so "$CV_ROOT/tests/support/tools/odd_renames.c"
    LD_PRELOAD=$PWD/odd.so up
    export S3_ACCESS=a S3_SECRET=b S3_ENDPOINT='' S3_REGION=''
    mkdir store
    c mount --rw "file://$PWD/store" :/data
    mount_data
    for way in link rename; do
        for name in free resent; do
            echo ours >m/temporary
            attached commit_by $way raced-$name-$way EEXIST
            attached commit_by $way $name-$way ok
            [ "$(cat store/{raced-,}$name-$way)" = $'winner\nours' ]
        done
    done
    [ ! -e store/temporary ]
    run ! dd of=m/raced conv=excl <<<ours
    [ "$(cat store/raced)" = winner ]
}

@test "a store without conditions gets a warning, and takes no commit in a directory or from a job" {
    s3_start_any data
    s3_proxy --count 9999 --ignore-conditions
    up
    run -0 attach --rw --param conditions=none
    [[ $output == *O_EXCL* ]]
    mount_data
    mkdir -p m/temporary m/_temporary/task m/_delta_log
    echo ours | tee m/temporary/f m/_temporary/task/f m/_delta_log/old >m/_temporary/0.json
    attached commit_by rename commit ENOTSUP
    mv m/temporary m/moved
    c fs mv -n :/data/_temporary/task :/data/day=1
    for key in moved/f day=1/f; do [ "$(s3_get data $key)" = ours ]; done
    run ! c fs mv -n :/data/_temporary/0.json :/data/_delta_log/0.json
    [[ $output == *"does not enforce this condition"* ]]
}

@test "a store without conditions refuses what may be a commit, and takes mv and the output of jobs" {
    s3_start_any data alone
    s3_proxy --count 9999 --ignore-conditions
    attach --rw --param conditions=none
    mount_data
    echo ours >m/temporary
    attached commit_by link commit ENOTSUP
    attached commit_by rename commit ENOTSUP
    attached delete_if_same temporary 501
    run ! c fs mv -n :/data/temporary :/data/commit
    [[ $output == *"does not enforce this condition"* ]]
    grep -q exclusive=look "$CLUSTER"/log/worker*.log
    attached commit_by rename part-0-123e4567-e89b-12d3-a456-426614174000.csv ok
    mv m/part-* m/moved
    mkdir m/_temporary
    c fs mv -n :/data/moved :/data/_temporary/part-0
    c fs mv -n :/data/_temporary/part-0 :/data/part-0
    [ "$(s3_get data part-0)" = ours ]
    c mount s3://alone :/alone --rw "${s3_params[@]}" --param conditions=none --param exclusive=look
    c fs put m/part-0 :/alone/a
    c fs mv -n :/alone/a :/alone/commit
}

judges_only_puts() { # ignore|refuse
    s3_start_any data
    s3_proxy --method POST --count 9999 "--$1-conditions"
    attach --rw --param conditions=put --param part_size=5MiB
    mount_data
    seq 1000000 | tee ours >m/temporary
    attached commit_by rename commit ENOTSUP
    attached commit_by link commit ENOTSUP
    attached complete_if_absent commit NotImplemented
    mv m/temporary m/moved
    s3_get data moved | cmp - ours
    rm m/moved
    attached commit 200
}

@test "a store that ignores the condition of a completion gets no commit in parts" {
    judges_only_puts ignore
}

@test "a store that refuses the condition of a completion gets no commit in parts" {
    judges_only_puts refuse
}

@test "a 501 refuses one commit, and the next one still has its condition" {
    s3_start data
    s3_proxy --method PUT --path commit --status 501 --code NotImplemented --headers
    attach --rw
    attached commit 501
    attached commit 200
    [ "$(sed -n '/^PUT .data.commit/,$p' proxy.log | grep -c 'PUT if-none-match')" = 2 ]
    attached delete_if_same commit 204
}

@test "git, cp -l, uv and tables link with --rw" {
    programs_link --rw
}

@test "git, cp -l, uv and tables link in mode fs" {
    programs_link --mode fs
}

@test "a browser uses presigned links from an allowed origin, and from no other" {
    local port
    port=$(free_port)
    up
    c fs mkdir :/data
    set_gateway cors_origins "[\"http://127.0.0.1:$port\"]"
    [ "$(HOME=$PWD python "$BATS_TEST_DIRNAME/browser.py" "$port" 3>&-)" = "200 ell bytes 1-3/5 404" ]
    [ "$(HOME=$PWD python "$BATS_TEST_DIRNAME/browser.py" "$(free_port)" 3>&-)" = TypeError ]
}
