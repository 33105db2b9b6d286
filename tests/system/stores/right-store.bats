#!/usr/bin/env bats
# A cluster is not its own store, and takes nothing from a shell without a word.
# run-bats: 15 s
load ../lib
load ../mock
load ../s3
load ../stores
load ../gateway

setup_file() { s3_install; }

with_object() {
    export AWS_EC2_METADATA_DISABLED=true
    s3_start data
    echo first | s3_put data a -
}

@test "the shell's endpoint does not move an attachment" {
    with_object
    attach
    c fs ls :/data
    for again in "s3://data :/data" "update :/data"; do
        # shellcheck disable=SC2086
        run -1 c mount $again
        has "AWS_ENDPOINT_URL names another service"
    done
    run -1 c mount s3://data :/data --param endpoint="$AWS_ENDPOINT_URL"
    has "own gateway"
    AWS_ENDPOINT_URL=http://localhost:$s3_port AWS_ACCESS_KEY_ID=$s3_access AWS_SECRET_ACCESS_KEY=$s3_secret \
        run -0 c mount s3://data :/data
    has "access_key taken from"
    lacks endpoint
    [ "$(c fs cat :/data/a)" = first ]
    run -2 c copy :/data s3://data/copy --param endpoint="http://localhost:$s3_port/"
    has "one lies inside the other"
}

@test "a cluster's own gateway and mounts are no stores" {
    up
    c fs mkdir :/data :/source
    c fs put exports :/source/f
    mount_data
    ln -s m link
    for place in s3://data "file://$PWD/m" "file://$PWD/link" "webhdfs://${AWS_ENDPOINT_URL#*//}/data"; do
        run -1 c mount --rw "$place" :/loop
        has CV_OWN_STORE
        run ! c copy :/source "$place"
        has "this cluster"
    done
    for place in s3://data/b m/b; do
        run -1 c backup $place
        has CV_OWN_STORE
    done
    run ! c backup --every 1h s3://data/b
    run ! c backup --status
    has "own gateway"
    has "$AWS_ENDPOINT_URL"
    [ -z "$(ls -A m)" ]
    CLUSTER=$CLUSTER/2 cluster_start --capacity 256MiB
    cv --dir "$CLUSTER/2" mount "file://$PWD/m" :/of-another
}

@test "cv mount says that it relies on the daemons' keys" {
    with_object
    AWS_ACCESS_KEY_ID=$s3_access AWS_SECRET_ACCESS_KEY=$s3_secret cluster_start --capacity 256MiB
    run -0 c mount --rw s3://data/new :/a "${s3_params[@]:0:4}"
    has "relies on AWS_ACCESS_KEY_ID in the leader's environment"
    run -0 c mount s3://data :/b "${s3_params[@]}"
    lacks AWS_ACCESS_KEY_ID
}

@test "--param-file takes the files that people have" {
    with_object
    cluster_start --capacity 256MiB
    umask 077
    try() { # FORMAT [OPTION...]
        # shellcheck disable=SC2059
        printf "$1" "$s3_access" "$s3_secret" >keys
        c mount --check s3://data :/d "${s3_params[@]:0:4}" --param-file keys "${@:2}"
    }
    pair='aws_access_key_id = %s\naws_secret_access_key = %s\n'
    try 'export AWS_ACCESS_KEY_ID=%s\nexport AWS_SECRET_ACCESS_KEY="%s"\nexport AWS_PAGER=\n'
    try '\x24Env:AWS_ACCESS_KEY_ID="%s"\r\nSET AWS_SECRET_ACCESS_KEY=%s\r\n'
    try "# mine\n[123_Admin]\n${pair}output = json\n"
    try "[default]\r\n${pair//\\n/\\r\\n}"
    try "[other]\naws_access_key_id = x\n[default]\n$pair"
    try "[default]\n[profile work]\n$pair" --param profile=work
    try '\xef\xbb\xbfAccess key ID,Secret access key\r\n%s,%s\r\n'
    try 'User name;Password;Access key ID;Secret access key\nann;"a;""b";%s;"%s"\n;;;\n'
    for bad in "[one]\n[two]\n$pair" 'Access key ID,Secret access key\nx,y\n%s,%s\n' '%s,%s\n' \
        'export AWS_ACCESS_KEY_ID=%s AWS_SECRET_ACCESS_KEY=%s\n'; do
        run -2 try "$bad"
        lacks "$s3_secret"
    done
}

# bats test_tags=long
@test "the shell's proxy and CA are taken if the daemons need them" {
    unset {http,https,all,no}_proxy {HTTPS,ALL,NO}_PROXY
    with_object
    cluster_start --capacity 256MiB
    # The server also answers as a proxy, but does not listen at that endpoint.
    http_proxy=http://me:hush@127.0.0.1:$s3_port \
        run -0 c mount s3://data :/p --param endpoint="http://127.0.0.2:$s3_port" "${s3_params[@]:2}"
    has "proxy taken from http_proxy"
    [[ $output$(c mount --json) != *hush* ]]
    [ "$(c fs cat :/p/a)" = first ]

    certificate
    cat ca.pem key.pem >both.pem
    plain=("${s3_params[@]}")
    checker_start K S T --tls both.pem
    export AWS_ACCESS_KEY_ID=K AWS_SECRET_ACCESS_KEY=S AWS_SESSION_TOKEN=T AWS_REGION=eu-test-1 AWS_CA_BUNDLE=ca.pem
    AWS_ENDPOINT_URL=https://localhost:$s3_port run -0 c mount s3://data :/c
    has "ca_file taken from AWS_CA_BUNDLE: $(realpath ca.pem)"
    [ "$(c fs cat ':/c/dir/object 3+')" = "content of 3" ]
    run -0 c mount s3://data :/plain "${plain[@]}"
    lacks ca_file
}
