# SPDX-License-Identifier: Apache-2.0
"""What the datasets do without PyTorch. long/test_training.py has the rest."""
import copy
import itertools
import mmap
import multiprocessing
import os
import random
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import pytest
import s3fs

import curvine
from curvine import _ranks, _samples
from curvine._shared_memory import Block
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


@pytest.mark.parametrize("remainder", ["pad", "drop", "keep"])
def test_an_epoch_goes_on_with_other_numbers_of_ranks(remainder):
    for total, ranks, workers, steps in itertools.product([1, 24, 25, 103], itertools.permutations([1, 3, 4]), [1, 2], [0, 1, 3]):
        seen = Counter()
        for worker in range(workers):
            done = 0
            for turn, count in enumerate(ranks):
                shares = [list(_samples.positions_left(total, ranks[0], done, rank, count, remainder, worker, workers) if turn else
                               _samples.positions(total, rank, count, remainder, worker, workers)) for rank in range(count)]
                assert remainder == "keep" or len({len(share) for share in shares}) == 1
                taken = [share[:steps + worker if turn < 2 else None] for share in shares]
                seen.update(place for share in taken for place in share)
                done += len(taken[0]) * count
        assert set(seen) == set(range(total))
        assert seen.total() - total <= (remainder != "keep") * 3 * workers


def count_in_child(blocks):
    for block in blocks:
        block.numbers[0] += 1


@pytest.mark.parametrize("method", ["fork", "forkserver"])
def test_a_thousand_datasets_share_few_descriptors(method):
    before = len(os.listdir("/proc/self/fd"))
    blocks = [Block(size, is_cache=size > 8) for _ in range(1000) for size in (8, 1 << 20)]
    assert len(os.listdir("/proc/self/fd")) - before <= 12
    child = multiprocessing.get_context(method).Process(target=count_in_child, args=[blocks])
    child.start()
    child.join(60)
    copies = copy.deepcopy(blocks[:2])
    count_in_child(copies)
    assert {block.numbers[0] for block in blocks} == {1} and [block.numbers[0] for block in copies] == [2, 1]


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
    tickets = memoryview(bytearray(files.ticket_bytes(recheck=False)))

    def epoch(client):
        return [sample.data for sample in files.read(client, range(100), 8, tickets)]

    assert epoch(first) == epoch(other) == contents
    assert other.counters().master_requests < 30  # those of a new session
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


@pytest.mark.parametrize("recheck", [False, True])
def test_objects_of_urls_share_one_request_and_a_replaced_one_is_not_read_from_the_cache(bucket, cluster, home, recheck):
    store, contents = s3fs.S3FileSystem(**bucket.options), [b"%03d" % i for i in range(200)]
    store.pipe({f"{bucket.name}/{i % 4}/{i:03}": data for i, data in enumerate(contents)})
    curvine.attach(bucket.url, f"{home}/b", params=bucket.params | {"max_staleness": "1h"})
    cluster.cv("load", "-r", f":{home}/b")
    store.pipe(f"{bucket.name}/0/000", contents.pop(0).replace(b"0", b"x"))
    client = curvine.Client(fallback_after=60)
    files = Objects(client, bucket.url, "*", bucket.options)
    if recheck:
        files.identities = _samples.Texts()
    before, tickets = client.counters(), memoryview(bytearray(files.ticket_bytes(recheck)))
    assert sorted(sample.data for sample in files.read(client, range(200), 4, tickets)) == [*contents, b"xxx"]
    assert client.counters().since(before).master_requests < 30  # most are for the replaced object
    client.close()


class Epochs:
    """Reads as a dataset does by default."""

    def __init__(self, files, **settings):
        self.files, self.client = files, curvine.Client(fallback_after=60, **settings)
        self.tickets = memoryview(bytearray(files.ticket_bytes(recheck=True)))

    def read(self):
        return [sample.data for sample in self.files.read(self.client, range(len(self.files)), 1, self.tickets)]

    def cost(self):
        before = self.client.counters()
        self.read()
        return self.client.counters().since(before).master_requests

    def warm(self):
        """This only waits. Check a bound on costs after it, with steadily."""
        assert any(self.cost() == 0 for _ in range(20))


def attach_samples(bucket, home, count, mode="cache", **params):
    s3fs.S3FileSystem(**bucket.options).pipe({f"{bucket.name}/d/{i // 2:02}/{i % 2}": b"old" for i in range(count)})
    curvine.attach(bucket.url, f"{home}/b", mode=mode, params=bucket.params | params)
    return _samples.Files(curvine.Client(cache_names=False), f"{home}/b/d", "*")


