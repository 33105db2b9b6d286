# SPDX-License-Identifier: Apache-2.0
"""s3:// through the cache, and from the bucket while the cluster is down."""
import gc
import json
import os
import pickle
import random
import subprocess
import time
import venv
from contextlib import closing
from pathlib import Path

import fsspec
import pytest
import s3fs

import curvine
from connector_methods import unrouted
from curvine import _service, urls
from curvine._url_samples import Objects

DATA = random.Random(1).randbytes(3 << 20)


@pytest.fixture
def attached(bucket, home):
    """attached(**settings) gives a file system. The bucket has in/a, which is attached, and out/a."""
    direct(bucket).pipe({f"{bucket.name}/{name}/a": DATA for name in ("in", "out")})
    curvine.attach(f"{bucket.url}/in", f"{home}/in", params=bucket.params | {"max_staleness": "never"})
    clients = []

    def make(**settings):
        clients.append(curvine.Client(**{"fallback_after": 60} | settings))
        return urls.file_system(bucket.url, clients[-1], bucket.options)
    yield make
    for client in clients:
        client.close()


def direct(bucket):
    return s3fs.S3FileSystem(**bucket.options, use_listings_cache=False)


def counted(fs):
    return fs._curvine.url_counters()


def until_cached(fs, read):
    deadline, before = time.monotonic() + 60, counted(fs).read_bytes
    while True:
        fallbacks = counted(fs).fallbacks
        read()
        if counted(fs).read_bytes > before and counted(fs).fallbacks == fallbacks:
            return
        assert time.monotonic() < deadline
        time.sleep(0.05)


def test_what_is_attached_comes_from_the_cache(attached, bucket, tmp_path):
    fs, url = attached(), f"{bucket.url}/in/a"
    assert fs.cat(f"{bucket.url}/out/a") == DATA and counted(fs).read_bytes == 0
    assert fs.cat(url) == fs.open(url).read() == DATA
    assert fs.cat_file(url, start=-5) == DATA[-5:]
    fs.get(url, str(tmp_path / "a"))
    assert (tmp_path / "a").read_bytes() == DATA
    assert counted(fs)._replace(master_requests=0, missed_bytes=0) == (3 * len(DATA) + 5, 0, 0, 0, 0)
    assert pickle.loads(pickle.dumps(fs)).cat(url) == DATA
    assert curvine.cache_share(url).cached_bytes == len(DATA)
    with pytest.raises(FileNotFoundError):
        fs.cat(url + "b")


def test_reads_see_a_new_object_and_leave_the_listing(attached, bucket):
    fs, url = attached(), f"{bucket.url}/in/a"
    fs.ls(f"{bucket.url}/in")
    for text, read in (b"new", fs.cat_file), (b"newer", lambda url: fs.open(url).read()):
        direct(bucket).pipe(url, text)
        assert read(url) == text
        assert f"{bucket.name}/in" in fs.dircache


def test_the_ranges_of_an_object_cost_the_store_one_request(attached, bucket, monkeypatch):
    fs, url, calls = attached(), f"{bucket.url}/in/a", []
    usual, starts = fs._call_s3, list(range(0, 5000, 100))
    monkeypatch.setattr(fs, "_call_s3", lambda call, *args, **options: calls.append(call) or usual(call, *args, **options))
    for _ in range(2):
        assert fs.cat_ranges([url] * 50, starts, [start + 9 for start in starts]) == [DATA[start:start + 9] for start in starts]
    assert calls == ["head_object"] * 2


def test_cv_takes_the_urls(attached, bucket, cluster):
    url = f"s3a://{bucket.name}/in/a"
    cluster.cv("load", url)
    assert curvine.cache_share(url).cached_bytes == len(DATA)
    assert "/in/a" in cluster.cv("why", url)
    cluster.cv("free", url)
    assert curvine.cache_share(url).cached_bytes == 0
    with pytest.raises(ValueError, match="no attachment has"):
        curvine.load(f"{bucket.url}/out")


