# SPDX-License-Identifier: Apache-2.0
import asyncio
import errno
import json
import os
import pickle
import random
import shutil
import subprocess
import sys

import fsspec
import pandas
import pyarrow.parquet
import pytest
from fsspec.tests import abstract

import curvine

DATA = random.Random(1).randbytes(300_000)
NEWER_SUITES = (abstract.AbstractOpenTests, abstract.AbstractPipeTests) if fsspec.__version__ >= "2025" else ()


class TestSuiteOfFsspec(abstract.AbstractFixtures, abstract.AbstractCopyTests, abstract.AbstractGetTests, abstract.AbstractPutTests,
                        *NEWER_SUITES):
    @pytest.fixture
    def fs(self, cvfs):
        return cvfs

    @pytest.fixture
    def fs_path(self, home):
        return home


def test_urls(home, cvfs):
    with fsspec.open(f"curvine:/{home}/a/b.gz", "wt", compression="infer") as file:
        file.write("text")
    with fsspec.open(f"cv://{home}/a/b.gz", "rt", compression="infer") as file:
        assert file.read() == "text"
    assert cvfs.ls(f"{home}/a/b.gz", detail=False) == [f"{home}/a/b.gz"]


def test_a_path_may_begin_with_the_colon_of_cv(home, cvfs):
    cvfs.pipe(f":{home}/model.pt", b"weights")
    assert cvfs.cat(f"{home}/model.pt") == b"weights"
    assert cvfs._strip_protocol("/:/model.pt") == "/:/model.pt"


def test_parquet(home, cvfs):
    frame = pandas.DataFrame({"n": range(50_000), "part": [0, 1] * 25_000})
    frame.to_parquet(f"cv:/{home}/a.parquet")
    assert pandas.read_parquet(f"cv:/{home}/a.parquet").equals(frame)
    table = pyarrow.parquet.read_table(f"{home}/a.parquet", filesystem=cvfs)
    pyarrow.parquet.write_to_dataset(table, f"{home}/set", partition_cols=["part"], filesystem=cvfs)
    odd = pyarrow.parquet.read_table(f"{home}/set", filesystem=cvfs, filters=[("part", "=", 1)])
    assert sorted(odd["n"].to_pylist()) == list(range(1, 50_000, 2))


def test_ranges(home, cvfs):
    path = f"{home}/f"
    cvfs.pipe(path, DATA)
    limits = [None, 0, 5, 70_000, 299_999, 10**9, -7, -10**9]
    starts, ends = zip(*[(start, end) for start in limits for end in limits] * 2)
    assert cvfs.cat_ranges([path] * len(starts), starts, ends) == [DATA[start:end] for start, end in zip(starts, ends)]
    missing, found = cvfs.cat_ranges([f"{home}/no", path], 0, 3)
    assert isinstance(missing, FileNotFoundError) and found == DATA[:3]


def test_listing_of_several_pages(home, cvfs):
    names = [f"{home}/{i:04}" for i in range(600)]

    async def make():
        await asyncio.gather(*(cvfs._mkdir(name) for name in names))
    asyncio.run(make())
    assert cvfs.ls(home, detail=False) == names


@pytest.mark.parametrize("options", [{"anon": False}, {"auto_mkdir": False}, {"client_kwargs": {}, "config_kwargs": {}},
                                     {"key": "hidden", "secret": "hidden"}])
def test_options_of_other_file_systems_cause_a_warning(home, options):
    with pytest.warns(UserWarning, match=f"ignores {', '.join(options)}") as warnings:
        fs = fsspec.filesystem("cv", skip_instance_cache=True, **options)
    assert "hidden" not in str(warnings[0].message)
    assert fs.isdir(home)


def test_options_that_choose_a_cluster_are_never_ignored(home, cvfs):
    with pytest.raises(TypeError, match="write masters"):
        fsspec.filesystem("cv", master="unix:/elsewhere")
    with pytest.raises(TypeError, match="give that to the file system"):
        cvfs.open(f"{home}/f", "wb", masters="unix:/elsewhere")
    same = {"config": os.environ["CURVINE_CONFIG"]}
    with pytest.warns(UserWarning, match="ignores timeout"):
        fsspec.filesystem("cv", **same).open(f"{home}/f", "wb", timeout=5, **same).close()
    assert cvfs.isfile(f"{home}/f")


