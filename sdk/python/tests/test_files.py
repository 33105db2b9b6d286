# SPDX-License-Identifier: Apache-2.0
import ctypes
import gc
import io
import multiprocessing
import os
import pickle
import random
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

import curvine

DATA = random.Random(2).randbytes(1 << 20)


@pytest.mark.parametrize("buffering", [0, -1])
def test_behaves_like_a_local_file(home, tmp_path, buffering):
    seed = 3
    print("seed", seed)
    dice = random.Random(seed)
    with curvine.open(f"{home}/f", "w+b", buffering) as ours, open(tmp_path / "f", "w+b", buffering) as local:
        for _ in range(100):
            n = dice.randrange(200_000)
            method, argument = dice.choice([("write", DATA[n:2 * n]), ("read", n), ("read", -1), ("seek", n), ("truncate", n)])
            assert getattr(ours, method)(argument) == getattr(local, method)(argument)
            assert ours.tell() == local.tell()


def test_readinto_of_more_than_one_request(home):
    with curvine.open(f"{home}/f", "wb", 0) as file:
        assert file.write(DATA * 17) == 17 << 20
    buffer = bytearray(18 << 20)
    with curvine.open(f"{home}/f", "rb", 0) as file:
        assert isinstance(file, io.RawIOBase)
        assert file.readinto(buffer) == 17 << 20
    assert buffer == DATA * 17 + bytes(1 << 20)


def test_text_and_append(home):
    for line in "ä\n", "b\n":
        with curvine.open(f"{home}/f", "a", encoding="utf-8") as file:
            file.write(line)
            file.fsync()
    with pytest.raises(LookupError):
        curvine.open(f"{home}/f", "w", encoding="none")
    with curvine.open(f"{home}/f", encoding="utf-8") as file:
        assert list(file) == ["ä\n", "b\n"]


@pytest.mark.parametrize("mode, buffering, new", [("wb", 0, b"new"), ("wb", -1, b"new"), ("w+b", -1, b"new"), ("w", -1, "new")])
def test_publish(home, cvfs, caplog, mode, buffering, new):
    path = f"{home}/f"
    cvfs.pipe(path, b"old")
    with pytest.raises(KeyError), curvine.open(path, mode, buffering, publish=True) as file:
        file.write(new)
        raise KeyError
    curvine.open(path, mode, buffering, publish=True).write(new)
    gc.collect()
    assert "not published" in caplog.text
    with curvine.open(path, mode, buffering, publish=True) as file:
        file.write(new)
        file.fsync()
        assert cvfs.cat(path) == b"old"
    assert cvfs.cat(f"{home}/*") == {path: b"new"}


def test_files_that_nobody_closes_are_written(home, cvfs, python):
    cycle = [curvine.open(f"{home}/cycle", "w")]
    cycle.append(cycle)
    cycle[0].write("x")
    del cycle
    gc.collect()
    assert cvfs.cat(f"{home}/cycle") == b"x"
    child = python("import curvine, sys; file = curvine.open(sys.argv[1], 'w'); file.write('x')", f"{home}/exit")
    assert (child.returncode, child.stderr, cvfs.cat(f"{home}/exit")) == (0, "", b"x")


def read_in_child(fs, path, file):
    assert fs.cat(path) == DATA
    assert file.read() == DATA[10:]


@pytest.mark.parametrize("method", ["fork", "forkserver", "spawn"])
def test_child_processes_while_a_thread_reads(home, cvfs, method):
    path, stop = f"{home}/f", threading.Event()
    cvfs.pipe(path, DATA)

    def read():
        while not stop.is_set():
            cvfs.cat_file(path, 0, 10)
    thread = threading.Thread(target=read)
    with curvine.open(path, "rb") as file:
        file.read(10)
        child = multiprocessing.get_context(method).Process(target=read_in_child, args=(cvfs, path, file), daemon=True)
        thread.start()
        try:
            child.start()
        finally:
            stop.set()
            thread.join()
        child.join(60)
        assert child.exitcode == 0
        assert file.read() == DATA[10:]


def test_a_writer_stays_with_its_process(home, cvfs):
    def write():
        with pytest.raises(OSError, match="belongs to the parent"):
            file.write(b"child")
        file.close()
    with curvine.open(f"{home}/f", "wb", 0, publish=True) as file:
        with pytest.raises(TypeError):
            pickle.dumps(file)
        child = multiprocessing.get_context("fork").Process(target=write, daemon=True)
        child.start()
        child.join(60)
        assert (child.exitcode, cvfs.ls(home)) == (0, [])
        file.write(b"parent")
    assert cvfs.cat(f"{home}/f") == b"parent"


