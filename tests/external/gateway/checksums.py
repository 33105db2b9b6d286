"""A multipart upload through the gateway gives the bucket's object the checksum that a direct one does."""
import os
import random

import boto3

gateway = boto3.client("s3", region_name="any")
store = boto3.client("s3", endpoint_url=os.environ["S3_ENDPOINT"], aws_access_key_id=os.environ["S3_ACCESS"],
                     aws_secret_access_key=os.environ["S3_SECRET"], region_name=os.environ["S3_REGION"])
PARTS = random.Random(1).randbytes(5 << 20), b"end"

for algorithm, kind, bodies in ("CRC32", "COMPOSITE", PARTS), ("CRC32", "FULL_OBJECT", PARTS), ("SHA256", "COMPOSITE", PARTS[1:]):
    field, seen = "Checksum" + algorithm, []
    for writer, way in (store, "direct"), (gateway, "gateway"):
        place = {"Bucket": "data", "Key": f"{way}-{algorithm}-{kind}"}
        upload = {**place, "UploadId": writer.create_multipart_upload(**place, ChecksumAlgorithm=algorithm, ChecksumType=kind)["UploadId"]}
        parts = []
        for number, body in enumerate(bodies, 1):
            answer = writer.upload_part(**upload, PartNumber=number, Body=body, ChecksumAlgorithm=algorithm)
            parts.append({"PartNumber": number, "ETag": answer["ETag"], field: answer[field]})
        writer.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts}, ChecksumType=kind)
        seen += [reader.head_object(**place, ChecksumMode="ENABLED").get(field) for reader in (store, gateway)]
    assert seen[0] and len(set(seen)) == 1, (algorithm, kind, seen)
