"""old_connector.py SCHEME: print the endpoint that we find in the installed connector, when its job names another service than the cloud.
The connector sends no request."""
import inspect
import os
import sys

import fsspec

from curvine._service import UNKNOWN, WithService

ENDPOINT = os.environ["STORAGE_EMULATOR_HOST"] = "http://127.0.0.1:9"
OPTIONS = {
    "gs": {"token": "anon"},
    "az": {"connection_string": f"DefaultEndpointsProtocol=http;AccountName=a;AccountKey=a2V5;BlobEndpoint={ENDPOINT}/a"},
    "oss": {"endpoint": ENDPOINT},
}

scheme = sys.argv[1]
usual = fsspec.get_filesystem_class(scheme)
options = OPTIONS[scheme]
if "account_name" in inspect.signature(usual.__init__).parameters:
    options["account_name"] = "a"
service = type(usual)(scheme, (WithService, usual), {"_scheme": scheme})(**options)._store_service
print("unknown" if service == UNKNOWN else service.endpoint)
