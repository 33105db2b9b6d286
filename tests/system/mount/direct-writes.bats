#!/usr/bin/env bats
# Parallel writes with O_DIRECT.
# run-bats: 4 s
load ../lib
load ../own-cluster

# As safetensors saves a model.
@test "threads fill an allocated file with O_DIRECT, the last part first, and their writes run in parallel" {
    up
    port=$(free_port)
    host a -s fuse.http_port="$port"
    head -c 24M /dev/urandom >good
    python3 - "$CLUSTER/a/parallel" "$(pid_of worker)" "$port" 3>&- <<'PY'
import concurrent.futures, mmap, os, random, re, signal, sys, time, urllib.request
path, worker, port, part = sys.argv[1], int(sys.argv[2]), sys.argv[3], 1 << 20
good = mmap.mmap(-1, 24 * part)
good.write(open("good", "rb").read())
def write(number):
    assert os.pwrite(fd, memoryview(good)[number * part:(number + 1) * part], number * part) == part
def requests():
    metrics = urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://127.0.0.1:{port}/metrics").read()
    return int(re.findall(rb"^curvine_fuse_requests (\d+)", metrics, re.M)[0])
fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_DIRECT)
os.posix_fallocate(fd, 0, len(good))
write(23)
with concurrent.futures.ThreadPoolExecutor(8) as pool:
    os.kill(worker, signal.SIGSTOP)
    try:
        writes = pool.map(write, random.Random(1).sample(range(23), 23))
        deadline = time.monotonic() + 20
        while requests() < 8:
            assert time.monotonic() < deadline, f"only {requests()} writes at a time"
            time.sleep(0.01)
    finally:
        os.kill(worker, signal.SIGCONT)
    list(writes)
os.ftruncate(fd, len(good) - 100)
os.fsync(fd)
os.close(fd)
PY
    c fs cat :/parallel | cmp - <(head -c -100 good)
    echo "writes: $(requests_of worker block_write)"
    (($(requests_of worker block_write) <= 24 + 2))
}