def test_one_variable_is_enough(attached, bucket, python, monkeypatch):
    monkeypatch.setenv("CURVINE_URLS", "s3")
    attached().ls(bucket.url)  # the child knows the attachments, however slowly it connects
    code = "import fsspec, json, sys; f = fsspec.open(sys.argv[1], **json.loads(sys.argv[2])); print(type(f.fs), len(f.open().read()))"
    assert python(code, f"{bucket.url}/in/a", json.dumps(bucket.options)).stdout == f"<class 'curvine.urls.s3'> {len(DATA)}\n"
    assert python("import s3fs; print(type(s3fs.S3FileSystem(anon=True)))").stdout == "<class 'curvine.urls.s3'>\n"


def test_the_variable_finds_fsspec_in_a_later_directory(tmp_path):
    venv.create(tmp_path, symlinks=True)
    packages, ours = next(tmp_path.glob("lib/*/site-packages")), Path(curvine.__file__).parents[1]
    for installed in ours.glob("curvine*"):
        (packages / installed.name).symlink_to(installed)
    (packages / "later.pth").write_text(str(Path(fsspec.__file__).parents[1]))
    child = subprocess.run([tmp_path / "bin/python", "-c", "import curvine.urls; print(*curvine.urls._installed)"],
                           env=os.environ | {"CURVINE_URLS": "s3"}, capture_output=True, text=True)
    assert (child.stdout, child.stderr) == ("('s3', 's3a')\n", "")


def test_a_listed_file_asks_the_store_at_its_first_use(attached, bucket, monkeypatch):
    fs, url, calls = attached(), f"{bucket.url}/in/a", []
    fs.ls(f"{bucket.url}/in")
    usual = fs._call_s3
    monkeypatch.setattr(fs, "_call_s3", lambda call, *args, **options: calls.append(call) or usual(call, *args, **options))
    fs.open(url).close()
    assert calls == []
    direct(bucket).pipe(url, b"new\nlines")
    with fs.open(url) as file:
        assert (file.seek(0, 2), file.seek(0), file.readline(), file.info()["size"]) == (9, 0, b"new\n", 9)
    assert calls == ["head_object"]
    assert fs.open(url, "r").read() == "new\nlines"
    with pytest.raises(FileNotFoundError):
        fs.open(url + "-missing")


@pytest.mark.parametrize("cache_names", [False, True])
def test_a_job_reads_what_any_of_its_processes_has_just_written(attached, bucket, cache_names):
    fs = attached(cache_names=cache_names)
    for turn, writer in enumerate([fs, direct(bucket)] * 2):
        for url in f"{bucket.url}/in/a", f"{bucket.url}/in/new{turn}/b":
            fs.ls(f"{bucket.url}/in")
            writer.pipe(url, b"%d" % turn)
            assert fs.cat(url) == fs.open(url).read() == b"%d" % turn
    assert (counted(fs).read_bytes, counted(fs).mismatches) == (16, 0)


@pytest.mark.parametrize("daemon", ["cv-master", "cv-worker"])
def test_reads_go_on_while_the_cluster_is_silent(attached, bucket, cluster, daemon):
    attached().ls(bucket.url)  # the next one knows the attachments, however slowly it connects
    fs = attached(fallback_after=1)
    fs.pipe({f"{bucket.url}/in/{name}": DATA for name in "bc"})
    until_cached(fs, lambda: fs.cat(f"{bucket.url}/in/a"))
    same, replaced = (fs.open(f"{bucket.url}/in/{name}", cache_type="none") for name in "ac")
    assert same.read(10) == replaced.read(10) == DATA[:10]
    fs.pipe(f"{bucket.url}/in/c", DATA[::-1])
    until_cached(fs, lambda: fs.cat(f"{bucket.url}/in/a"))
    with cluster.stopped(daemon):
        before = counted(fs)
        assert fs.cat(f"{bucket.url}/in/b") == DATA
        assert same.read(10) == DATA[10:20]
        assert counted(fs).fallbacks == before.fallbacks + 2
        with pytest.raises(OSError):
            replaced.read(10)
        assert attached(fallback_after=0.2).cat(f"{bucket.url}/in/b") == DATA
    until_cached(fs, lambda: same.read(10))
    assert DATA[same.tell():] == same.read()


