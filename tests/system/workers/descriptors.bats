#!/usr/bin/env bats
# Programs raise their limit of open files, and keep within a low hard limit.
# run-bats: 8 s
load ../lib
load ../mock

teardown() {
    cluster_stop
    end_started
}

soft_limit() { awk '/^Max open files/ { print $4 }' "/proc/$1/limits"; }
sockets() { find "/proc/$1/fd" -lname 'socket:*' 2>/dev/null | wc -l; }
has_sockets_up_to() { (($(sockets "$1") <= $2)); }

@test "daemons raise their limit, and a credential process gets the original one" {
    mock_start s3 --numbered f%d 1
    cat >give <<END
ulimit -Sn >>'$PWD/limits'
echo '{"Version": 1, "AccessKeyId": "K", "SecretAccessKey": "S"}'
END
    printf '[default]\ncredential_process = sh %s/give\n' "$PWD" >config
    export AWS_CONFIG_FILE=$PWD/config AWS_SHARED_CREDENTIALS_FILE=$PWD/none
    ulimit -Sn 500
    cluster_start --capacity 1GiB
    for daemon in journal master worker; do [ "$(soft_limit "$(pid_of $daemon)")" = "$(ulimit -Hn)" ]; done
    c mount s3://data :/data --param endpoint="$s3_endpoint" --param credentials=profile
    [ "$(c fs cat :/data/f0)" = f0 ]
    [ "$(sort -u limits)" = 500 ]
    if [ -z "$(no_fuse)" ]; then
        mkdir m
        c mount :/ m
        [ "$(soft_limit "$(daemon_of "$(pgrep -of "cv-fuse.* $PWD/m")")")" = "$(ulimit -Hn)" ]
    fi
}

@test "a large host loads many buckets at once within a low hard limit, and then closes their connections" {
    mock_start s3 --numbered f%03d 100
    (ulimit -n 256 && CV_TEST_HOST=16,64 CV_TEST_BOUNDS=connection_idle_ms=2000 cluster_start --capacity 1GiB)
    worker=$(pid_of worker)
    before=$(sockets "$worker")
    c fs mkdir :/all
    for i in {1..8}; do c mount s3://data ":/all/$i" "${s3_params[@]}"; done
    for i in {1..8}; do start "load$i" cv --dir c load -r ":/all/$i"; done
    for i in {1..8}; do wait "${started[load$i]}"; done
    [ "$(count_lines '^GET .* 20[06]' s3.log)" -ge 800 ]
    run ! grep -r --include='*.log' -i 'too many open files' c
    until_ok 20 has_sockets_up_to "$worker" $((before + 8))
}

@test "cv reaches more workers than its hard limit has descriptors for" {
    mock_start s3 --numbered f%02d 40
    cluster_start --capacity 64MiB --workers 9
    c mount s3://data :/data "${s3_params[@]}"
    c load -r :/data
    for limit in -Sn -n; do # Python closes the descriptors of bats
        python3 -c 'import subprocess, sys; subprocess.run(sys.argv[1], shell=True, check=True)' "ulimit $limit 14; cv --dir c load -r --check :/data"
    done
}