def test_mv_renames(home, cvfs):
    cvfs.pipe(f"{home}/d/f", b"x")
    inode = cvfs.info(f"{home}/d/f")["ino"]
    cvfs.mv(f"{home}/d", f"{home}/new/e", recursive=True)
    assert cvfs.find(home) == [f"{home}/new/e/f"]
    assert cvfs.info(f"{home}/new/e/f")["ino"] == inode


def test_rm_removes_nothing_around_an_attachment(home, cvfs, tmp_path):
    (tmp_path / "object").write_bytes(b"x")
    cvfs.pipe({f"{home}/a": b"x", f"{home}/z": b"x"})
    curvine.attach(f"file://{tmp_path}", f"{home}/store", rw=True)
    for path, maxdepth in [(home, None), (home, 2), (f"{home}/*", None), (f"{home}/store", None)]:
        with pytest.raises(OSError) as refusal:
            cvfs.rm(path, recursive=True, maxdepth=maxdepth)
        assert refusal.value.errno == errno.EBUSY
    assert cvfs.find(home) == [f"{home}/a", f"{home}/store/object", f"{home}/z"]


def test_mv_removes_only_what_it_has_copied(home, cvfs):
    cvfs.pipe({f"{home}/d/f": b"x", f"{home}/d/h": b"z", f"{home}/d/deep/g": b"y"})
    with pytest.raises(OSError, match="must differ"):
        cvfs.mv([f"{home}/d/f"], f"{home}/d/")
    cvfs.mv(f"{home}/d/", f"{home}/e/", recursive=True, maxdepth=1)
    assert cvfs.find(home) == [f"{home}/d/deep/g", f"{home}/e/f", f"{home}/e/h"]
    cvfs.pipe(f"{home}/d/f", b"new")
    cvfs.mv(f"{home}/d/*", f"{home}/e/", recursive=True)
    assert cvfs.find(home) == [f"{home}/e/deep/g", f"{home}/e/f", f"{home}/e/h"]
    assert cvfs.ls(f"{home}/d") == []


@pytest.mark.parametrize("program", [
    "with fsspec.open(url, 'wb') as f: f.write(bytes(300000)); f.fsync(); os.kill(os.getpid(), 9)",
    "with fsspec.open(url, 'wt', compression='gzip') as f: f.write('half'); raise KeyError",
    "f = fsspec.filesystem('cv').open(url, 'wb'); f.write(bytes(300000)); raise KeyError"])
def test_a_writer_that_fails_publishes_nothing(home, cvfs, tmp_path, program):
    (tmp_path / "f").write_bytes(b"good")
    (tmp_path / "f").chmod(0o640)
    curvine.attach(f"file://{tmp_path}", f"{home}/store", rw=True)
    ended = subprocess.run([sys.executable, "-c", f"import fsspec, os\nurl = 'cv:/{home}/store/f'\n{program}"], capture_output=True)
    assert ended.returncode == -9 or b"KeyError" in ended.stderr
    assert cvfs.cat(f"{home}/store/f") == (tmp_path / "f").read_bytes() == b"good"
    cvfs.open(f"{home}/store/f", "wb").write(DATA)
    assert (tmp_path / "f").read_bytes() == DATA and (tmp_path / "f").stat().st_mode & 0o777 == 0o640


def test_the_store_judges_an_exclusive_write(home, cvfs, tmp_path):
    curvine.attach(f"file://{tmp_path}", f"{home}/store", rw=True)
    with pytest.raises(FileExistsError), cvfs.open(f"{home}/store/f", "xb") as file:
        file.write(b"loser")
        (tmp_path / "f").write_bytes(b"winner")
    assert cvfs.cat(f"{home}/store/f") == b"winner"


def test_transaction(home, cvfs):
    with pytest.raises(KeyError), cvfs.transaction:
        cvfs.pipe(f"{home}/lost", b"x")
        raise KeyError
    with cvfs.transaction:
        cvfs.write_text(f"{home}/f", "x")
        assert cvfs.ls(home) == []
    assert cvfs.cat(f"{home}/*") == {f"{home}/f": b"x"}


def test_asynchronous(home, tmp_path):
    async def main():
        fs = fsspec.filesystem("cv", asynchronous=True, timeout=29)
        files = {f"{home}/d/{i}": DATA[i:] for i in range(10)}
        await fs._pipe(files)
        assert await fs._cat(f"{home}/d/*") == files
        await fs._copy(f"{home}/d", f"{home}/e", recursive=True)
        await fs._get(f"{home}/e", str(tmp_path / "e"), recursive=True)
        await fs._put(str(tmp_path / "e"), f"{home}/f", recursive=True)
        assert await fs._cat_file(f"{home}/f/3") == DATA[3:]
        await fs._rm(home, recursive=True)
        with pytest.raises(FileNotFoundError):
            await fs._info(home)
    asyncio.run(main())