@pytest.mark.parametrize("by_url, mode", list(itertools.product([False, True], ["cache", "fs"])))
def test_checked_samples_cost_a_new_process_no_request_for_each_directory(bucket, cluster, cvfs, home, by_url, mode):
    files = attach_samples(bucket, home, 60, mode, max_staleness="1h")
    if by_url:
        files = Objects(curvine.Client(), [path.replace(f"{home}/b", bucket.url) for path in files.names], "*", bucket.options)
    epochs = Epochs(files)
    epochs.read()
    epochs.client.close()
    cvfs.pipe(f"{home}/b/checkpoint" if mode == "fs" else f"{home}/checkpoint", b"no sample")
    cluster.cv("refresh", f":{home}/b/d")
    assert epochs.cost() < 15
    epochs.warm()
    cluster.cv("mount", "update", f":{home}/b", "--param", "max_staleness=2h")  # outdates all paths
    assert epochs.cost() < 15
    if mode == "fs":
        cvfs.pipe(f"{home}/b/d/00/0", b"new")
    else:
        s3fs.S3FileSystem(**bucket.options).pipe(f"{bucket.name}/d/00/0", b"new")
        if not by_url:
            cluster.cv("refresh", f":{home}/b/d/00")
    assert epochs.read() == [b"new"] + [b"old"] * 59
    epochs.client.close()


@pytest.mark.parametrize("listens", [True, False])
def test_a_warm_sample_shows_each_change_at_once(bucket, cluster, cvfs, home, tmp_path, listens):
    files, top = attach_samples(bucket, home, 4, "fs"), f"{home}/b/d"
    cluster.cv("auth", "add", home[1:20], "--role", "read-only", "--as", "1234:1234", "--subtree", f":{home}", "--file", tmp_path / "key")
    cluster.cv("sync", "pause", f":{home}/b")
    epochs = Epochs(files, key_file=tmp_path / "key")

    def warm():
        epochs.warm()
        if not listens:
            epochs.client.close()

    for path in home, top, f"{top}/01", f"{top}/01/1":
        warm()
        cluster.cv("fs", "chmod", "700", f":{path}")
        with pytest.raises(PermissionError):
            epochs.read()
        cluster.cv("fs", "chmod", "755", f":{path}")
    for path in top, f"{top}/01", f"{top}/01/1":
        warm()
        cvfs.mv(path, path + "x")
        with pytest.raises(FileNotFoundError):
            epochs.read()
        cvfs.mv(path + "x", path)
    warm()
    with curvine.open(f"{top}/01/1", "r+b") as file:
        file.write(b"O")
    assert epochs.read() == [b"old"] * 3 + [b"Old"]
    epochs.client.close()
    cluster.cv("umount", "-y", "--force", f":{home}/b")


def test_a_warm_sample_shows_changes_of_its_own_client_and_under_a_new_leader(bucket, cluster, cvfs, home):
    epochs = Epochs(attach_samples(bucket, home, 4, "fs"))
    epochs.warm()
    cluster.kill_leader()
    cluster.cv("local", "up")
    cvfs.mv(f"{home}/b/d/00", f"{home}/b/away")
    with pytest.raises(FileNotFoundError):
        epochs.read()
    cvfs.mv(f"{home}/b/away", f"{home}/b/d/00")
    cluster.cv("sync", "flush", f":{home}/b")
    epochs.warm()
    with curvine.open(f"{home}/b/d/01/0", "wb", client=epochs.client, publish=True) as file:
        file.write(b"new")
    assert epochs.read() == [b"old", b"old", b"new", b"old"]
    epochs.client.close()


def test_max_staleness_holds_for_warm_samples(bucket, cluster, home):
    epochs = Epochs(attach_samples(bucket, home, 2, max_staleness="1h"))
    epochs.warm()
    cluster.cv("mount", "update", f":{home}/b", "--param", "max_staleness=2s")
    s3fs.S3FileSystem(**bucket.options).pipe(f"{bucket.name}/d/00/1", b"new")
    due = time.monotonic() + 2
    while time.monotonic() < due:
        assert epochs.read()[0] == b"old"
    assert epochs.read() == [b"old", b"new"]
    epochs.client.close()


