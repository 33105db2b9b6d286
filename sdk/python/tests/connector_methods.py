# SPDX-License-Identifier: Apache-2.0
"""Finds the methods of a connector that take a path and may pass mode fs. As a program, it takes schemes."""
import inspect
import sys

from curvine import urls

ONLY_TEXT = "get_mapper invalidate_cache split_path unstrip_protocol"
BUILT_ON_ROUTED = """cat copy cp delete disk_usage download du expand_path get glob head lexists listdir makedir mkdirs
    move open pipe put read_block read_bytes read_text rename size sizes stat sync_process_limits_to_offset_and_length
    tail tree upload walk write_bytes write_text"""
BUILT_ON_ROUTED_IN_FSSPEC = "cat_ranges mv ukey"
READ_WHAT_ONLY_THE_STORE_HAS = "content_summary get_tags getxattr metadata object_version_info sign url"
NOT_OF_OBJECTS = "call make_bucket_requester_pays"


def unrouted(scheme: str) -> list[str]:
    ours = getattr(urls, scheme)
    harmless = f"{ONLY_TEXT} {BUILT_ON_ROUTED} {READ_WHAT_ONLY_THE_STORE_HAS} {NOT_OF_OBJECTS}".split()
    found = []
    for name, method in inspect.getmembers(ours, inspect.isfunction):
        plain = name.removeprefix("_")
        if plain in harmless or not hasattr(ours, plain):
            continue
        owner = next(kind for kind in ours.__mro__ if name in vars(kind)).__module__
        is_derived = owner in ("fsspec.spec", "fsspec.asyn") and (
            {plain, f"_{plain}"} & vars(ours).keys() or plain in BUILT_ON_ROUTED_IN_FSSPEC.split())
        takes_path = any("path" in one or one == "fn" for one in inspect.signature(method).parameters)
        if takes_path and owner != urls.__name__ and not is_derived:
            found.append(name)
    return found


if __name__ == "__main__":
    sys.exit(", ".join(name for scheme in sys.argv[1:] for name in unrouted(scheme)) or None)
