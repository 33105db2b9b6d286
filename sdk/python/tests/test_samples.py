# SPDX-License-Identifier: Apache-2.0
"""What the datasets do without PyTorch. long/test_training.py has the rest."""
import itertools
from collections import Counter

import pytest
import s3fs

import curvine
from curvine import _samples
from curvine._url_samples import Objects


@pytest.mark.parametrize("remainder", ["pad", "drop", "keep"])
def test_ranks_and_workers_divide_an_epoch(remainder):
    for total, ranks, workers in itertools.product([0, 1, 2, 7, 24, 25], [1, 2, 3, 8], [1, 2, 5]):
        shares = [[p for worker in range(workers) for p in _samples.positions(total, rank, ranks, remainder, worker, workers)]
                  for rank in range(ranks)]
        assert [len(share) for share in shares] == [_samples.count_for_rank(total, rank, ranks, remainder) for rank in range(ranks)]
        seen = Counter(p for share in shares for p in share)
        assert remainder == "keep" or len({len(share) for share in shares}) == 1
        assert remainder == "pad" or set(seen.values()) <= {1}
        assert set(seen) == set(range(total - total % ranks if remainder == "drop" else total))
        assert seen.total() - total < ranks


def test_files_of_a_bucket_are_read_in_order_cold_and_warm(bucket, home):
    objects = {f"{d}/{i:02}.bin": bytes([i]) * size for d in "ab" for i, size in enumerate([0, 1, 5000, 65536, 65537, 300_000] * 4)}
    for key, data in {**objects, "a/notes.txt": b"no sample"}.items():
        bucket.put(key, data)
    curvine.attach(bucket.url, f"{home}/data", params=bucket.params)
    client = curvine.Client()
    files = _samples.Files(client, f"cv:/{home}/data", "*.bin")
    ratios = []
    for _ in range(2):
        before = client.counters()
        assert list(files.read(client, range(len(files)), 8)) == [(f"{home}/data/{key}", data) for key, data in objects.items()]
        ratios.append(client.counters().since(before).hit_ratio)
    assert ratios == [0, 1]


def test_reading_ahead_is_bounded(home, cvfs):
    cvfs.pipe({f"{home}/{i:02}": bytes(100) for i in range(40)})
    client = curvine.Client()
    samples = _samples.Files(client, home, "*").read(client, range(40), 4)
    next(samples)
    samples.close()
    assert 100 <= client.counters().read_bytes <= 400


def test_files_that_changed_since_the_listing(home, cvfs):
    cvfs.pipe({f"{home}/{name}": b"12345" for name in ("gone", "grown", "shrunk")})
    client = curvine.Client()
    files = _samples.Files(client, home, "*")
    cvfs.pipe({f"{home}/grown": b"1234567", f"{home}/shrunk": b"1"})
    cvfs.rm(f"{home}/gone")
    assert [sample.data for sample in files.read(client, [1, 2], 4)] == [b"1234567", b"1"]
    with pytest.raises(FileNotFoundError, match="gone"):
        list(files.read(client, [1, 0, 2], 4))
    with pytest.raises(FileNotFoundError, match=r"no file below .* matches \*.jpg"):
        _samples.Files(client, home, "*.jpg")


@pytest.mark.parametrize("source, mode", [("directory", "cache"), ("list", "fs"), ("url", "cache"), ("url", "fs")])
def test_a_warm_sample_asks_the_master_nothing(bucket, cluster, home, source, mode):
    contents = [bytes([i]) * (1 + i * 2000) for i in range(100)]
    store = s3fs.S3FileSystem(**bucket.options)
    store.pipe({f"{bucket.name}/{i:02}": data for i, data in enumerate(contents)})
    curvine.attach(bucket.url, f"{home}/b", mode=mode, params=bucket.params)
    first, other = (curvine.Client(fallback_after=60, cache_names=False) for _ in range(2))
    paths = f"{home}/b" if source == "directory" else [f"{home}/b/{i:02}" for i in range(100)]
    files = Objects(first, bucket.url, "*", bucket.options) if source == "url" else _samples.Files(first, paths, "*")
    tickets = memoryview(bytearray(100 * _samples.TICKET_BYTES))

    def epoch(client):
        return [sample.data for sample in files.read(client, range(100), 8, tickets)]

    assert epoch(first) == epoch(other) == contents
    assert first.counters().master_requests >= 200 and other.counters().master_requests < 30  # those of a new session
    tickets[8] ^= 1
    contents[1] = b"new"
    if mode == "fs":
        with curvine.open(f"{home}/b/01", "wb") as file:
            file.write(b"new")
        cluster.cv("sync", "flush", f":{home}/b")
    else:
        store.pipe(f"{bucket.name}/01", b"new")
    cluster.cv("free", "-r", f":{home}/b")
    other.close()
    assert epoch(other) == contents
    first.close()
    other.close()
