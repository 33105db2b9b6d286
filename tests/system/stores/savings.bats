#!/usr/bin/env bats
# The direct cost that cv cost estimates, against the same program's run on the bucket, metered by cv-far.
# run-bats: 60 s, long, once
load ../lib
load ../s3
load ../distant

export VENV=${XDG_CACHE_HOME:-$HOME/.cache}/curvine-tests/pyarrow

setup_file() {
    s3_install
    "$VENV/bin/python" -c 'import pyarrow' 2>/dev/null && return
    python3 -m venv --clear "$VENV"
    "$VENV/bin/pip" install -q --no-compile --only-binary :all: pyarrow==27.0.0
}

# TOP is the bucket's name, or the mount point.
program() { # TOP CODE
    "$VENV/bin/python" -c "import os, pyarrow as pa, pyarrow.fs, pyarrow.parquet as pq, random
top = '$1'
fs = pa.fs.LocalFileSystem() if top != 'data' else pa.fs.S3FileSystem(
    endpoint_override='${s3_params[1]#endpoint=}', region='$s3_region', access_key='$s3_access', secret_key='$s3_secret')
$2
os._exit(0)"
}

# With the prices of S3 within a region, and across the internet.
is_estimated() { # NAME CODE
    local download metered bytes requests_cost
    [ -z "$(no_fuse)" ] || skip "$(no_fuse)"
    count_anew
    program data "$2"
    bytes=$(tail -n +$(($(<counted) + 1)) far.log | awk '$1 == "bytes" { sum += $2 } END { print sum }')
    requests_cost="($(requests 'GET|HEAD') * 0.0004 + $(requests LIST) * 0.005) / 1000"
    attach
    mkdir mnt
    c mount :/s "$PWD/mnt"
    program "$PWD/mnt" "$2"
    c umount "$PWD/mnt"
    for download in 0 0.09; do
        c mount update :/s --param "prices=read:0.0004,write:0.005,download:$download"
        metered=$(jq -n "$requests_cost + $bytes / 1073741824 * $download")
        c cost :/s --json >cost
        jq -r "\"# $1, $download a GiB: metered \($metered * 1e6 | round) millionths, estimated \" +
            ([.direct, .direct_low, .direct_high | . * 1e6 | round] | \"\(.[0]) (\(.[1]) to \(.[2]))\")" cost >&3
        jq -e "(.direct / $metered - 1 | fabs) <= 0.25 or (.direct_low <= $metered and $metered <= .direct_high and ${3:-false})" cost
    done
}

@test "two epochs, with a GET for each sample" {
    far_start
    objects set 4 150 110000 >keys
    is_estimated "epochs" "
import subprocess
names = [f.path for f in fs.get_file_info(pa.fs.FileSelector(top + '/set', recursive=True)) if f.is_file]
names = [name for _ in range(2) for name in random.sample(names, 600)]
if top == 'data':
    subprocess.run(['curl', '-fsS', '--noproxy', '*', '--aws-sigv4', 'aws:amz:$s3_region:s3', '-u', '$s3_access:$s3_secret', '-H',
                    'x-amz-content-sha256: UNSIGNED-PAYLOAD', *('${s3_params[1]#endpoint=}/' + n for n in names)], stdout=subprocess.DEVNULL, check=True)
else:
    assert sum(len(open(name, 'rb').read()) for name in names) == 1200 * 110000"
}

@test "an epoch with a HEAD before each GET lies in the range" {
    far_start
    objects set 4 150 110000 >keys
    is_estimated "an epoch by pyarrow" "
names = [f.path for f in fs.get_file_info(pa.fs.FileSelector(top + '/set', recursive=True)) if f.is_file]
assert sum(len(fs.open_input_file(name).read()) for name in random.sample(names, 600)) == 600 * 110000" true
}

@test "a scan of two columns of Parquet" {
    far_start
    mkdir "$s3_data/data/table"
    program "$s3_data/data" "
rows = 1 << 20
table = pa.table({name: pa.Array.from_buffers(pa.int64(), rows, [None, pa.py_buffer(os.urandom(8 * rows))]) for name in 'abcdef'})
pq.write_table(table, top + '/table/0.parquet', row_group_size=rows // 4, use_dictionary=False, compression='none')
for n in range(1, 6):
    os.link(top + '/table/0.parquet', f'{top}/table/{n}.parquet')"
    is_estimated "a Parquet scan" "assert len(pq.read_table(top + '/table', columns=['b', 'e'], filesystem=fs)) == 6 << 20" true
}
