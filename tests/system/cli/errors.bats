#!/usr/bin/env bats
# CURVINE_ERRORS=json.
# run-bats: 3 s

load ../lib

reports() { # STATUS ERROR WORD...
    local plain=0 asked=0
    cv "${@:3}" >plain.out 2>plain.err || plain=$?
    CURVINE_ERRORS=json cv "${@:3}" >out 2>err || asked=$?
    [ "$plain $asked" = "$1 $1" ]
    cmp plain.out out
    head -n -1 err | cmp plain.err -
    [ "$(tail -n 1 err | jq -r '"\(.event) \(.status) \(.error)"')" = "error $1 $2" ]
    [ "$(tail -n 1 err | jq -r .message)" = "$(tail -c 4095 plain.err)" ]
}

@test "a failure adds one line of JSON, and changes no other output" {
    reports 1 ENOENT local status --json --dir $'no "such"\n\xff (EEXIST)'
    reports 2 null version --jsno
    reports 2 null "$(printf %09000d 1)"
    reports 2 CV_CONFIG_BAD config show --set no.such=1
    echo 'no: such' >bad.yaml
    reports 1 null config check --json bad.yaml
}

@test "the deadline of a command that hangs adds one line of JSON" {
    mkfifo silent
    reports 1 CV_DEADLINE --timeout 1ms bench compare silent silent
}

@test "success adds nothing, and an unknown form gets a warning" {
    [ "$(CURVINE_ERRORS=json cv version 2>&1)" = "$(cv version)" ]
    CURVINE_ERRORS=xml run -0 cv version
    has "expected text or json"
}
