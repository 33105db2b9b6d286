# What every store that writes must do: `load stores` after `load lib`. A test sets $uri and $params, and calls the checks.
# $store_lacks may name what a store does not have: open-uploads (that it lists and aborts), whole-copies, part-copies, tags,
# tag-replies (it takes tags, and does not show them as S3 does), replacing (of headers, in a copy).
# shellcheck disable=SC2154

PART=$((5 << 20))
LARGE=$((2 * PART + 1234))

store() { # [--OPTION=VALUE...] COMMAND...
    local options=()
    [[ $uri = http* ]] || options=(--param part_size=$PART)
    while [[ $1 = --* ]]; do
        options+=("$1")
        shift
    done
    "$CV_TOOLS/cv-ufs" "${params[@]}" --deadline $((30 * ${CV_PATIENCE:-1})) "${options[@]}" "$uri" "$@"
}

store_has() { [[ ${store_lacks:-} != *"$1"* ]]; }
identity() { store stat "$1" | awk '{ print $2 ":" $3 }'; }
holds() { store get "$1" | cmp - "$2"; }
keys() { store --recursive list | cut -d' ' -f4- | paste -sd' '; }

refused() { # ERROR ARGUMENT...
    run -1 store "${@:2}"
    has "$1"
}

samples() {
    echo small >small
    echo another >other
    head -c $LARGE /dev/urandom >large
}

# ca.pem and key.pem, for the name localhost only.
certificate() {
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key.pem -out ca.pem -days 2 -subj /CN=localhost \
        -addext subjectAltName=DNS:localhost 2>/dev/null
}

check_conditions() {
    local file first
    for file in small large; do
        first=$(store --identity=none --tag=7 put a/$file $file | awk '{ print $2 ":" $3 }')
        [ "$(identity a/$file)" = "$first" ]
        store --identity=none --tag=7 put a/$file $file # again, as after a crash
        refused STALE_IDENTITY --identity=none --tag=8 put a/$file $file
        holds a/$file $file
        store --identity="$first" put a/$file other
        refused STALE_IDENTITY --identity="$first" put a/$file $file
        refused STALE_IDENTITY --identity="$first" delete a/$file
        holds a/$file other
        store --identity="$(identity a/$file)" delete a/$file
        store --identity="$first" delete a/$file
        refused STALE_IDENTITY --identity="$first" put a/$file $file
        refused ENOENT stat a/$file
    done
    refused EINVAL delete -
    refused EINVAL abort a/small
}

check_attributes() {
    local file me
    me="$(id -u) $(id -g)"
    for file in small large; do
        store --attributes="640:${me/ /:}:1700000000250000000" --tag=9 --xattr=user.a=b put $file $file
        [ "$(store attributes $file)" = "640 $me 1700000000250000000 9" ]
    done
    store mkdir d/e
    store mkdir d/e/
    [[ $(store stat d/e) = dir* ]]
    store delete d/e/
    refused ENOENT stat d/e
}

check_resuming() {
    local id
    id=$(store --tag=5 begin 'r/a b&c')
    store --upload="$id" --share --offset=$PART --length=$PART put 'r/a b&c' large
    [ "$(store --upload="$id" parts 'r/a b&c')" = "2 $PART" ]
    if store_has open-uploads; then [ "$(store uploads r/)" = "$id r/a b&c" ]; fi
    [ -z "$(store uploads s/)" ]
    [[ $(keys) != *curvine* && $(keys) != *"a b"* ]]
    run -0 store --counters --upload="$id" --identity=none --tag=5 put 'r/a b&c' large
    has "sent $((LARGE - PART)) copied 0 resumed $PART"
    holds 'r/a b&c' large
    run -0 store --counters --upload="$id" --identity=none --tag=5 put 'r/a b&c' large
    has "sent 0 copied 0 resumed $LARGE"

    # Another program takes the key meanwhile.
    id=$(store begin taken)
    store put taken other
    refused STALE_IDENTITY --upload="$id" --identity=none put taken large
    holds taken other
    store --upload="$id" abort taken
    store --upload="$id" abort taken
    if store_has open-uploads; then refused UPLOAD_GONE --upload="$id" parts taken; fi
    CV_TEST_BOUNDS=least store --upload="$id" put taken large # in windows that are smaller than a part
    holds taken large
    [ -z "$(store uploads)" ]
}

check_copies() {
    local base
    store --attributes=0:0:0:1700000000000000000 put 'c/a +ü' large
    base="$(identity 'c/a +ü'):c/a +ü"
    run -0 store --counters --base="$base" --identity=none copy twin
    if store_has whole-copies; then has "sent 0 copied $LARGE"; fi
    holds twin large
    [[ $(store attributes twin) = *" 1700000000000000000 "* ]]
    refused STALE_IDENTITY --base="$base" --identity=none copy twin
    printf changed | dd of=large bs=1 seek=$((PART + 5)) conv=notrunc status=none
    run -0 store --counters --base="$base" --identity="${base%:*}" --offset=$((PART + 5)) --length=7 put 'c/a +ü' large
    if store_has part-copies; then has "sent $PART copied $((LARGE - PART))"; fi
    holds 'c/a +ü' large
    refused SOURCE_CHANGED --base="$base" copy late
    refused ENOENT stat late
}

# Of buckets.
check_descriptions() {
    local file given=$'cache-control: max-age=7\ncontent-type: text/x-odd\nx-amz-meta-mtime: mine\nx-amz-meta-team: a b\n'
    described() { store describe "$1" | grep -Ev 'class|count|acl|owner|group|checksum' | sort; }
    for file in small large; do
        run -0 store --counters --description="$given"$'x-amz-tagging: a=b%20c\n' put described $file
        if ! store_has tag-replies; then
            [ "$(described described | grep -v tagging)" = "${given%?}" ]
        elif store_has tags; then
            [ "$(described described)" = "${given}x-amz-tagging: a=b%20c" ]
        else
            has "cannot hold tags"
            [ "$(described described)" = "${given%?}" ]
        fi
    done
    store --description=$'cache-control: no-cache\ncontent-type: a/b\n' --base="$(identity described):described" copy replaced
    if store_has replacing; then [ "$(described replaced)" = $'cache-control: no-cache\ncontent-type: a/b' ]; fi
    store --identity="0:$(identity replaced | cut -d: -f2)" put replaced large
    refused malformed --description=$'a: b\rc: d\n' put never small
    store_has tags && store_has tag-replies || return 0
    file=$(identity described)
    store --description=$'x-amz-tagging: d=e%2Bf\n' tags described
    [ "$(described described)" = "${given}x-amz-tagging: d=e%2Bf" ]
    [ "$(identity described)" = "$file" ]
}

check_renames() {
    local first
    store put m/a small
    store put m/b other
    first=$(identity m/a)
    refused STALE_IDENTITY --base="$first:m/a" --identity=none rename m/b
    refused SOURCE_CHANGED --base="$first:m/b" rename m/c
    store --base="$first:m/a" --identity=none rename n/o/a
    store --base="$first:m/a" --identity=none rename n/o/a # again, as after a crash
    store --base=n --identity=none rename p
    refused ENOENT --base=n rename q
    refused ENOTEMPTY delete p/o/
    cat small other >both
    store --identity="$first" append p/o/a both
    refused STALE_IDENTITY --identity="$first" append p/o/a large
    holds p/o/a both
    refused EINVAL put ../out small
    refused EINVAL put a//b small
}
