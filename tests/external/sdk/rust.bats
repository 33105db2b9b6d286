#!/usr/bin/env bats
# The crates as users meet them: outside the checkout, and before S3. `make rust` packs them and runs this.
# run-bats: 600 s

load ../../system/lib
load ../../system/s3
load bucket

VERSION=$(sed -n 's/^VERSION := //p' "$CV_ROOT/Makefile")

cached_test() {
    cargo test -q --manifest-path "$CV_ROOT/sdk/rust/Cargo.toml" -p curvine-object-store --features test-s3,test-clouds --lib --test cached "$@" 3>&-
}

setup_file() {
    s3_install
    cached_test --no-run
}

new_project() {
    cargo new -q --vcs none lines
    cd lines || return
    cp "$CV_ROOT/sdk/rust/curvine/examples/lines.rs" src/main.rs
    printf '[profile.dev]\ndebug = false\nincremental = false\n' >>Cargo.toml
    unset CURVINE_LIB_DIR
}

counts_lines() {
    cv fs mkdir -p :/results
    cargo build -q
    run -0 "$CARGO_TARGET_DIR/debug/lines" /data /results/lines
    [ "$output" = $'a.csv 1000\nb.csv 200000' ]
    [ "$(cv fs cat :/results/lines)" = "$output" ]
}

@test "the packed crates use the installed library, and read a bucket" {
    make -s -C "$CV_ROOT" install PREFIX="$PWD/installed" 3>&-
    new_project
    echo '[patch.crates-io]' >>Cargo.toml
    for name in curvine curvine-sys curvine-object-store; do
        tar xmf "$CARGO_TARGET_DIR/package/$name-$VERSION.crate" -C ..
        echo "$name = { path = '../$name-$VERSION' }" >>Cargo.toml
    done
    sed -i "s/^\[dependencies\]/&\ncurvine = '$VERSION'\ncurvine-object-store = '$VERSION'/" Cargo.toml
    PKG_CONFIG_LIBDIR=$PWD run -101 cargo build -q -p curvine-sys
    has "no libcurvine: install Curvine's packages"
    export PKG_CONFIG_PATH=$BATS_TEST_TMPDIR/installed/lib/pkgconfig LD_LIBRARY_PATH=$BATS_TEST_TMPDIR/installed/lib
    counts_lines
}

@test "the README's command adds the crate from a git URL, which builds the library and reads a bucket" {
    git clone -q "file://$CV_ROOT" clone
    new_project
    cargo add -q curvine --git "file://$BATS_TEST_TMPDIR/clone"
    counts_lines
    run -0 ldd "$CARGO_TARGET_DIR/debug/lines"
    lacks libcurvine
    # After a change to any folder of the library, Cargo must build it again.
    built=$(dirname "$(ls -dt "$CARGO_TARGET_DIR"/debug/build/curvine-sys/*/out/obj | head -n 1)")
    for folder in "$built"/obj/*; do grep -x "cargo::rerun-if-changed=.*/${folder##*/}" "$built/../run/stdout"; done
}

@test "the store reads s3:// through the cache, and from the bucket while no worker responds" {
    cv umount -y :/data
    XDG_CACHE_HOME=$PWD S3_PARAMS=${s3_params[*]} cached_test
}