def test_a_refusal_is_no_reason_to_fall_back(attached, bucket, cluster, cvfs, home, tmp_path):
    cvfs.mkdir(f"{home}/ours")
    key = tmp_path / "key"
    cluster.cv("auth", "add", home[1:20], "--role", "read-only", "--as", "1234:1234", "--file", key)
    curvine.attach(f"{bucket.url}/out", f"{home}/closed", params=bucket.params | {"umask": "077"})
    assert attached(key_file=key).cat(f"{bucket.url}/in/a") == DATA
    with pytest.raises(PermissionError):
        attached(key_file=key).cat(f"{bucket.url}/out/a")
    for option in {"key_file": key}, {"key": key.read_text().split()[-1]}:
        with pytest.raises(OSError):
            fsspec.filesystem("cv", skip_instance_cache=True, **option).rmdir(f"{home}/ours")
    assert cvfs.isdir(f"{home}/ours")
    with pytest.raises(TypeError, match="no option keyfile"):
        fsspec.filesystem("cv", keyfile=key)


def test_mode_fs_shows_unsaved_data_and_never_falls_back(attached, bucket, cluster, cvfs, home):
    curvine.attach(f"{bucket.url}/out", f"{home}/out", mode="fs", params=bucket.params)
    cluster.cv("sync", "pause", f":{home}/out")
    fs, top = attached(), f"{bucket.name}/out"
    cvfs.pipe(f"{home}/out/a", b"newer")
    with fs.open(f"{top}/d/b", "wb") as file:
        file.write(b"ours")
    fs.copy(f"{top}/a", f"{bucket.name}/in/copy")
    fs.mv(f"{top}/d/b", f"{top}/d/c")
    assert fs.cat(f"{top}/a") == fs.cat(f"{bucket.name}/in/copy") == b"newer"
    assert fs.ls(top) == [f"{top}/a", f"{top}/d"] and fs.glob(f"{top}/*/*") == [f"{top}/d/c"]
    assert fs.find(top, prefix="d") == [f"{top}/d/c"]
    with pytest.raises(NotImplementedError, match="IfMatch"):
        fs.pipe_file(f"{top}/a", b"", IfMatch="1")
    assert fs.exists(f"{top}/d/c") and fs.size(f"{top}/d/c") == 4 and os.listdir(bucket.directory / "out") == ["a"]
    with cluster.stopped("cv-master"), pytest.raises((ConnectionError, TimeoutError)):
        attached(fallback_after=0.2, timeout=0.2).cat(f"{top}/a")
    cluster.cv("sync", "resume", f":{home}/out")
    cluster.cv("umount", "-y", "--wait", f":{home}/out")


def test_a_job_that_starts_during_an_outage_reads_the_bucket_only_where_the_mode_is_not_fs(attached, bucket, cluster, home, monkeypatch):
    def readable():
        fs, names = attached(fallback_after=0.01, timeout=0.01), []
        for name in "in", "out":
            try:
                assert fs.cat(f"{bucket.url}/{name}/a") == DATA
                names.append(name)
            except ConnectionError as error:
                assert "CURVINE_FALLBACK_URLS" in str(error)
        fs._curvine.close()
        return names

    with cluster.stopped("cv-master"):
        assert readable() == []
        with monkeypatch.context() as patch:
            patch.setenv("CURVINE_FALLBACK_URLS", f"{bucket.url}/in")
            assert readable() == ["in"]
    running = attached()
    running.cat(f"{bucket.url}/in/a")
    with cluster.stopped("cv-master"):
        assert readable() == ["in", "out"]
    running._curvine.close()
    gc.collect()  # a free-threaded Python leaves the session to the idle thread that has opened it
    curvine.attach(f"{bucket.url}/out", f"{home}/out", mode="fs", params=bucket.params)
    with cluster.stopped("cv-master"):
        assert readable() == []  # "in" might have been attached anew, too