def attach_directory(home, store, count, directories, mode):
    for i in range(count):
        (store / f"{i % directories:02}").mkdir(exist_ok=True)
        (store / f"{i % directories:02}/{i:04}").write_bytes(b"old")
    curvine.attach(f"file://{store}", f"{home}/b", mode=mode, params={"max_staleness": "1h"})
    return Epochs(_samples.Files(curvine.Client(cache_names=False), f"{home}/b", "*"))


@pytest.mark.parametrize("mode", ["cache", "fs"])
def test_the_first_epoch_fills_many_tickets_with_one_request(cluster, cvfs, home, tmp_path, mode):
    epochs = attach_directory(home, tmp_path, 400, 1, mode)
    assert epochs.cost() < 15
    epochs.client.close()
    assert epochs.cost() < 15
    if mode == "fs":
        cvfs.pipe(f"{home}/b/00/0399", b"newer")
    else:
        (tmp_path / "00/0399").write_bytes(b"newer")
        cluster.cv("refresh", f":{home}/b/00")
    assert epochs.read() == [b"old"] * 399 + [b"newer"]
    epochs.client.close()


def test_each_epoch_of_new_loader_processes_costs_one_request_for_100_files(home, tmp_path, steadily):
    epochs = attach_directory(home, tmp_path, 2000, 20, "cache")
    epochs.tickets = memoryview(mmap.mmap(-1, len(epochs.tickets)))
    context = multiprocessing.get_context("fork")
    costs, seeds = context.Array("q", 2), itertools.count()

    def load(number, share):
        before = epochs.client.counters()
        assert {sample.data for sample in epochs.files.read(epochs.client, share, 8, epochs.tickets)} == {b"old"}
        costs[number] = epochs.client.counters().since(before).master_requests
        epochs.client.close()

    def cost():
        order = random.Random(next(seeds)).sample(range(2000), 2000)
        loaders = [context.Process(target=load, args=(i, order[i::2])) for i in range(2)]
        for loader in loaders:
            loader.start()
        for loader in loaders:
            loader.join()
        assert [loader.exitcode for loader in loaders] == [0, 0]
        return sum(costs)

    steadily(cost, most=20)


@pytest.mark.parametrize("mode", ["cache", "fs"])
def test_one_file_in_each_directory_costs_one_request_for_50_files(cluster, home, tmp_path, steadily, mode):
    epochs = attach_directory(home, tmp_path, 600, 600, mode)
    assert epochs.cost() < 15
    epochs.warm()
    minutes = itertools.count(50)

    def cost_of_renewal():
        cluster.cv("mount", "update", f":{home}/b", "--param", f"max_staleness={next(minutes)}m")  # outdates all paths
        return epochs.cost()

    steadily(cost_of_renewal, least=1, most=12)
    (tmp_path / "599/0599").write_bytes(b"newer")
    cluster.cv("refresh", f":{home}/b/599")
    assert Counter(epochs.read()) == {b"old": 599, b"newer": 1}
    epochs.client.close()


