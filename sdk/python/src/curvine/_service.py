# SPDX-License-Identifier: Apache-2.0
"""Which service a connector of fsspec talks to. Finding that out sends no request."""
from importlib import import_module
from typing import Any, NamedTuple


class Service(NamedTuple):
    endpoint: str = ""  # empty: the job has named none
    account: str = ""


def _of_s3fs(fs: Any) -> str:
    """botocore also finds one in the environment and in the profile."""
    if given := fs.endpoint_url or fs.client_kwargs.get("endpoint_url"):
        return str(given)
    session = fs.session or import_module("botocore.session").Session(profile=fs.kwargs.get("profile"))
    provider = getattr(import_module("botocore.configprovider"), "ConfiguredEndpointProvider", None)
    ignore = "ignore_configured_endpoint_urls"
    if not provider or fs.config_kwargs.get(ignore, session.get_config_variable(ignore)):
        return ""
    return str(provider(session.full_config, session.get_scoped_config(), "s3").provide() or "")


def service_of(fs: Any) -> Service:
    if hasattr(fs, "service_client"):  # adlfs
        account, host = fs.service_client.account_name or fs.account_name or "", fs.service_client.primary_hostname
        return Service("" if host == f"{account}.blob.core.windows.net" else host, account)
    if hasattr(fs, "endpoint_url") and hasattr(fs, "config_kwargs"):
        return Service(_of_s3fs(fs))
    endpoint = getattr(fs, "_location", None) or getattr(fs, "_endpoint", None) or ""  # gcsfs, ossfs
    return Service("" if endpoint == "https://storage.googleapis.com" else endpoint)
