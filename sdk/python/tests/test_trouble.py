# SPDX-License-Identifier: Apache-2.0
import asyncio
import contextlib
import gc
import os
import signal
import sys
import threading
import traceback

import fsspec
import pytest

import curvine


def interrupt_a_wait(ended):
    """An earlier signal would end the test's own code, and the package would never see it."""
    def place():
        frames = traceback.walk_stack(sys._current_frames()[threading.main_thread().ident])
        return [frame for frame, _ in frames if frame.f_globals.get("__package__") == "curvine"]

    before = None
    while not ended.wait(0.1):
        if (now := place()) and now == before:
            return os.kill(os.getpid(), signal.SIGINT)
        before = now


@contextlib.contextmanager
def ctrl_c():
    """The calls in it wait for an hour, so only the signal can end them."""
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    ended = threading.Event()
    try:
        with pytest.raises(KeyboardInterrupt):
            threading.Thread(target=interrupt_a_wait, args=[ended]).start()
            yield
    finally:
        ended.set()
        signal.signal(signal.SIGINT, before)


@pytest.mark.parametrize("name, mode, error", [
    ("no", "r", FileNotFoundError), ("no/f", "w", FileNotFoundError), ("f", "x", FileExistsError), ("d", "r", IsADirectoryError),
    ("d", "w", IsADirectoryError), ("f/g", "r", NotADirectoryError), ("f", "rw", ValueError), ("f\0", "r", ValueError)])
def test_usual_exceptions(home, cvfs, name, mode, error):
    cvfs.touch(f"{home}/f")
    cvfs.mkdir(f"{home}/d")
    with pytest.raises(error) as caught:
        curvine.open(f"{home}/{name}", mode)
    assert error is ValueError or caught.value.filename == f"{home}/{name}"


def test_denied(home, python):
    code = """if True:
        import curvine, os, sys
        os.umask(0o777)
        curvine.open(sys.argv[1], "w").close()
        if os.geteuid() == 0:
            os.seteuid(65534)
        try:
            curvine.open(sys.argv[1])
        except PermissionError as error:
            print(error.filename)
    """
    assert python(code, f"{home}/f").stdout == f"{home}/f\n"


def test_no_cluster(tmp_path):
    nowhere = f"unix:{tmp_path}/s"
    with pytest.raises(ConnectionError, match=nowhere):
        fsspec.filesystem("cv", masters=nowhere, timeout=0.2).exists("/")
    with pytest.raises(OSError, match="connect to ,"):
        curvine.open("/f", client=curvine.Client(","))
    with ctrl_c():
        curvine.open("/f", client=curvine.Client(nowhere, timeout=3600))


# Since 3.13, Python also reports the error of a file that a destructor closes.
drops_a_file = pytest.mark.filterwarnings("ignore:Exception ignored .*/dropped:pytest.PytestUnraisableExceptionWarning")


def test_masters_that_hang(cluster, home):
    patient, hasty = (fsspec.filesystem("cv", timeout=seconds, cache_names=False) for seconds in (3600, 3))
    assert patient.exists(home) and hasty.exists(home)
    with cluster.stopped("cv-master"):
        with ctrl_c():
            patient.info(home)
        with ctrl_c():
            patient.cat_ranges([f"{home}/f"] * 3, 0, 1)
        with pytest.raises(TimeoutError):
            asyncio.run(asyncio.wait_for(patient._info(home), 0.1))
        with pytest.raises(TimeoutError, match="no answer in time"):
            hasty.exists(home)
    assert patient.exists(home)


@drops_a_file
def test_workers_that_hang(cluster, home, cvfs, caplog):
    patient, hasty = (curvine.Client(timeout=seconds) for seconds in (3600, 3))
    cvfs.pipe(f"{home}/f", bytes(1 << 20))
    reader = curvine.open(f"{home}/f", "rb", client=patient)
    writer = curvine.open(f"{home}/whole", "wb", client=patient, publish=True)
    text = fsspec.filesystem("cv", client=hasty).open(f"{home}/dropped", "w")
    with cluster.stopped("cv-worker"):
        with ctrl_c():
            reader.read(10)
        with ctrl_c():
            writer.write(bytes(1 << 20))
            writer.fsync()
        text.write("x" * 8000)
        del text
        gc.collect()
        assert f"{home}/dropped" in caplog.text
    with pytest.raises(OSError, match="not published"):
        writer.close()
    assert not cvfs.exists(f"{home}/whole")
    with reader:
        assert reader.read() == bytes(1 << 20)


@drops_a_file
def test_a_failed_write_is_never_lost(home, caplog):
    file = curvine.open(f"{home}/closed", "wb", 0)
    file.seek(1 << 62)
    with pytest.raises(OSError):
        file.write(b"x")
        file.fsync()
    with pytest.raises(OSError):
        file.close()

    file = curvine.open(f"{home}/dropped", "wb")
    file.seek(1 << 62)
    file.write(b"x")
    assert "dropped" not in caplog.text
    del file
    gc.collect()
    assert f"{home}/dropped" in caplog.text


def test_leader_killed_in_the_middle(cluster, home, cvfs):
    data = bytes(range(256)) * 4096
    with curvine.open(f"{home}/whole", "wb", publish=True) as file:
        for i in range(6):
            if i == 3:
                cluster.kill_leader()
            file.write(data)
            cvfs.pipe(f"{home}/{i}", data[i:])
    assert cvfs.cat(f"{home}/*") == {f"{home}/whole": data * 6} | {f"{home}/{i}": data[i:] for i in range(6)}
    cluster.cv("local", "up")
