# Commits to a store that another program writes, too: `load ../clouds/publish` after `load stores`. $store_lacks may name if-match.
# shellcheck disable=SC2154

# A cluster with a gateway, mounted at m.
serve() {
    samples
    cluster_start --capacity 1GiB --gateway >exports
    # shellcheck disable=SC1091
    . ./exports
    mkdir m
    cv --dir c mount :/ m 3>&-
}

# Leaves the files "headers" and "body".
answers() { # STATUS METHOD KEY [OPTION of curl...]
    [ "$(curl -s --aws-sigv4 aws:amz:any:s3 -u "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' \
        -D headers -o body -w '%{http_code}' -X "$2" "${@:4}" "$AWS_ENDPOINT_URL/$bucket/$3")" = "$1" ] || { cat headers && head -c 500 body && false; }
}

if_same() { sed -n 's/^etag: \(.*\)\r/if-match: \1/Ip' headers; }

rename_exclusively() {
    python3 -c 'import ctypes, os, sys
if ctypes.CDLL(None, use_errno=True).renameat2(-100, sys.argv[1].encode(), -100, sys.argv[2].encode(), 1):
    sys.exit(os.strerror(ctypes.get_errno()))' "$@"
}

check_conditional_puts() { # FILE
    local stale
    answers 200 PUT "$1/first" -T "$1" -H 'if-none-match: *'
    stale=$(if_same)
    holds "$1/first" "$1"
    ls "m/$bucket/$1"
    store put "$1/taken" other
    answers 412 PUT "$1/taken" -T "$1" -H 'if-none-match: *'
    holds "$1/taken" other
    store put "$1/first" other
    if store_has if-match; then
        answers 412 PUT "$1/first" -T "$1" -H "$stale"
        answers 200 GET "$1/first"
        cmp body other
        answers 200 PUT "$1/first" -T "$1" -H "$(if_same)"
        answers 200 PUT "$1/first" -T other -H "$(if_same)"
    else
        run ! answers 200 PUT "$1/first" -T "$1" -H "$stale" # 412 if the cluster has seen the change
        answers 200 GET "$1/taken"
        answers 501 PUT "$1/taken" -T "$1" -H "$(if_same)"
    fi
    holds "$1/first" other
}

check_exclusive() { # FILE COMMAND
    local dir=m/$bucket/$1
    cp --remove-destination "$1" "$dir/temporary" # a file that a link has copied cannot change in place
    ls "$dir"
    store put "$1/$2" other
    run -1 "$2" "$dir/temporary" "$dir/$2"
    has "File exists"
    cmp "$dir/$2" other
    holds "$1/$2" other
    "$2" "$dir/temporary" "$dir/$2-free"
    holds "$1/$2-free" "$1"
}

check_publishing() {
    local file bucket=data
    serve
    cv --dir c mount --rw --conflict last-wins "$uri" :/data "${params[@]}" --param part_size=5MiB --param max_staleness=1h
    for file in small large; do
        check_conditional_puts $file
        check_exclusive $file link
        check_exclusive $file rename_exclusively
    done
    cv --dir c sync flush
}
