"""Read the object lake/k with a vendor's SDK and its default credentials: read_object.py CLOUD STORE SECONDS. For tests/s3/small-clouds."""
import signal
import sys

cloud, store, seconds = sys.argv[1:]
signal.alarm(int(seconds))


def aws():
    import boto3
    return boto3.client("s3", endpoint_url=store).get_object(Bucket="lake", Key="k")["Body"].read()


def google():
    import google.auth
    from google.cloud import storage
    credentials, _ = google.auth.default(scopes=["https://www.googleapis.com/auth/devstorage.read_only"])
    if hasattr(credentials, "with_token_uri") and hasattr(credentials, "refresh_token"):  # it ignores the address in a user's file
        credentials = credentials.with_token_uri(store.replace("/store", "/id"))
    client = storage.Client("project", credentials, client_options={"api_endpoint": store})
    return client.bucket("lake").blob("k").download_as_bytes(checksum=None)


def azure():
    import os
    from azure.core.pipeline.transport import RequestsTransport
    from azure.identity import DefaultAzureCredential
    from azure.storage.blob import BlobClient

    class Plain(RequestsTransport):
        """The SDK insists on TLS."""

        def send(self, request, **options):
            request.url = request.url.replace("https:", "http:", 1)
            return super().send(request, **options)

    if "AZURE_AUTHORITY_HOST" in os.environ:
        os.environ["AZURE_AUTHORITY_HOST"] = os.environ["AZURE_AUTHORITY_HOST"].replace("http:", "https:")
    credential = DefaultAzureCredential(disable_instance_discovery=True, transport=Plain())
    return BlobClient(store.replace("http:", "https:"), "lake", "k", credential=credential, transport=Plain()).download_blob().readall()


assert {"aws": aws, "google": google, "azure": azure}[cloud]() == b"x"