def test_counters_tell_cold_from_warm(home, tmp_path):
    (tmp_path / "f").write_bytes(DATA)
    curvine.attach(f"file://{tmp_path}", f"{home}/store")
    client, ratios = curvine.Client(), []
    for _ in range(2):
        before = client.counters()
        with curvine.open(f"{home}/store/f", "rb", client=client) as file:
            assert file.read() == DATA
        ratios.append(client.counters().since(before).hit_ratio)
    assert ratios[0] < 0.01 and ratios[1] == 1


def test_load(home, tmp_path):
    (tmp_path / "f").write_bytes(DATA)
    curvine.attach(f"file://{tmp_path}", f"{home}/store", params={"uid": "1234"})
    assert curvine.cache_share(f"{home}/store") == (1, len(DATA), 0)
    curvine.load(f"{home}/store")
    assert curvine.cache_share(f"{home}/store") == (1, len(DATA), len(DATA))
    for call in curvine.load, curvine.cache_share:
        with pytest.raises(OSError, match="missing"):
            call(f"{home}/missing")
    with pytest.raises(OSError, match="(?i)read-only"):
        curvine.open(f"{home}/store/f", "w")


def test_writing_to_an_attachment(home, cvfs, tmp_path):
    curvine.attach(f"file://{tmp_path}", f"{home}/store", rw=True, params={"uid": str(os.geteuid())})
    assert cvfs.info(f"{home}/store")["type"] == "directory"
    for data in b"old", DATA:
        with curvine.open(f"{home}/store/d/f", "wb", publish=True, parents=True) as file:
            file.write(data)
        assert (tmp_path / "d/f").read_bytes() == data
    cvfs.mv(f"{home}/store/d/f", f"{home}/out")
    assert (cvfs.cat(f"{home}/out"), (tmp_path / "d/f").exists()) == (DATA, False)


def test_example(python):
    child = python((Path(__file__).parents[1] / "examples/files.py").read_text())
    assert child.stdout == "read 1048576 bytes\n['/example/weights.bin']\nhit ratio 1.0\n", child.stderr


def test_the_library_is_hidden():
    assert not hasattr(ctypes.CDLL(curvine._native.__file__), "curvine_submit")


@pytest.mark.parametrize("buffering", [0, -1])
def test_a_stream_keeps_its_state_in_another_process(home, cvfs, buffering):
    def read():
        with pytest.raises(OSError, match="has changed"):
            file.read()

    cvfs.pipe(f"{home}/f", DATA)
    with curvine.open(f"{home}/f", "rb", buffering, one_state=True) as file:
        pickled = pickle.dumps(file)
        with pickle.loads(pickled) as same:
            assert same.read() == DATA
        with curvine.open(f"{home}/f", "r+b") as writer:
            writer.write(b"new")
        with pytest.raises(OSError, match="has changed"):
            pickle.loads(pickled)
        child = multiprocessing.get_context("fork").Process(target=read, daemon=True)
        child.start()
        child.join(60)
        assert child.exitcode == 0


def test_attach_without_the_program_cv_says_so(home, tmp_path, monkeypatch):
    monkeypatch.setattr(curvine._admin, "__file__", str(tmp_path / "_admin.py"))  # the package may have its own
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(FileNotFoundError, match="needs the program cv"):
        curvine.attach(f"file://{tmp_path}", f"{home}/store")


@pytest.mark.skipif(sys.version_info < (3, 11) or "t" in sys.abiflags, reason="this Python builds an extension for itself alone")
def test_the_extension_has_the_name_that_every_python_finds() -> None:
    assert Path(curvine._native.__file__).name == "_native.abi3.so"


@pytest.mark.skipif("t" not in sys.abiflags, reason="this Python has an interpreter lock")
def test_the_package_does_not_bring_back_the_interpreter_lock(python, monkeypatch) -> None:
    monkeypatch.delenv("PYTHON_GIL", raising=False)
    assert python("import curvine.fs, sys; print(sys._is_gil_enabled())").stdout == "False\n"


def test_threads_share_files_and_close_them_under_each_other(home, cvfs) -> None:
    def work(number: int) -> None:
        buffer = bytearray(100_000)
        for turn in range(60):
            cvfs.pipe_file(f"{home}/{number}", DATA[:turn])
            assert cvfs.cat_file(f"{home}/{number}") == DATA[:turn]
            try:
                assert shared[0].read_ranges([(turn, buffer)]) == [len(buffer)] and buffer == DATA[turn:turn + len(buffer)]
            except (ValueError, OSError) as error:
                assert "closed" in str(error) or "Bad file" in str(error)
            old, shared[0] = shared[0], curvine.open(f"{home}/f", "rb", 0)
            old.close()

    cvfs.pipe(f"{home}/f", DATA)
    shared = [curvine.open(f"{home}/f", "rb", 0)]
    with ThreadPoolExecutor(6) as pool:
        list(pool.map(work, range(6)))
