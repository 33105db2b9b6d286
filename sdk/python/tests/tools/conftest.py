# SPDX-License-Identifier: Apache-2.0
"""No tool may reach a network, or try to report its use."""
import os

import pytest

os.environ |= {"RAY_USAGE_STATS_ENABLED": "0", "HF_HUB_OFFLINE": "1", "HF_HUB_DISABLE_TELEMETRY": "1", "HF_UPDATE_DOWNLOAD_COUNTS": "0",
               "DO_NOT_TRACK": "1", "GLOO_SOCKET_IFNAME": "lo", "OMP_NUM_THREADS": "1", "AWS_ALLOW_HTTP": "true"}
if open("/proc/net/route").readlines()[1:]:
    pytest.exit("these tests need a network that has only a loopback: make python-tools", 2)
