"""Fills the store at AWS_ENDPOINT_URL, or shows what a client sees of it."""
import concurrent.futures
import hashlib
import os
import sys

import boto3
from botocore.exceptions import ClientError

s3 = boto3.client("s3", endpoint_url=os.environ["AWS_ENDPOINT_URL"])
LAKE = "zone/ts=2026-01-01 "


def put_in_parts(key, **checksum):
    at = dict(Bucket="box", Key=key)
    at["UploadId"] = s3.create_multipart_upload(ContentType="video/mp4", **at, **checksum)["UploadId"]
    parts = []
    for number, size in (1, 9 << 20), (2, 77):
        reply = s3.upload_part(PartNumber=number, Body=os.urandom(size), **at, **checksum)
        parts.append({"PartNumber": number, **{k: v for k, v in reply.items() if k == "ETag" or k.startswith("Checksum")}})
    s3.complete_multipart_upload(MultipartUpload={"Parts": parts}, **at)


def fill():
    for key in "ü and spaces+%2F&<x>", "a/b", "a.b", "a-b/c":
        s3.put_object(Bucket="box", Key=key, Body=key.encode(), ContentType="text/plain", Metadata={"color": "red"}, Tagging="a=b")
    s3.put_object(Bucket="box", Key="empty", Body=b"", ContentType="a/b")
    s3.put_object(Bucket="box", Key="large", Body=os.urandom(9 << 20), ContentType="a/b")
    s3.put_object(Bucket="box", Key="summed", Body=b"data", ContentType="a/b", ChecksumAlgorithm="SHA256")
    put_in_parts("multipart")
    put_in_parts("multipart-summed", ChecksumAlgorithm="CRC32")
    try:
        s3.put_bucket_versioning(Bucket="box", VersioningConfiguration={"Status": "Enabled"})
    except ClientError as refusal:
        if refusal.response["Error"]["Code"] != "NotImplemented":
            raise
    for body in b"1", b"22":
        s3.put_object(Bucket="box", Key="replaced", Body=body, ContentType="a/b")
    s3.put_object(Bucket="box", Key="deleted", Body=b"3")
    s3.delete_object(Bucket="box", Key="deleted")
    # More than a page, of names as Spark writes them. A marker that is decoded once too often skips the rest.
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda i: s3.put_object(Bucket="box", Key=f"{LAKE}10%3A{i:04}/part", Body=b""), range(1050)))


def tags(key):
    try:
        return s3.get_object_tagging(Bucket="box", Key=key)["TagSet"]
    except ClientError as refusal:
        if refusal.response["Error"]["Code"] != "NotImplemented":
            raise
        return []


def keys():
    return sorted(o["Key"] for page in s3.get_paginator("list_objects_v2").paginate(Bucket="box") for o in page["Contents"])


def count():
    print("it has", len(keys()), "objects")


def show():
    for key in (key for key in keys() if not key.startswith(LAKE)):
        head = s3.head_object(Bucket="box", Key=key, ChecksumMode="ENABLED")
        content = hashlib.sha256(s3.get_object(Bucket="box", Key=key)["Body"].read()).hexdigest()
        metadata = {name.lower(): value for name, value in head["Metadata"].items()}
        print(ascii(key), content, metadata, tags(key), [str(head.get(name)) for name in ("ETag", "LastModified", "ChecksumSHA256", "ChecksumCRC32")])


{"fill": fill, "count": count, "show": show}[sys.argv[1]]()
