#!/usr/bin/env bats
# Attachments of hf://, and the gateway as a Hub, against a mock. tests/external/engines has the standard clients.
# run-bats: 12 s
load ../lib
load ../gateway
load ../hub

begin() {
    hub_start
    dir=$(hub_model models/org/m 1 "${SIZE:-1M}")
    snapshot=models--org--m/snapshots/$(commit_of 1)
    up "$@"
}

@test "one repository stays at its commit while the branch moves" {
    begin
    touch hub/models/org/m/gated
    run -0 c mount hf://org/m :/m "${hub_params[@]}" --param token=hf_secret --param max_staleness=0
    has "it stays at commit $(commit_of 1)"
    c fs cat :/m/config.json | cmp - "$dir/config.json"
    hub_model models/org/m 2 1M
    c mount hf://org/m :/m "${hub_params[@]}"
    c refresh :/m
    c fs get -r :/m got
    diff -r got "$dir"
    asked=$(hub_count '^api')
    c fs ls -R :/m
    [ "$(hub_count '^api')" = "$asked" ]
    for commit in "$(commit_of 2)" ""; do
        run -1 c mount update :/m --param "commit=$commit"
        has "two commits"
    done
    HF_ENDPOINT=$hub_endpoint HF_TOKEN=hf_secret run -0 c mount update :/m
    has "token taken from HF_TOKEN"
    run -0 c mount --json
    lacks hf_secret
}

@test "load, pin and verify drop a file that lacks the SHA-256 of the listing" {
    SIZE=3M begin
    c mount hf://org/m :/m "${hub_params[@]}"
    echo 2000000 >hub/damage
    for job in load pin; do
        run -1 c "$job" -r :/m
        has "other bytes than its SHA-256 says; they are dropped"
    done
    c fs get :/m/model.safetensors damaged
    rm hub/damage
    run -1 c verify -r :/m
    has "model.safetensors"
    has "SHA-256"
    c load -r :/m
    c verify -r :/m
    c fs cat :/m/model.safetensors | cmp - "$dir/model.safetensors"
}

@test "jobs take the URI of an attachment, also with slashes in its revision" {
    begin
    mkdir -p hub/models/org/m/refs/refs/pr
    commit_of 1 >hub/models/org/m/refs/refs/pr/7
    c mount hf://org/m@refs/pr/7 :/m "${hub_params[@]}"
    c load -r hf://org/m@refs/pr/7
    c load -r --check :/m | grep 100%
}

@test "hf:// is a cache folder: only refs are requested again, and a model loads by name while the Hub is down" {
    begin
    for n in $(seq 12); do hub_commit "datasets/org/d$n" 1; done
    hub_commit models/other/m 1
    c mount hf:// :/data "${hub_params[@]}" --param max_staleness=0 --param 'allow=org/*,datasets/org/*'
    mount_data
    [ -z "$(ls m)" ]
    ls -d m/datasets--org--d{1..12}
    [ ! -e m/models--other--m ]
    [ "$(hub_count other/m)" = 0 ]
    [ "$(cat m/models--org--m/refs/main)" = "$(commit_of 1)" ]
    [ -z "$(ls m/models--org--m/snapshots)" ]
    diff -r "m/$snapshot" "$dir"
    [ "$(ls m/models--org--m/snapshots)" = "$(commit_of 1)" ]

    : >hub.log
    hub_model models/org/m 2 1M
    [ "$(c fs cat :/data/models--org--m/refs/main)" = "$(commit_of 2)" ]
    diff -r "m/$snapshot" "$dir"
    [ ! -e "m/$snapshot/adapter_config.json" ]
    [ "$(hub_count .)" = "$(hub_count 'revision/main')" ]
    c fs ls -R ":/data/${snapshot%1}2"
    run -0 c free -r --names ":/data/${snapshot%1}2"
    has "forgot 5 names"

    c mount update :/data --param max_staleness=1h
    c fs cat :/data/models--org--m/refs/main
    stop hub KILL
    c fs get -r ":/data/$snapshot" got
    diff -r got "$dir"
    run -1 c fs stat ":/data/$snapshot/adapter_config.json"
    has "No such file"
}

# bats test_tags=long
@test "a new commit fetches only the files that have changed, and trusts no other endpoint" {
    SIZE=3M begin --workers 2
    cp "$dir/model.safetensors" "$(hub_model models/org/m 2 1)"
    hub_model models/org/m 3 3M
    reads() { # PATH COMMIT
        rm -rf got
        c fs get -r "$1" got
        diff -r got "hub/models/org/m/$(commit_of "$2")"
    }
    c mount hf:// :/hub "${hub_params[@]}"
    for n in 1 2 3; do reads ":/hub/${snapshot%1}$n" "$n"; done
    [ "$(hub_sent model.safetensors)" = $((6 << 20)) ]
    for n in 1 2 3; do
        c mount "hf://org/m@$(commit_of "$n")" ":/m$n" "${hub_params[@]}"
        reads ":/m$n" "$n"
    done
    [ "$(hub_sent model.safetensors)" = $((12 << 20)) ]
    c mount hf://org/m :/mirror --param "endpoint=${hub_endpoint/127.0.0.1/localhost}"
    reads :/mirror 3
    [ "$(hub_sent model.safetensors)" = $((15 << 20)) ]
    c free -r :/m1
    c free -r :/m2
    reads :/m2 2
    [ "$(hub_sent model.safetensors)" = $((18 << 20)) ]
}

