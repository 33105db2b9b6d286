# SPDX-License-Identifier: Apache-2.0
"""Files on the Curvine distributed file cache, without a mount. The fsspec file system is in curvine.fs."""
from ._admin import CacheShare, Progress, attach, cache_share, flush, free, load, pin, unpin
from ._client import Client, Counters, counters
from ._file import RawFile, open
from ._native import VERSION

__version__ = VERSION
__all__ = ["CacheShare", "Client", "Counters", "Progress", "RawFile", "attach", "cache_share", "counters", "flush", "free", "load", "open",
           "pin", "unpin"]
