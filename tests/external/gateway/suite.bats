#!/usr/bin/env bats
# The integration tests of versitygw against cv-gateway (install-suite). `make gateway` runs this.
# run-bats: 60 s
load ../../system/lib
load ../../system/gateway

@test "versitygw's full flow fails only where suite-failures.txt says so" {
    suite=$("$BATS_TEST_DIRNAME/install-suite")
    up
    "$suite" "$AWS_ENDPOINT_URL" "$AWS_ACCESS_KEY_ID" "$AWS_SECRET_ACCESS_KEY" 2>&1 3>&- | sed 's/\x1b\[[0-9]*m//g' >results
    echo "# $(grep -c ^PASS results) pass, $(grep -c ^FAIL results) fail" >&3
    [ "$(grep -c ^PASS results)" -gt 350 ]
    grep -v '^#\|^$' "$BATS_TEST_DIRNAME/suite-failures.txt" | sed 's/.*/^FAIL &:/' >expected
    run -1 grep -v -f expected <(grep ^FAIL results)
}
