#!/usr/bin/env bats
# hf:// without a cluster, against a mock of the Hub.
# run-bats: 6 s
load ../lib
load ../hub

store() {
    "$CV_TOOLS/cv-ufs" "${hub_params[@]}" --deadline $((30 * ${CV_PATIENCE:-1})) "$@"
}

begin() {
    hub_start
    dir=$(hub_model models/org/m 1 1M)
    one=hf://org/m@$(commit_of 1)
}

@test "a commit is listed page by page at the mirror, with digests as identities" {
    begin
    run -0 store --recursive "$one" list
    has "file 1048576 $(sha256sum <"$dir/model.safetensors" | cut -c-64) model.safetensors"
    has "$(git hash-object "$dir/config.json") sub dir/deep/a+b%.txt"
    [ "${#lines[@]}" = 7 ]
    store "$one" get 'sub dir/deep/a+b%.txt' | cmp - "$dir/config.json"
    [ -z "$(store "$one" get .empty)" ]
    [ "$(store hf:// get models--org--m/refs/main)" = "$(commit_of 1)" ]
    for key in .locks models--org--none models--org--m/blobs models--org--m/refs/none "models--org--m/snapshots/$(commit_of 2)"; do
        run -1 store hf:// stat "$key"
        has ENOENT
    done
}

@test "ranges share one link until it expires, and its server gets no token" {
    begin
    store --param token=hf_secret --pieces 16 "$one" get model.safetensors >got
    cmp got "$dir/model.safetensors"
    [ "$(hub_count '^resolvers .* token')" = 1 ]
    [ "$(hub_count '^link .* anonymous')" = 16 ]
    echo 10 >hub/link-uses
    store --pieces 16 "$one" get model.safetensors >got
    cmp got "$dir/model.safetensors"
    [ "$(hub_count '^expired')" -ge 1 ]
    [ "$(hub_count '^resolvers .* anonymous')" = 2 ]
    [ "$(hub_sent model.safetensors)" = $((2 << 20)) ]
}

@test "no request is sent while a rate limit lasts, and a long one is an error that says so" {
    begin
    echo 1 >hub/throttle-resolvers
    store --pieces 8 "$one" get model.safetensors >got
    cmp got "$dir/model.safetensors"
    [ "$(hub_count '^throttled')" = 1 ]
    echo 3000 >hub/throttle-api
    run -1 store "$one" list
    has "rate limit of $hub_endpoint/ is used up for the next"
    [ "$(hub_count '^early')" = 0 ]
}

@test "a mirror that responds with another commit gives no byte" {
    begin
    hub_model models/org/m 2 1M
    echo 1 >hub/stale
    for name in config.json model.safetensors; do
        run -1 --separate-stderr store "$one" get $name
        [ -z "$output" ]
        output=${stderr:?}
        has "another commit"
    done
}

@test "a refusal names its cause" {
    begin
    refused() {
        run -1 store "${@:2}"
        has "$1"
    }
    refused "no such branch" hf://org/m@none check
    refused "a private repository needs the parameter token" hf://org/none check
    refused "check the parameter token" --param token=wrong hf:// check
    refused "expected hf://ORG/NAME" hf://org/m/config.json check
    refused "name a commit" hf://org/m list
    refused "only a commit can be listed" hf:// list
    refused "allow does not name" --param 'allow=other/*,datasets/org/m' hf://org/m check
    touch hub/models/org/m/gated
    refused "it is gated" hf://org/m check
    store --param token=hf_secret hf://org/m check
}

@test "a server that sends large files itself gets a request for the range" {
    hub_start
    dir=$(hub_model models/org/m 1 3M)
    echo 1 >hub/no-links
    store --offset=$((2 << 20)) --length=1000 "hf://org/m@$(commit_of 1)" get model.safetensors >got
    cmp -n 1000 got "$dir/model.safetensors" 0 $((2 << 20))
    [ "$(hub_count "^sent .* $((2 << 20)) 1000$")" = 1 ]
}

@test "directories cost little more than one recursive listing, and one file of many costs few requests" {
    hub_start
    dir=$(hub_commit datasets/org/d 1)
    mkdir "$dir"/{1..150}
    touch "$dir"/{1..150}/train.txt
    set=hf://datasets/org/d@$(commit_of 1)
    echo 1000 >hub/page
    [ "$(store --recursive "$set" list | wc -l) $(hub_count ^api)" = "300 1" ]
    echo 10 >hub/page
    store "$set" stat 99/train.txt
    [ "$(hub_count ^api)" = $((1 + 4 + 1)) ]
    [ "$(store --recursive "$set" list | wc -l)" = 300 ]
    [ "$(hub_count ^api)" -le $((6 + 30 + 15 + 3)) ] # the top directory alone has 15 pages
}

@test "a mirror that cannot list recursively, and a tree that is too large to keep, are listed by directory" {
    begin
    store --recursive "$one" list >expected
    CV_TEST_BOUNDS=least store --recursive "$one" list | diff - expected
    for answer in 1 400 404 500 501; do
        echo $answer >hub/flat
        store --recursive "$one" list | diff - expected
    done
}
