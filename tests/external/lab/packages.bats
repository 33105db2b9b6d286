#!/usr/bin/env bats
# The deb packages as files: reproducible, complete, with debug symbols, clean for lintian; for arm64 where its libraries can be had.

bats_require_minimum_version 1.5.0
load lab
load packages

: "${LAB_RELEASE:=bookworm}"

setup_file() {
    local missing
    missing=$(lab_needs) || { echo "$missing" > "$BATS_FILE_TMPDIR/missing"; return 0; }
    cd "$LAB_SOURCE" || return 1
    # Packages of an earlier commit would differ from the second build.
    LAB_KEEP_PACKAGES='' tests/external/lab/packages "$LAB_RELEASE" > "$BATS_FILE_TMPDIR/packages" 3>&-
}

setup() {
    lab_begin_test
    cd "$LAB_SOURCE" || return 1
    debs=build/deb-$LAB_RELEASE
    export DPKG_DEB_COMPRESSOR_LEVEL=0 # as in tests/external/lab/packages
}

@test "deb: built twice, elsewhere and without a cache, the packages are equal" {
    CCACHE_DISABLE=1 DEB_BUILD_DIR=/elsewhere/and/deeper DEB_OUT=$BATS_TEST_TMPDIR/again packaging/deb/build.sh "$LAB_RELEASE"
    sums "$debs" deb > "$BATS_TEST_TMPDIR/first"
    sums "$BATS_TEST_TMPDIR/again" deb > "$BATS_TEST_TMPDIR/second"
    diff "$BATS_TEST_TMPDIR/first" "$BATS_TEST_TMPDIR/second"
}

@test "deb: lintian finds nothing that is not explained" {
    command -v lintian > /dev/null || skip "no lintian: make lab-deps"
    run lintian --allow-root --fail-on error,warning $(find "$debs" -maxdepth 1 -name '*.deb' -not -name '*dbgsym*')
    echo "$output"
    [ "$status" = 0 ]
}

@test "deb: each package has what files.list says, and the debug symbols of its programs" {
    triplet=$(dpkg-architecture -qDEB_HOST_MULTIARCH)
    for p in $(sed -n 's/^Package: //p' packaging/deb/control); do
        dpkg-deb -c "$debs"/${p}_*.deb | awk '$1 !~ /^d/ { sub(/^\./, "", $6); sub(/\.gz$/, "", $6); print $6 }' |
            grep -vE "^/usr/share/(doc/$p/(changelog|copyright|changelog.Debian)|lintian/)" | sort > "$BATS_TEST_TMPDIR/has"
        diff <(listed "$p" "lib/$triplet" | sed 's/\.gz$//') "$BATS_TEST_TMPDIR/has"
    done
    mkdir "$BATS_TEST_TMPDIR/x"
    dpkg-deb -x "$debs"/curvine-master_*.deb "$BATS_TEST_TMPDIR/x"
    dpkg-deb -x "$debs"/curvine-master-dbgsym_*.deb "$BATS_TEST_TMPDIR/x"
    id=$(file "$BATS_TEST_TMPDIR/x/usr/bin/cv-master" | sed -n 's/.*BuildID\[sha1\]=\([0-9a-f]*\).*/\1/p')
    [ -s "$BATS_TEST_TMPDIR/x/usr/lib/debug/.build-id/${id:0:2}/${id:2}.debug" ]
}

@test "deb: each link of the manual leads to a page of the package" {
    dpkg-deb -x "$debs"/curvine-common_*.deb "$BATS_TEST_TMPDIR/x"
    [ -s "$BATS_TEST_TMPDIR/x/usr/share/doc/curvine-common/install.md" ]
    tests/lint/check-links "$BATS_TEST_TMPDIR/x/usr/share/doc/curvine-common"
}

@test "deb: it depends on the packages its programs are linked with, and on no others" {
    local program package depends tree
    tree=$(tests/external/lab/tree build "$LAB_RELEASE")
    for program in cv-journal:curvine-journal cv-master:curvine-master cv-worker:curvine-worker cv-gateway:curvine-gateway cv:curvine-client libcurvine.so.0:libcurvine0; do
        package=${program#*:}
        dpkg-deb -x "$debs/${package}"_*.deb "$BATS_TEST_TMPDIR/$package"
        find "$BATS_TEST_TMPDIR/$package/usr/bin" "$BATS_TEST_TMPDIR/$package/usr/lib" -type f \( -name 'cv*' -o -name '*.so.0' \) \
            -exec objdump -p {} \; 2> /dev/null | awk '$1 == "NEEDED" { print $2 }' | grep -v '^ld-linux' | sort -u > "$BATS_TEST_TMPDIR/needed"
        dpkg-deb -f "$debs/${package}"_*.deb Depends | tr ',' '\n' | grep -vxF ' libcurl4t64 | libcurl4' | # cv loads it with dlopen
            awk '{ print $1 }' | grep -vx 'curvine-common\|fuse3' > "$BATS_TEST_TMPDIR/depends"
        [ -s "$BATS_TEST_TMPDIR/needed" ]
        # What each of them has of what is needed.
        : > "$BATS_TEST_TMPDIR/had"
        while read -r depends; do
            dpkg-query --admindir="$tree/var/lib/dpkg" -L "$depends" | sed 's|.*/||' | sort -u | comm -12 - "$BATS_TEST_TMPDIR/needed" > "$BATS_TEST_TMPDIR/has"
            [ -s "$BATS_TEST_TMPDIR/has" ] || { echo "$package depends on $depends for nothing"; return 1; }
            cat "$BATS_TEST_TMPDIR/has" >> "$BATS_TEST_TMPDIR/had"
        done < "$BATS_TEST_TMPDIR/depends"
        diff <(sort -u "$BATS_TEST_TMPDIR/had") "$BATS_TEST_TMPDIR/needed"
    done
}

@test "deb: for arm64, by a cross compiler" {
    tests/external/lab/tree build-arm64 "$LAB_RELEASE" > "$BATS_TEST_TMPDIR/arm" 2>&1 || skip "no libraries of arm64 to be had: $(tail -n 1 "$BATS_TEST_TMPDIR/arm")"
    packaging/deb/build.sh "$LAB_RELEASE" arm64
    [ "$(dpkg-deb -f build/deb-"$LAB_RELEASE"-arm64/curvine-master_*.deb Architecture)" = arm64 ]
    dpkg-deb -x build/deb-"$LAB_RELEASE"-arm64/curvine-client_*.deb "$BATS_TEST_TMPDIR/x"
    file "$BATS_TEST_TMPDIR/x/usr/bin/cv" | grep 'ARM aarch64'
    # What programs print of themselves is the same.
    dpkg-deb -x "$debs"/curvine-client_*.deb "$BATS_TEST_TMPDIR/y"
    diff -r "$BATS_TEST_TMPDIR/x/usr/share/man" "$BATS_TEST_TMPDIR/y/usr/share/man"
}
