"""For the Python parts of tests."""
import os
import pathlib
import signal
import time


def freeze(pid):
    """kill() returns before the threads of the process have stopped."""
    os.kill(int(pid), signal.SIGSTOP)
    for _ in range(2000):
        try:
            if all(") T " in stat.read_text() for stat in pathlib.Path(f"/proc/{pid}/task").glob("*/stat")):
                return
        except OSError:  # a thread has just ended
            pass
        time.sleep(0.01)
    raise TimeoutError(f"process {pid} does not stop")
