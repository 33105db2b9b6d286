# SPDX-License-Identifier: Apache-2.0
"""Builds libcurvine.a and the programs with the project's Makefile. The extension gets the first, and curvine/bin the others."""
import os
import re
import subprocess
import sys
import sysconfig
from pathlib import Path

from setuptools import Extension, setup
from setuptools.command.build_ext import build_ext

ROOT = Path(__file__).resolve().parents[2]
GIVEN = os.environ.get("CURVINE_LIB_DIR")  # with a libcurvine.a that is built already; the package then has no programs
PROGRAMS = [] if GIVEN else [f"build/bin/{path.stem.replace('_', '-')}" for path in ROOT.glob("bin/*.c")]
LIBRARY = f"{GIVEN or 'build/lib'}/libcurvine.a"
STABLE_ABI = sys.version_info >= (3, 11) and not sysconfig.get_config_var("Py_GIL_DISABLED")  # see native.h
if not (ROOT / "client/curvine.h").exists():
    raise SystemExit("curvine: build this package inside a clone of Curvine: pip install ./sdk/python")


def field(file, pattern):
    return re.search(pattern, (ROOT / file).read_text(), re.MULTILINE)[1]


class BuildWithLibrary(build_ext):
    def get_ext_filename(self, fullname: str) -> str:
        """With Python 3.15, setuptools adds the platform to this suffix. No older Python would find such a file."""
        return re.sub(r"\.abi3-[^/]+\.so$", ".abi3.so", super().get_ext_filename(fullname))

    def run(self):
        jobs = [] if "MAKELEVEL" in os.environ else [f"-j{len(os.sched_getaffinity(0))}"]
        if not GIVEN and subprocess.run(["make", "-C", ROOT, *jobs, LIBRARY, *PROGRAMS]).returncode:
            raise SystemExit(f"curvine: libcurvine did not build. To install what it needs: make -C {ROOT} deps")
        super().run()
        self.copy_file("src/curvine-urls.pth", self.build_lib)
        for program in PROGRAMS:
            self.mkpath(f"{self.build_lib}/curvine/bin")
            subprocess.run(["install", "--strip", ROOT / program, f"{self.build_lib}/curvine/bin"], check=True)


setup(
    version=field("Makefile", r"^VERSION := (\S+)"),
    scripts=["scripts/cv"] if PROGRAMS else [],
    cmdclass={"build_ext": BuildWithLibrary},
    options={"bdist_wheel": {"py_limited_api": "cp310"} if STABLE_ABI else {}},
    ext_modules=[
        Extension(
            "curvine._native",
            sorted(map(str, Path("src/native").glob("*.c"))),
            py_limited_api=STABLE_ABI,
            include_dirs=[str(ROOT / "client")],
            depends=[str(ROOT / LIBRARY), "src/native/native.h"],
            extra_objects=[str(ROOT / LIBRARY)],
            extra_compile_args=["-std=gnu2x", "-Wall", "-fvisibility=hidden"],
            extra_link_args=["-Wl,--exclude-libs,ALL", *field("client/curvine.pc.in", r"^Libs.private: (.*)").split()],
        )
    ],
)