def test_a_running_job_sees_mode_fs_as_soon_as_it_is_attached(attached, bucket, cluster, cvfs, home):
    fs = attached()
    for name in "out", "in":
        assert fs.cat(f"{bucket.url}/{name}/a") == DATA
        if name == "in":
            cluster.cv("umount", "-y", f":{home}/in")
        curvine.attach(f"{bucket.url}/{name}", f"{home}/{name}", mode="fs", params=bucket.params)
        cluster.cv("sync", "pause", f":{home}/{name}")
        cvfs.pipe(f"{home}/{name}/a", b"newer")
        assert fs.cat(f"{bucket.url}/{name}/a") == b"newer"
        cluster.cv("umount", "-y", "--force", f":{home}/{name}")


def test_mode_fs_shows_from_above_and_is_refused_to_a_key_for_another_subtree(attached, bucket, cluster, cvfs, home, tmp_path):
    top = bucket.name
    curvine.attach(f"{bucket.url}/new/fs", f"{home}/fs", mode="fs", params=bucket.params)
    cluster.cv("sync", "pause", f":{home}/fs")
    cvfs.pipe(f"{home}/fs/a", b"unsaved")
    fs = attached()
    assert fs.ls(top) == [f"{top}/in", f"{top}/new", f"{top}/out"] and fs.isdir(f"{top}/new")
    assert fs.find(top) == fs.glob(f"{top}/**/a") == [f"{top}/in/a", f"{top}/new/fs/a", f"{top}/out/a"]
    for path in top, f"{top}/n*", [f"{top}/in", f"{top}/new"]:
        with pytest.raises(OSError, match="attached in mode fs"):
            fs.rm(path, recursive=True)
    cluster.cv("auth", "add", home[1:20], "--role", "read-only", "--subtree", f":{home}/in", "--file", tmp_path / "key")
    tenant = attached(key_file=tmp_path / "key")
    assert tenant.cat(f"{top}/in/a") == tenant.cat(f"{top}/out/a") == DATA
    with pytest.raises(PermissionError, match="subtree"):
        tenant.cat(f"{top}/new/fs/a")
    with pytest.raises(OSError, match="attached in mode fs"):
        tenant.find(top)
    cluster.cv("umount", "-y", "--force", f":{home}/fs")


def test_samples_of_a_listing_cost_the_store_nothing(attached, bucket):
    fs = attached()
    samples = [(f"{bucket.url}/in/s/{n:02}", b"%d" % n) for n in range(20)]
    fs.pipe(dict(samples))
    objects = Objects(fs._curvine, f"{bucket.url}/in/s", "*", bucket.options)
    assert list(objects.read(fs._curvine, range(20), 4)) == samples
    fs.rm(f"{bucket.url}/in/s", recursive=True)
    assert list(objects.read(fs._curvine, range(20), 4)) == samples


@pytest.mark.parametrize("scheme", ["s3", "webhdfs"])
def test_each_method_with_a_path_is_routed_or_harmless(scheme):
    assert unrouted(scheme) == []


@pytest.mark.parametrize("way", ["argument", "client_kwargs", "environment", "profile"])
def test_a_job_for_another_service_does_not_reach_mode_fs(bucket, home, cluster, monkeypatch, tmp_path, way):
    other = bucket.params["endpoint"] + "/other"
    curvine.attach(bucket.url, f"{home}/fs", mode="fs", params=bucket.params)
    options = {"argument": {"endpoint_url": other}, "client_kwargs": {"client_kwargs": {"endpoint_url": other}}}.get(way, {})
    (tmp_path / "config").write_text(f"[default]\nendpoint_url = {other}\n" * (way == "profile"))
    monkeypatch.setenv("AWS_CONFIG_FILE", str(tmp_path / "config"))
    if way == "environment":
        monkeypatch.setenv("AWS_ENDPOINT_URL_S3", other)

    def path_of_job():
        with closing(curvine.Client(fallback_after=60)) as client:
            fs = urls.file_system(bucket.url, client, options | {"anon": True, "skip_instance_cache": True})
            return fs._own_path(f"{bucket.url}/a")

    with pytest.raises(OSError, match="aliases=none"):
        path_of_job()
    for aliases, path in ("none", None), (other, f"{home}/fs/a"):
        cluster.cv("mount", "update", f":{home}/fs", "--param", f"aliases={aliases}")
        assert path_of_job() == path


