#!/usr/bin/env bats
# make release, in a checkout whose builders make tiny files. gpg, apt and rpm are real, and keep their state in the test.
# run-bats: 5 s

load ../lib

program() { # FILE SCRIPT
    printf '#!/bin/bash -e\n%s\n' "$2" | install -D /dev/stdin "$1"
}

tiny_debs() { # RELEASE
    local name
    for name in common client; do
        install -d -m 755 "build/deb-$1/$name/DEBIAN"
        echo "$1" >"build/deb-$1/$name/$name"
        {
            printf '%s\n' "Package: curvine-$name" 'Version: 1.0' 'Maintainer: test' 'Description: tiny'
            echo "Architecture: $([ $name = common ] && echo all || dpkg --print-architecture)"
            [ $name = common ] || echo 'Depends: curvine-common'
        } >"build/deb-$1/$name/DEBIAN/control"
        dpkg-deb --build "build/deb-$1/$name" "build/deb-$1"
    done
}

tiny_rpm() {
    printf '%s\n' 'Name: curvine-client' {Version:\ 1.0,Release:\ 1} {Summary,License}': none' %description %files >build/spec
    rpmbuild --quiet -bb --define "_topdir $PWD/build/rpm" --dbpath "$PWD/build/rpm/db" build/spec
    mv build/rpm/RPMS/*/*.rpm build/rpm
}

setup_file() {
    command -v apt-get >/dev/null || skip "needs apt"
    GNUPGHOME=$(mktemp -d /tmp/cv-gpg.XXXXXX) # the name of its socket must be short
    export GNUPGHOME CHECKOUT=$BATS_FILE_TMPDIR/checkout
    export RELEASE=$CHECKOUT/build/release/1.0 PATH=$CHECKOUT/bin:$PATH
    gpg --batch --passphrase '' --quick-generate-key 'throwaway other' ed25519 sign 3>&-
    gpg --batch --passphrase '' --quick-generate-key 'throwaway signer' rsa2048 sign 3>&-
    git init -q "$CHECKOUT"
    cd "$CHECKOUT" || return
    install -D -t packaging/release "$CV_ROOT"/packaging/release/*
    echo 'VERSION := 1.0' >Makefile
    echo /build >.gitignore
    program packaging/deps.sh :
    program packaging/deb/build.sh "$(declare -f tiny_debs); tiny_debs \$1"
    program packaging/rpm/build.sh "$(declare -f tiny_rpm); tiny_rpm"
    program tests/external/kubernetes/install 'echo bin'
    program bin/micromamba '[ "$LACKS" != micromamba ]'
    program bin/make '[ $1 != go-deps ] || exec test "$LACKS" != go
        mkdir -p build/portable/dist; touch build/portable/dist/curvine-{1.0-abi3.whl,1.0-linux.tar.gz,hadoop-1.0.jar}'
    program bin/buildah 'touch "$(cut -d: -f2 <<<"$4")"'
    program bin/helm 'touch "$3/curvine-${CHART:-1.0}.tgz"'
    git add .
    git -c user.name=test -c user.email=test commit -qm tiny
    KEY=signer packaging/release/build 3>&-
}

teardown_file() {
    [ -n "${CHECKOUT:-}" ] || return 0
    gpgconf --kill gpg-agent
    rm -rf "$GNUPGHOME"
}

# An apt that knows only ./site, by the line of the manual, and installs below ./root.
own_apt() { # RELEASE
    cp -r "$RELEASE" site
    mkdir -p root/{etc/apt/{apt.conf,preferences}.d,var/{lib/{dpkg,apt/lists},cache/apt/archives,log/apt}}
    touch root/var/lib/dpkg/status
    grep -o 'deb \[signed-by[^"]*' "$CV_ROOT/docs/internals/packaging.md" |
        sed "s|URL|copy:$PWD/site|; s|/etc/apt/keyrings|$PWD/site|; s|bookworm|$1|" >root/etc/apt/sources.list
    export APT_CONFIG=$PWD/apt.conf
    cat >apt.conf <<-END
	Dir "$PWD/root";
	APT::Sandbox::User "$(id -un)";
	DPkg::Options { "--root=$PWD/root"; "--log=$PWD/dpkg.log"; "--force-not-root"; };
	END
}

@test "apt installs the client and what it needs, of its own Debian release" {
    own_apt trixie
    apt-get update --error-on=any
    apt-get install -y curvine-client
    [ "$(cat root/client root/common | xargs)" = "trixie trixie" ]
}

@test "apt refuses another key, and a changed package" {
    own_apt bookworm
    gpg --armor --export other >site/curvine.asc
    run -100 apt-get update
    has "is not signed"
    cp "$RELEASE/curvine.asc" site
    apt-get update
    cp site/apt/pool/trixie/* site/apt/pool/bookworm
    run -100 apt-get install -y curvine-client
    has "Failed to fetch"
}

@test "the rpms are signed, and the signed index has them as they are" {
    run -1 rpmkeys --dbpath "$PWD/db" --checksig "$RELEASE"/yum/*.rpm
    rpmkeys --dbpath "$PWD/db" --import "$RELEASE/curvine.asc"
    run -0 rpmkeys --dbpath "$PWD/db" --checksig "$RELEASE"/yum/*.rpm
    has "signatures OK"
    gpg --verify "$RELEASE"/yum/repodata/repomd.xml{.asc,}
    zgrep "$(cat "$RELEASE"/yum/*.rpm | sha256sum | cut -c1-64)" "$RELEASE"/yum/repodata/*primary.xml.gz
}

@test "the signed checksums cover every file, also after a second signing" {
    cp -r "$RELEASE" site
    cd site
    touch added
    "$CV_ROOT/packaging/release/repositories" signer .
    gpg --verify SHA256SUMS{.asc,}
    run -0 sha256sum --check SHA256SUMS
    [ ${#lines[@]} = "$(find . -type f -not -name 'SHA256SUMS*' | wc -l)" ]
    for ending in deb rpm whl gz jar tar tgz; do has ".$ending: OK"; done
}

@test "a wrong key, a missing tool, a part of another version or a changed checkout makes no release" {
    KEY=signer run -1 "$CHECKOUT/packaging/release/build"
    has "exists"
    git clone -q "$CHECKOUT" .
    for key in '' nobody throwaway; do
        KEY=$key run -1 packaging/release/build
        has "gpg --list-secret-keys"
    done
    for tool in micromamba go; do KEY=signer LACKS=$tool run -1 packaging/release/build; done
    [ ! -e build ]
    KEY=signer SUITES=bookworm RPMS=$RELEASE/yum CHART=0.9 run -1 packaging/release/build
    has "another version"
    [ ! -e build/release/1.0 ]
    touch changed
    KEY=signer run -1 packaging/release/build
    has "git status"
}
