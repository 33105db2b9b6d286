#!/usr/bin/env bats
# The portable wheel and jar in the oldest environments that the manual names. make python-long runs the newest.
# run-bats: 400 s

load ../../system/lib

CACHE=${XDG_CACHE_HOME:-$HOME/.cache}/curvine-tests
OLD=$CACHE/ml-oldest
DIST=$CV_ROOT/build/portable/dist

setup_file() {
    [ -x "$OLD/bin/python" ] || micromamba create -q -y -p "$OLD" --override-channels -c conda-forge python=3.10 'pytorch=2.5=cpu_generic*' pip
    local pip=("$OLD/bin/python" -m pip install -q --disable-pip-version-check --root-user-action ignore --no-compile)
    "${pip[@]}" --no-deps --force-reinstall "$DIST"/*.whl
    "${pip[@]}" "$(echo "$DIST"/*.whl)[torch]" datasets==3.2.0 fsspec==2024.9.0 s3fs==2024.9.0 aiobotocore==2.15.2 torchdata==0.11.0 \
        duckdb==1.5.6 pytest==9.2.0
}

@test "with the loader and C library of glibc 2.28, Python 3.10 writes and reads, and the jar's library finds all its symbols" {
    local libc=$CACHE/glibc-2.28/$HOSTTYPE-conda-linux-gnu/sysroot/lib64
    jar xf "$DIST"/*.jar META-INF/native
    LD_BIND_NOW=1 run -0 "$BATS_TEST_DIRNAME/with-cluster" 1 "$libc/ld-2.28.so" --inhibit-cache --library-path "$libc" "$OLD/bin/python3.10" -c '
import ctypes, fsspec, os, sys
ctypes.CDLL(sys.argv[1]).Java_io_curvine_Native_open
fs = fsspec.filesystem("cv")
fs.pipe("/a", bytes(5 << 20))
print(os.confstr("CS_GNU_LIBC_VERSION"), len(fs.cat("/a")))' "$PWD"/META-INF/native/*/libcurvine-jni.so 3>&-
    has "glibc 2.28 5242880"
}

@test "the package's tests pass with Python 3.10, fsspec and s3fs 2024.9, datasets 3.2 and PyTorch 2.5" {
    PYTHONDONTWRITEBYTECODE='' "$OLD/bin/python" -m pytest -q --tb=short -p no:cacheprovider -o faulthandler_timeout=900 \
        "$CV_ROOT"/sdk/python/tests/{test_{files,fsspec,urls}.py,long/test_{tables,training,checkpoints}.py} 3>&-
}

@test "the oldest s3fs that pip may choose reaches only the service that its job names" {
    "$OLD/bin/python" -m pip install -q --disable-pip-version-check --root-user-action ignore --no-deps --target old s3fs==0.4.2
    PYTHONPATH=$PWD/old "$OLD/bin/python" -m pytest -q --tb=short -p no:cacheprovider "$CV_ROOT/sdk/python/tests/test_old_s3fs.py" 3>&-
}

@test "old connectors of the other clouds show the endpoint that their job names, or are not routed" {
    while read -r scheme expected package; do
        "$OLD/bin/python" -m pip install -q --disable-pip-version-check --root-user-action ignore --no-compile \
            --target "$package" fsspec==2024.9.0 "$package"
        [ "$(PYTHONPATH=$PWD/$package "$OLD/bin/python" "$BATS_TEST_DIRNAME/old_connector.py" "$scheme")" = "$expected" ]
    done <<'END'
gs  unknown            gcsfs==0.8.0
gs  http://127.0.0.1:9 gcsfs==2024.9.0.post1
az  127.0.0.1:9/a      adlfs==2022.2.0
az  127.0.0.1:9/a      adlfs==2024.7.0
oss http://127.0.0.1:9 ossfs==2025.5.0
END
}

@test "the wheel and the jar have our licence, and those of the libraries in them" {
    for package in "$DIST"/*.{whl,jar}; do
        run -0 jar tf "$package"
        for name in curvine liburing isa-l xxhash yaml openssl; do has "/licenses/$name"; done
    done
}