@pytest.mark.parametrize("scheme", ["s3", "gs", "az", "oss"])
def test_a_connector_that_does_not_show_its_endpoint_is_not_routed_by_guess(scheme):
    assert urls._subclass(scheme, type("Opaque", (fsspec.AbstractFileSystem,), {}))()._store_service == _service.UNKNOWN


def test_such_a_connector_reads_for_itself_and_is_refused_in_mode_fs(bucket, home):
    bucket.put("in/a", b"a")
    curvine.attach(f"{bucket.url}/in", f"{home}/in", params=bucket.params)
    curvine.attach(f"{bucket.url}/out", f"{home}/out", mode="fs", params=bucket.params)
    with closing(curvine.Client(fallback_after=60)) as client:
        fs = urls._subclass("s3", type("Opaque", (fsspec.AbstractFileSystem,), {"protocol": "s3"}))(curvine_client=client)
        assert fs._cached_path(f"{bucket.url}/in/a", {}) is None
        with pytest.raises(OSError, match="perhaps of another service"):
            fs.ls(f"{bucket.url}/out")


def test_a_connected_job_keeps_the_endpoint_of_an_earlier_environment(bucket, home, monkeypatch):
    curvine.attach(bucket.url, f"{home}/fs", mode="fs", params=bucket.params)
    with closing(curvine.Client(fallback_after=60)) as client:
        fs = urls.file_system(bucket.url, client, {"anon": True, "skip_instance_cache": True})
        monkeypatch.setenv("AWS_ENDPOINT_URL_S3", bucket.params["endpoint"] + "/other")
        fs.connect()
        monkeypatch.setenv("AWS_ENDPOINT_URL_S3", bucket.params["endpoint"])
        with pytest.raises(OSError, match="aliases=none"):
            fs.pipe(f"{bucket.url}/a", b"a test")


@pytest.mark.parametrize("way", ["client_kwargs", "config_kwargs", "environment"])
def test_a_region_is_told_to_the_router_and_is_no_endpoint(bucket, home, monkeypatch, way):
    curvine.attach(bucket.url, f"{home}/fs", mode="fs", params=bucket.params)
    monkeypatch.setenv("AWS_DEFAULT_REGION", "cn-north-1" if way == "environment" else "eu-west-1")
    options = {} if way == "environment" else {way: {"region_name": "cn-north-1"}}
    with closing(curvine.Client(fallback_after=60)) as client:
        fs = urls.file_system(bucket.url, client, options | {"anon": True, "skip_instance_cache": True})
        assert fs._store_service.endpoint == "?region=cn-north-1"
        assert fs._own_path(f"{bucket.url}/a") == f"{home}/fs/a"


def test_mode_fs_refuses_what_would_change_only_the_store(attached, bucket, home):
    curvine.attach(f"{bucket.url}/out", f"{home}/out", mode="fs", params=bucket.params)
    fs, ours, theirs = attached(), f"{bucket.url}/out/a", f"{bucket.url}/in/a"
    for call in lambda: fs.merge(ours, [theirs]), lambda: fs.merge(theirs, [ours]), lambda: fs.setxattr(ours, a="b"):
        with pytest.raises(NotImplementedError, match="mode fs"):
            call()
    fs.put_tags(theirs, {"a": "b"})
    assert fs.get_tags(theirs) == {"a": "b"}
