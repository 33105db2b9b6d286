"""The ways in to one directory. Each way has a local twin, which does the same with system calls."""
import ctypes
import os

from gateway_client import Client

from .calls import opened, read, write_all

ALL_FEATURES = 7
READ_MAX = 2 << 20


class Local:
    """The library and the gateway, played on a local directory."""

    def __init__(self, top):
        self.top = top

    def write(self, path, flags, data, at):
        opened(self.top + path, flags, lambda fd: write_all(fd, data, at))

    def open(self, path, flags):
        return os.open(self.top + path, flags)

    def read(self, file):
        return os.pread(file, READ_MAX, 0)

    def close_file(self, file):
        os.close(file)

    def put(self, path, data):
        """A new file takes the name and the mode of the old one."""
        target = self.top + path
        os.makedirs(os.path.dirname(target), exist_ok=True)
        self.write(path + ".new", os.O_WRONLY | os.O_CREAT, data, 0)
        if os.path.isfile(target):
            os.chmod(target + ".new", os.stat(target).st_mode)
        os.rename(target + ".new", target)

    def get(self, path):
        return read(self.top + path) if os.path.isfile(self.top + path) else None


class Options(ctypes.Structure):
    _fields_ = [("masters", ctypes.c_char_p), ("timeout_ms", ctypes.c_uint32), ("program", ctypes.c_char_p),
                ("mount_point", ctypes.c_char_p), ("memory_bytes", ctypes.c_uint64), ("config", ctypes.c_char_p),
                ("features", ctypes.c_uint64)]


class Remote:
    """libcurvine with all its features, and the gateway. The bucket of the gateway is the first name of `top`."""

    def __init__(self, top, library):
        self.top, self.lib, self.cv = top, ctypes.CDLL(library), ctypes.c_void_p()
        for call in self.lib.curvine_pwrite, self.lib.curvine_pread:
            call.restype, call.argtypes = ctypes.c_int64, [ctypes.c_void_p, ctypes.c_char_p, ctypes.c_size_t, ctypes.c_uint64]
        options = Options(timeout_ms=120000, features=ALL_FEATURES)
        self.checked(self.lib.curvine_open_sized(ctypes.byref(options), ctypes.c_size_t(ctypes.sizeof(options)), ctypes.byref(self.cv)))

    def close(self):
        self.lib.curvine_close(self.cv)

    def checked(self, result):
        if result < 0:
            raise OSError(self.lib.curvine_errno(result), "")
        return result

    def open(self, path, flags):
        file = ctypes.c_void_p()
        self.checked(self.lib.curvine_file_open(self.cv, (self.top + path).encode(), flags, 0o644, ctypes.byref(file)))
        return file

    def close_file(self, file):
        self.checked(self.lib.curvine_file_close(file))

    def write(self, path, flags, data, at):
        file = self.open(path, flags)
        written = self.lib.curvine_pwrite(file, data, len(data), at)
        self.close_file(file)
        assert self.checked(written) == len(data)

    def read(self, file):
        found, part = b"", ctypes.create_string_buffer(256 << 10)
        while n := self.checked(self.lib.curvine_pread(file, part, len(part), len(found))):
            found += ctypes.string_at(part, n)
        return found

    def put(self, path, data):
        Client()("PUT", self.top + path, data).ok()

    def get(self, path):
        answer = Client()("GET", self.top + path)
        return None if answer.status == 404 else answer.ok().body
