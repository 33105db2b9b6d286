#!/usr/bin/env bats
# A host installs from the signed apt repository of "make release", as docs/internals/packaging.md says.

bats_require_minimum_version 1.5.0
load lab

: "${LAB_RELEASE:=bookworm}"
URL=http://lab:8000

setup_file() { LAB_ALSO=curl lab_begin host="$LAB_RELEASE"; }
teardown_file() { lab_down; }
setup() { lab_steps; }
teardown() { lab_end_test; }

sign() ( # DIR
    GNUPGHOME=$(mktemp -d /tmp/cv-gpg.XXXXXX) # the name of its socket must be short
    export GNUPGHOME
    trap 'gpgconf --kill gpg-agent; rm -rf "$GNUPGHOME"' EXIT
    gpg --batch --passphrase '' --quick-generate-key throwaway ed25519 sign
    "$LAB_SOURCE/packaging/release/repositories" throwaway "$1"
)

# The lab has no way to Debian's mirror, so apt keeps its old lists of that.
typed() {
    lab_type host "$(lab_doc 'From a repository' 1 "s|URL|$URL|; s/bookworm/$LAB_RELEASE/
        s|^apt update|& --error-on=any --no-list-cleanup -o Dir::Etc::SourceList=/dev/null|")"
}

@test "apt refuses the repository with another key" {
    install -D -m 644 -t "$LAB/site/apt/pool/$LAB_RELEASE" "$LAB_SOURCE/build/deb-$LAB_RELEASE"/*.deb
    mkdir -p "$LAB/other/apt/pool"
    sign "$LAB/site" 3>&-
    sign "$LAB/other" 3>&-
    mv "$LAB"/site/curvine.asc{,.right}
    cp "$LAB/other/curvine.asc" "$LAB/site"
    lab_in setsid /usr/bin/python3 -m http.server --bind "$(lab_ip lab)" --directory "$LAB/site" "${URL##*:}" \
        < /dev/null > "$LAB/site.log" 2>&1 3>&- &
    lab_run host apt-get install curl
    lab_until 20 lab_run host curl -fsS "$URL/SHA256SUMS"
    run -1 typed
    [[ $output == *"is not signed"* ]]
}

@test "apt install curvine-client brings what it needs, and no server" {
    mv "$LAB"/site/curvine.asc{.right,}
    typed
    grep 'GET /apt/pool/.*/curvine-common_.* 200 ' "$LAB/site.log"
    lab_sh host 'cv --version; cv-fuse --version; test ! -e /usr/bin/cv-master'
}

@test "the servers install from the repository, and serve a mount" {
    lab_run host apt-get install curvine-journal curvine-master curvine-worker
    lab_type host "$(lab_doc 'One host: three commands' 2)"
    lab_sh host 'mount -t curvine curvine:/ /mnt; cp /usr/bin/cv /mnt; cv fs cat :/cv | cmp - /usr/bin/cv'
}