@pytest.mark.parametrize("cache_names", [False, True])
def test_a_small_file_comes_from_memory_until_it_changes(home, cache_names):
    client, path, data = curvine.Client(cache_names=cache_names, memory_bytes=1 << 20), f"{home}/a", bytearray(60_000)
    fs = fsspec.filesystem("cv", client=client)

    def fetched():
        before = fs.counters()
        assert fs.cat_file(path) == data and fs.cat_file(path, 1, 9) == data[1:9]
        return fs.counters().since(before).network_bytes

    fsspec.filesystem("cv").pipe({f"{home}/{name}": data for name in "abcdefghijk"})
    assert fetched() and fetched() and not fetched()
    for name in "bcdefghijk" * 2:
        fs.cat_file(f"{home}/{name}")
    assert fetched() and not fetched()
    for writer in None, client:
        with curvine.open(path, "r+b", 0, client=writer) as file:
            for at in 0, 5, len(data):
                data[at:at + 2] = os.urandom(2)
                file.seek(at)
                file.write(data[at:at + 2])
                if not writer:
                    file.fsync()
                fetched()
        fetched()
    client.close()


@pytest.fixture
def toml(cluster, tmp_path):
    masters = json.loads(cluster.cv("node", "list", "--json"))
    addresses = [node["address"].rpartition(":") for node in masters if node["role"] == "master"]
    file = tmp_path / "curvine-cluster.toml"
    file.write_text("[client]\nmaster_addrs = [%s]\n" % ", ".join(f'{{hostname = "{h}", port = {p}}}' for h, _, p in addresses))
    shutil.copy(f"{cluster.directory}/cluster.key", tmp_path)
    return str(file)


def test_all_spellings_of_a_path_reach_one_file(home, cvfs):
    cvfs.mkdir("/:")
    cvfs.pipe({f"{home}/f": b"plain", f"/:{home}/f": b"in the directory :"})
    assert [cvfs.cat(f"{prefix}{home}/f") for prefix in (":", "cv://", "cv:/", "curvine://")] == [b"plain"] * 4
    assert [cvfs.cat(f"{prefix}/:{home}/f") for prefix in ("", ":", "cv://")] == [b"in the directory :"] * 3


def test_default_is_the_root_only_with_a_toml_file(home, cvfs, toml, monkeypatch):
    url = f"cv://default{home}/f"
    cvfs.mkdir("/default")
    cvfs.pipe({f"{home}/f": b"root", f"/default{home}/f": b"directory"})
    with pytest.warns(UserWarning, match="write cv:///x"):
        assert cvfs.cat(url) == b"directory"

    fs = fsspec.filesystem("cv", config_path=toml)
    assert fs.cat(url) == b"root"
    assert fs.cat(f"cv:///default{home}/f") == b"directory"
    fs.copy(url, f"cv://default{home}/new/g")
    fs.mv(f"cv://default{home}/new/g", f"cv://default{home}/new/h")
    assert fs.find(f"cv://default{home}/new") == [f"{home}/new/h"]
    assert cvfs.ls(f"/default{home}", detail=False) == [f"/default{home}/f"]
    with curvine.open(url, "rb", client=fs.client) as file:
        assert file.read() == b"root"
    with pytest.warns(UserWarning), pytest.raises(ValueError, match="CURVINE_CONF_FILE"):
        fsspec.open(url, config_path=toml)

    monkeypatch.delenv("CURVINE_CONFIG")
    monkeypatch.setenv("CURVINE_CONF_FILE", toml)
    with fsspec.open(url, client=cvfs.client) as file:
        assert file.read() == b"root"


def test_a_file_has_the_attributes_of_fsspec(home, cvfs, tmp_path):
    cvfs.pipe(f"{home}/f", b"one\ntwo;three")
    with cvfs.open(f"{home}/f", block_size=7, cache_type="none") as file:
        assert isinstance(file, fsspec.spec.AbstractBufferedFile)
        assert (file.fs, file.path, file.size, file.blocksize, file.details) == (cvfs, f"{home}/f", 13, 7, cvfs.info(f"{home}/f"))
        assert (file.readline(), file.readuntil(b";"), file.loc) == (b"one\n", b"two;", 8)
    with fsspec.open(f"blockcache::cv:/{home}/f", blockcache={"cache_storage": str(tmp_path)}) as file:
        assert file.read() == b"one\ntwo;three" and file.cache.blocks


