#!/usr/bin/env bats
# A mistyped KEY=VALUE: the message names the right form, and leaves out the value, which may be a secret.
# run-bats: 5 s

load ../lib

setup() {
    cd "$BATS_TEST_TMPDIR" || return
    # A line that cv wrongly accepts must not leave this host.
    AWS_ENDPOINT_URL=http://127.0.0.1:$(free_port)
    export AWS_ENDPOINT_URL
    key=s3.credentials.secret
}

hides() { # MESSAGE WORD...
    run -2 cv "${@:2}"
    lacks hush
    has "$1"
    CURVINE_ERRORS=json run -2 cv --json "${@:2}"
    lacks hush
    [[ $(jq -r .message <<<"${lines[-1]}") = *"$1"* ]]
}

@test "-c with a colon or a space in place of = does not show the value" {
    for rest in :hush " hush" ": hush" :hush/hush :hush== :hush/hush=; do
        hides "expected -c $key=VALUE" mount s3://b /p -c "$key$rest"
    done
    for option in -c -c= --config= --conf=; do
        hides "expected -c $key=VALUE" mount s3://b /p "$option$key:hush"
    done
    hides "expected -c $key=VALUE" fs ls -lc "$key:hush"
    hides "expected -c oss.accessKeySecret=VALUE" mount --update oss://b /p --config oss.accessKeySecret:hush
    for word in s3.secrt:hush secret_key:hush azure.account_key:hush other:hush==; do
        hides "expected --param NAME=VALUE" mount s3://b /p -c "$word"
    done
}

@test "a value that follows its key as a separate word is not shown" {
    hides "expected -c $key=VALUE" mount s3://b /p -c $key hush
    hides "expected -c $key=VALUE" mount s3://b /p -c $key = hush
    hides "expected -c $key=VALUE" -c $key hush mount s3://b /p
    hides "expected NAME=VALUE" mount s3://b :/p -p secret_key hush
    hides "expected NAME=VALUE" mount :/p -p secret_key :hush
    hides "expected NAME=VALUE" bench ufs s3://b --param secret_key hush
}

@test "--param and --param-file do not take the start of a value for a name" {
    for word in secret_key:hush secret_key:hush== "secret_key hush=" token:hush==; do
        hides "expected NAME=VALUE" mount s3://b :/p --param "$word"
    done
    (umask 077 && echo secret_key:hush== >params)
    hides "expected NAME=VALUE" mount s3://b :/p --param-file params
}

@test "-s, --set and an unknown option do not show the value" {
    for rest in :hush " hush" :hush==; do
        hides "expected -c $key=VALUE" mount s3://b /p -s "$key$rest"
        hides "expected section.key=value" config show --set "$key$rest"
        hides "unknown option --secret-key${rest:0:1}..." mount s3://b /p "--secret-key$rest"
    done
    hides "expected -c $key=VALUE" mount s3://b /p -s $key=hush
}

@test "a missing configuration file is named in full, and an existing one is read" {
    for file in missing.yaml s3.conf s3.d/a:b "my config" host:8995 "s3.old copy.yaml" s3.prod:1.toml cluster.key; do
        run -2 cv config show -c "$file"
        has "$file"
        has "No such file"
        cv version -c "$file"
    done
    echo 'log: {level: debug}' >$key:1
    cv config show -c $key:1 | grep 'level.*debug'
}
