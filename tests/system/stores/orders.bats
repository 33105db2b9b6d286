#!/usr/bin/env bats
# Random trees in stores that list in an order of their own, with short and empty pages. SEED chooses the tree.
# run-bats: 30 s
load ../lib
load ../gateway
load ../inventory

# The letters sort differently in each order. Names of files have an even length, and those of directories an odd one.
random_keys() {
    python3 - "${SEED:-1}" <<'END' | LC_ALL=C sort -u
import random, sys
r = random.Random(int(sys.argv[1]))
def name(*lengths): return "a" + "".join(r.choices("a-.0\uff08\U0001f600", k=r.choice(lengths) - 1))
directories = ["wide/"]
for _ in range(40):
    directories.append(r.choice(["", "wide/", r.choice(directories)]) + name(1, 3) + "/")
for directory in directories * 3 + ["wide/"] * 400:
    sys.stdout.buffer.write(f"{directory}{name(2, 4)}\n".encode())
END
}

is_all_keys() {
    LC_ALL=C sort | diff - keys
}

files_in() {
    find "$1" -type f -printf '%P\n'
}

all_see_all_keys() { # ORDER [BUCKET]
    echo "SEED=${SEED:-1}"
    random_keys >keys
    inventory "$1" "${SEED:-1}"
    uri=s3://${2:-data}
    CV_TEST_BOUNDS=master_bookmark_names=100,job_page=2 up --masters 3
    c mount "$uri" :/data "${s3_params[@]}"
    c mount "$uri" :/second "${s3_params[@]}"
    mount_data

    c fs stat :/data/wide >/dev/null
    touch hold
    files_in m >found 3>&- &
    until_ok 20 grep -q holding inventory.log
    kill_leader
    rm hold
    wait $!
    is_all_keys <found
    c refresh :/data
    files_in m | is_all_keys

    grep -m 5 '^wide/[^/]*$' keys | sed 's|^|:/second/|' | xargs cv --dir "$CLUSTER" fs stat >/dev/null
    through_gateway 'second?list-type=2' | grep -oP '<Key>\K[^<]*' | diff - keys

    mkdir out
    c copy "$uri" "file://$PWD/out" "${s3_params[@]/--param/--from-param}"
    touch out/surplus
    run -0 c copy --delete "$uri" "file://$PWD/out" "${s3_params[@]/--param/--from-param}"
    files_in out | is_all_keys
    has "unchanged, 1 deleted"
}

# bats test_tags=long
@test "mount, gateway and cv copy see all keys in bytewise order" {
    all_see_all_keys bytes
}

# bats test_tags=long
@test "mount, gateway and cv copy see all keys in the order of UTF-16" {
    all_see_all_keys utf16
}

# bats test_tags=long
@test "mount, gateway and cv copy see all keys where the slash comes first" {
    all_see_all_keys slash-first
}

@test "mount, gateway and cv copy see all keys in shuffled order" {
    all_see_all_keys shuffled
}

# bats test_tags=long
@test "mount, gateway and cv copy see all keys where each directory is shuffled" {
    all_see_all_keys shuffled-levels
}

# bats test_tags=long
@test "mount, gateway and cv copy see all keys of a directory bucket" {
    all_see_all_keys shuffled data--use1-az4--x-s3
    c mount s3://data--use1-az4--x-s3 :/signed "${s3_params[@]:0:2}" --param access_key=a --param secret_key=b
    [ "$(requests REFUSED)" = 0 ]
}

@test "a listing whose order changes between two pages is whole, and a copy deletes nothing before it knows" {
    { seq -f 'd/😀%04g' 1000; echo d/（; } | LC_ALL=C sort >keys
    inventory utf16
    CV_TEST_BOUNDS=job_page=2 attach
    c fs ls -1 :/data/d | sed 's|^|d/|' | is_all_keys
    mkdir -p out/d
    touch out/d/（
    run -0 c copy --delete --dry-run s3://data "file://$PWD/out" "${s3_params[@]/--param/--from-param}"
    has "1001 files"
    [ "$(c jobs show 1 --json | jq .deleted)" = 0 ]
    run ! c mount update :/data --param order=mine
    has "expected sorted or any"
}

@test "blanks around a manifest's lines lose no file, and a missing file is named" {
    printf '%s\n' a b d/c 'e ' f 'LIST	{"body": "a \r\n\tb\n d/c\t\ne \n/f\n  \ngone"}' >keys
    inventory
    up
    c mount "${s3_params[1]#*=}/data" :/web --param manifest=LIST
    [ "$(c fs ls :/web --json | jq -c 'map(.name)')" = '["a","b","d","e ","f"]' ]
    [ "$(c fs ls -1 :/web/d)" = c ]
    run -0 c refresh --dry-run :/web
    has :/web/gone
}