def test_a_glob_lists_only_the_names_with_its_start(home, cvfs):
    names = ["a", "b", "b\x01", "ba", "bb", "bb/c", "bä", "c"]
    cvfs.pipe({f"{home}/{name}": b"" for name in names if name != "bb"} | {f"{home}/{side}{i}": b"" for side in "az" for i in range(520)})
    for start in "b", "b\x01", "bb", "bä", "bz":
        assert cvfs.glob(f"{home}/{start}*") == [f"{home}/{name}" for name in names if name.startswith(start) and "/" not in name]
    assert cvfs.glob(f"{home}/b*/*") == asyncio.run(cvfs._glob(f"{home}/b*/*")) == [f"{home}/bb/c"]
    fs = fsspec.filesystem("cv", cache_names=False)

    def cost(pattern):
        before = fs.counters()
        fs.glob(pattern)
        return fs.counters().since(before).master_requests
    assert min(cost(f"{home}/b*") for _ in range(3)) <= cost(f"{home}/*") - 2


def test_a_glob_asks_a_large_bucket_only_for_its_start(home, cvfs, bucket):
    for number in range(1100):
        bucket.put(f"logs/day-{number}", b"")
    bucket.put("logs/day-77.d/below", b"")
    curvine.attach(bucket.url, f"{home}/b", params=bucket.params)
    names = cvfs.glob(f"{home}/b/logs/day-77*")
    assert [name.rpartition("-")[2] for name in names] == ["77", "77.d", *map(str, range(770, 780))] and cvfs.isdir(names[1])
    bucket.put("logs/later", b"")  # a listing of the whole directory would hide it
    assert cvfs.glob(f"{home}/b/logs/l*") == [f"{home}/b/logs/later"]
    assert len(cvfs.glob(f"{home}/b/logs/day*")) == 1101


def test_find_lists_at_once_only_the_directories_that_the_cluster_has_listed(home, bucket, monkeypatch):
    def note(operations, width):
        batches.append(len(operations := list(operations)))
        return in_order(operations, width)

    names = [f"{number}/below/f" for number in range(5)]
    for name in names:
        bucket.put(name, b"abc")
    curvine.attach(bucket.url, f"{home}/b", params=bucket.params)
    fs, in_order = fsspec.filesystem("cv", cache_names=False), curvine.fs.in_order
    monkeypatch.setattr(curvine.fs, "in_order", note)
    for expected in [1], [1, 5, 5]:
        batches = []
        assert fs.find(f"{home}/b") == [f"{home}/b/{name}" for name in names] and batches == expected
    batches = []
    assert len(fs.glob(f"{home}/b/*/b*")) == 5 and batches == [1, 5]
    assert fs.du(f"{home}/b") == 15 and fs.du(f"{home}/b/{names[0]}", total=False) == {f"{home}/b/{names[0]}": 3}


def test_unpickled_objects_and_file_systems_share_a_session(home, cvfs):
    cvfs.pipe(f"{home}/f", b"x")
    client = curvine.Client(timeout=28)
    fs = fsspec.filesystem("cv", client=client)
    with curvine.open(f"{home}/f", "rb", client=client) as plain, fs.open(f"{home}/f") as file:
        clients = [pickle.loads(pickle.dumps(plain))._raw._client, pickle.loads(pickle.dumps(file)).fs.client,
                   pickle.loads(pickle.dumps(client)), fsspec.filesystem("cv", timeout=28, batch_size=3).client]
    assert len(set(clients)) == 1
    assert pickle.loads(pickle.dumps(cvfs.client)) is cvfs.client


def test_a_script_that_ends_with_a_scan_of_pyarrow_exits(home, cvfs, python):
    pyarrow.parquet.write_to_dataset(pyarrow.table({"n": [1, 2], "day": [1, 2]}), home, partition_cols=["day"], filesystem=cvfs)
    for _ in range(3):
        child = python("import fsspec, sys, pyarrow.parquet as p; p.read_table(sys.argv[1], filesystem=fsspec.filesystem('cv'))", home)
        assert (child.returncode, child.stderr) == (0, "")