@pytest.mark.parametrize("key", [None, "team"])
def test_a_rank_needs_one_request_for_100_samples_of_each_shuffle(cluster, home, tmp_path, steadily, key):
    files = attach_directory(home, tmp_path, 4000, 40, "cache").files
    cluster.cv("auth", "add", home[1:20], "--role", "read-only", "--subtree", f":{home}", "--file", tmp_path / "team")
    client, seeds = curvine.Client(key_file=key and tmp_path / key), itertools.count()

    def cost(ranks):
        before, tickets = client.counters(), memoryview(bytearray(files.ticket_bytes(recheck=True)))
        share = random.Random(next(seeds)).sample(range(4000), 4000 // ranks)
        assert {sample.data for sample in files.read(client, share, 32, tickets)} == {b"old"}
        return client.counters().since(before).master_requests

    for ranks in 2, 20:
        steadily(lambda: cost(ranks), most=4000 // ranks // 100)
    client.close()


def test_files_that_can_have_no_ticket_cost_few_requests_more(cvfs, home):
    cvfs.pipe({f"{home}/{i}": b"written" for i in range(200)})
    client = curvine.Client(cache_names=False)
    files = _samples.Files(client, home, "*")
    tickets = memoryview(bytearray(files.ticket_bytes(recheck=False)))
    for first in range(0, 200, 10):
        assert {sample.data for sample in files.read(client, range(first, first + 10), 4, tickets)} == {b"written"}
    assert 1 <= files.fills.count <= 5


def test_a_reader_by_path_needs_no_request_above_its_subtree_and_notices_changes_there(cluster, cvfs, home, tmp_path, steadily):
    top, store = f"{home}/above/team", tmp_path / "store"
    store.mkdir()
    cvfs.makedirs(top)
    attach_directory(top, store, 20, 1, "cache")
    cvfs.pipe(f"{top}/note", b"old")
    cluster.cv("auth", "add", home[1:20], "--role", "read-only", "--as", "1234:1234", "--subtree", f":{top}", "--file", tmp_path / "key")
    client = curvine.Client(key_file=tmp_path / "key")

    def cost(paths=[f"{top}/b/00/{i:04}" for i in range(20)]):
        before = client.counters()
        for path in paths:
            curvine.open(path, "rb", client=client).close()
        return client.counters().since(before).master_requests

    cost()
    steadily(cost, most=6)
    for path in home, f"{home}/above", top:
        cost()
        cluster.cv("fs", "chmod", "700", f":{path}")
        with pytest.raises(PermissionError):
            cost([f"{top}/b/00/0000"])
        cluster.cv("fs", "chmod", "755", f":{path}")
    cost()
    cluster.cv("umount", "-y", f":{top}/b")
    for path in f"{home}/above", top:
        cost([f"{top}/note"])
        cvfs.mv(path, path + "x")
        with pytest.raises(OSError):
            cost([f"{top}/note"])
        cvfs.mv(path + "x", path)
    client.close()


class Store:
    """What _ranks uses of a torch.distributed.Store."""

    def __init__(self):
        self.values, self.lock = {}, threading.Lock()
        self.set, self.get, self.delete_key = self.values.__setitem__, self.values.__getitem__, self.values.pop

    def add(self, key, amount):
        with self.lock:
            self.values[key] = self.values.get(key, 0) + amount
            return self.values[key]

    def check(self, keys):
        return all(key in self.values for key in keys)


@pytest.mark.parametrize("ranks", [2, 20])
def test_one_rank_works_for_all_that_have_come_before_it_begins(monkeypatch, ranks):
    store, numbers = Store(), itertools.count()
    monkeypatch.setattr(_ranks, "PART_BYTES", 8)
    monkeypatch.setattr(_ranks, "QUIET_SECONDS", 600)

    def together(work):
        with ThreadPoolExecutor(ranks) as pool:
            return [pool.submit(_ranks.share, store, ranks, "set", work) for _ in range(ranks)]

    assert [one.result() for one in together(lambda: next(numbers))] == [0] * ranks
    assert [one.result() for one in together(lambda: next(numbers))] == [1] * ranks
    assert all(isinstance(one.exception(), ZeroDivisionError) for one in together(lambda: 1 // 0))
    assert not any(isinstance(value, bytes) for value in store.values.values())
    monkeypatch.setattr(_ranks, "QUIET_SECONDS", 0)
    assert [_ranks.share(store, ranks, "set", lambda: next(numbers)) for _ in range(2)] == [2, 3]  # each comes alone


def test_the_catalog_opens_only_what_the_key_may_read(cluster, home, tmp_path):
    store, names = tmp_path / "store", [f"team/{i}" for i in range(50)] + ["team/d/f", "team/later"]
    for name in names + ["team/secret", "team/closed/f", "other/f"]:
        (store / name).parent.mkdir(parents=True, exist_ok=True)
        (store / name).write_bytes(b"data")
    for name in "team/secret", "team/closed":
        (store / name).chmod(0o700)
    curvine.attach(f"file://{store}", f"{home}/b", params={"max_staleness": "1h"})
    cluster.cv("load", "-r", f":{home}/b")
    cluster.cv("auth", "add", home[1:20], "--role", "read-only", "--as", "1234:1234", "--subtree", f":{home}/b/team",
               "--file", tmp_path / "key")
    client = curvine.Client(key_file=tmp_path / "key")

    def open_all(*names):
        for name in names:
            curvine.open(f"{home}/b/{name}", "rb", client=client).close()

    def is_refused(name):
        try:
            open_all(name)
        except PermissionError:
            return True
        return False

    open_all(*names, *names)
    assert all(map(is_refused, ["team/secret", "team/closed/f", "other/f"]))
    for name in "team/later", "team/d":
        (store / name).chmod(0o700)
    cluster.cv("refresh", f":{home}/b/team")
    assert is_refused("team/later") and is_refused("team/d/f") and not is_refused("team/0")
    client.close()
