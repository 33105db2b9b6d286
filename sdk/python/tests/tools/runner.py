# SPDX-License-Identifier: Apache-2.0
"""Runs small programs, each in a forked process that ends as any Python does. That spares each of them the imports.

A line of the input has a URL, a working directory and a program, as JSON. The answer is a line with its exit status.
"""
import json
import os
import pickle
import signal
import sys

import fsspec
import s3fs  # noqa: F401

import curvine.fs  # noqa: F401

for line in sys.stdin:
    url, directory, code = json.loads(line)
    if child := os.fork():
        print(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]), flush=True)
        continue
    os.chdir(directory)
    os.dup2(os.open("../printed", os.O_WRONLY | os.O_CREAT), 1)
    sys.excepthook = lambda kind, *rest: print("raised", kind.__name__)
    signal.signal(signal.SIGINT, signal.default_int_handler)
    signal.alarm(100)
    exec(code, names := {"fsspec": fsspec, "os": os, "pickle": pickle, "signal": signal, "sys": sys, "URL": url, "D": url[5:],
                         "fs": fsspec.filesystem(url[:2])})
    break