@test "the gateway responds as a Hub" {
    begin
    mkdir -p hub/models/org/m/refs/refs/pr
    commit_of 1 >hub/models/org/m/refs/refs/pr/7
    c mount hf:// :/hub "${hub_params[@]}"
    c auth add reader --role read-only >/dev/null
    token=$(c auth token reader)
    ask() { curl -sS -H "Authorization: Bearer $token" "${@:2}" "$AWS_ENDPOINT_URL/hub/$1"; }
    sum=$(sha256sum <"$dir/model.safetensors" | cut -c-64)
    [ "$(ask api/models/org/m/revision/refs%2Fpr%2F7 | jq -r '"\(.sha) \(.siblings | length)"')" = "$(commit_of 1) 5" ]
    [ "$(ask 'api/models/org/m/tree/main?recursive=True' | jq -r '"\(length) \(.[].lfs.oid // empty)"')" = "7 $sum" ]
    [ "$(ask api/models/org/m/tree/main/sub%20dir%2Fdeep | jq -r '.[].path')" = 'sub dir/deep/a+b%.txt' ]
    [ "$(ask api/models/org/m/paths-info/main -d 'paths=none&paths=config.json' | jq -r '.[].oid')" = "$(git hash-object "$dir/config.json")" ]
    run -0 ask org/m/resolve/main/model.safetensors -I
    has "X-Repo-Commit: $(commit_of 1)"
    has "ETag: \"$sum\""
    has "Content-Length: 1048576"
    ask org/m/resolve/main/model.safetensors | cmp - "$dir/model.safetensors"
    ask org/m/resolve/main/model.safetensors -r 1000- | cmp - "$dir/model.safetensors" 0 1000
    [ "$(hub_sent model.safetensors)" = $((1 << 20)) ]
    for wrong in org/m/resolve/main/none:Entry org/m/resolve/main/%2E%2E/x:Entry org/m/resolve/none/x:Revision org/none/resolve/main/x:Repo; do
        run -0 ask "${wrong%:*}" -I
        has "X-Error-Code: ${wrong#*:}NotFound"
    done
    token=hf_secret run -0 ask org/m/resolve/main/config.json
    has "cv auth token NAME"
    run -0 curl -sS -A llama-cpp/b1 "$AWS_ENDPOINT_URL/hub/api/models/org/m/refs" # it drops a token of another form
    has "cv auth token NAME --hub"
}

@test "a token for the Hub opens no file through WebHDFS, in either form" {
    begin
    c fs put "$BATS_TEST_FILENAME" :/private
    c auth add pods --role read-only >/dev/null
    status_with() { curl -sS -o /dev/null -w '%{http_code}' "$AWS_ENDPOINT_URL/webhdfs/v1/private?op=GETFILESTATUS&delegation=$1"; }
    as_hadoop() { # the identifier and the proof, each after its length
        python3 -c 'import base64, sys
fields = bytes.fromhex(sys.argv[1][3:])
print(base64.urlsafe_b64encode(bytes([len(fields) - 32]) + fields[:-32] + bytes([32]) + fields[-32:] + b"\0\0\0").decode())' "$1"
    }
    token=$(c auth token pods --hub)
    [ "$(status_with "$token") $(status_with "$(as_hadoop "$token")") $(status_with "$(c auth token pods)")" = "403 403 200" ]
}

@test "a token for the Hub works for one attachment" {
    begin
    c auth add pods --role read-only >/dev/null
    status_at() { curl -sS -o /dev/null -w '%{http_code}' -H "Authorization: Bearer $token" "$AWS_ENDPOINT_URL/$1/org/m/resolve/main/config.json"; }
    c mount hf:// :/public "${hub_params[@]}"
    token=$(c auth token pods --hub)
    c mount hf:// :/public2 "${hub_params[@]}"
    [ "$(status_at public) $(status_at public2) $(status_at public/../public2) $(status_at public%2F..%2Fpublic2)" = "200 403 403 403" ]
    run -2 c auth token pods --hub
    has "add --attachment :/public"
    run -2 c auth token pods --hub --attachment :/none
    has "hf:// is not attached there"
    token=$(c auth token pods --hub --attachment :/public2/)
    [ "$(status_at public) $(status_at public2)" = "403 200" ]
}

@test "the gateway passes on the Hub's records, also while the Hub is down" {
    begin
    echo '{"tags": ["base_model:mistralai/base"], "pipeline_tag": "fill-mask"}' >hub/models/org/m/record
    commit_of 1 >hub/models/org/m/refs/other
    hub_model models/org/closed 1 1
    hub_model models/org/loaded 1 1
    cp hub/models/org/{m,loaded}/record
    touch hub/models/org/closed/gated
    c mount hf:// :/hub "${hub_params[@]}" --param max_staleness=1h
    c auth add reader --role read-only >/dev/null
    token=$(c auth token reader --hub)
    [[ $token =~ ^hf_[0-9A-Z]{34,253}$ ]]
    ask() { curl -sS -H "Authorization: Bearer $token" "${@:2}" "$AWS_ENDPOINT_URL/hub/api/$1"; }
    : >hub.log
    [ "$(ask models/org/m | jq -c '[.tags[0], .pipeline_tag, (.siblings | length)]')" = '["base_model:mistralai/base","fill-mask",5]' ]
    [ "$(ask 'models/org/m?expand=tags' | jq -c keys)" = '["id","sha","tags"]' ]
    [ "$(hub_count '^api') $(hub_count /tree/)" = "6 3" ] # the repository, main, the record, and three pages
    [ "$(ask 'models/org/m?blobs=true' | jq -r '.siblings[].lfs.sha256 // empty')" = "$(sha256sum <"$dir/model.safetensors" | cut -c-64)" ]
    [ "$(ask models/org/m/refs | jq -r '.branches[].name' | xargs)" = "main other" ]
    [ "$(ask whoami-v2 | jq -r .auth.accessToken.role)" = read ]
    ask models/org/m/auth-check -f
    run -0 ask models/org/closed/auth-check -i
    has "X-Error-Code: GatedRepo"
    token=${token%????????}00000000 run -0 ask whoami-v2
    has "the token is wrong"
    c load hf://org/loaded
    ask models/org/closed/tree/main?recursive=1 -f
    stop hub KILL
    for name in m loaded; do [ "$(ask models/org/$name | jq -r .pipeline_tag)" = fill-mask ]; done
    [ "$(ask models/org/closed --max-time 25 | jq '.siblings | length')" = 5 ]
    [[ $(ask models/org/loaded/refs -o /dev/null -w '%{http_code}') = 50[23] ]]
    [ "$(ask models/org/loaded/refs -A llama-cpp/b1 | jq -r '.branches[].targetCommit')" = "$(commit_of 1)" ]
}

@test "jobs take a model's name, and --require-all fails until all is cached" {
    begin
    hub_model datasets/org/d 1 100K
    hub_model models/org/new 1 100K
    c mount hf:// :/hub "${hub_params[@]}"
    run -1 c load -r --check --require-all :/hub
    lacks 100%
    run -1 c load --check --require-all hf://org/m
    [ "$(hub_sent model.safetensors)" = 0 ]
    c pin hf://org/m
    run -0 c load --check --require-all hf://org/m@main
    has 100%
    printf '%s\n' hf://org/m hf://datasets/org/d "hf://org/m@$(commit_of 1)/config.json" >list
    run -1 c load --check --require-all --files-from list
    c load --files-from list
    c load --check --require-all --files-from list
    c load -r :/hub/models--org--new
    [ "$(hub_sent model.safetensors)" = $(((1 << 20) + (200 << 10))) ]
    hub_model models/org/m 2 1
    c unpin hf://org/m
    c free hf://org/m
    run -1 c load --check --require-all "hf://org/m@$(commit_of 1)"
    for name in org/none org/m@none; do run -1 c load hf://$name; done
    c mount hf://org/new@main :/new "${hub_params[@]}"
    c load hf://org/new
    c load --check --require-all :/new
}

@test "a model's name does not stand for -r of the other paths" {
    begin
    mkdir store
    echo text >store/f
    c mount hf:// :/hub "${hub_params[@]}"
    c mount "file://$PWD/store" :/store
    c load hf://org/m :/store/f hf://org/m@main
    run -1 c free hf://org/m :/store
    has "add -r"
    run -1 c free --files-from <(printf '%s\n' :/store hf://org/m)
    has "add -r"
    c load --check --require-all hf://org/m :/store
    c free -r hf://org/m :/store
    run -1 c load --check --require-all :/store
}

@test "cv mount takes the token of hf auth login, but not for all of the Hub" {
    begin
    mkdir home
    echo hf_secret >home/token
    touch hub/models/org/m/gated
    export HF_HOME=$PWD/home HF_ENDPOINT=$hub_endpoint
    run -0 c mount hf://org/m :/m
    has "token taken from $PWD/home/token"
    run -0 c mount hf:// :/hub
    lacks "token taken"
}
