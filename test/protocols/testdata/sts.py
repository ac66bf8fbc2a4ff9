"""boto3 gets and uses temporary credentials: sts.py ENDPOINT CA-FILE TOKEN-FILE"""
import json
import sys

import boto3
import urllib3
from botocore.config import Config
from botocore.exceptions import ClientError

endpoint, ca, token_file = sys.argv[1:]
browser = urllib3.PoolManager(ca_certs=ca)
role = {"RoleArn": "arn:aws:iam:::role/any", "RoleSessionName": "boto3"}


def client(service, issued=None, **options):
    if issued:
        c = issued["Credentials"]
        options.update(aws_access_key_id=c["AccessKeyId"], aws_secret_access_key=c["SecretAccessKey"], aws_session_token=c["SessionToken"])
    return boto3.client(service, endpoint_url=endpoint, verify=ca, region_name="us-east-1", **options)


def refusal(call, **parameters):
    try:
        call(**parameters)
    except ClientError as error:
        return error.response["Error"]["Code"]
    return None


sts = client("sts")
policy = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": ["s3:GetObject", "s3:PutObject"], "Resource": "arn:aws:s3:::box/boto3/*"}]}
with open(token_file) as file:
    federated = sts.assume_role_with_web_identity(WebIdentityToken=file.read(), Policy=json.dumps(policy), **role)
assert federated["SubjectFromWebIdentityToken"] == "job-1", federated
assert client("sts", federated).get_caller_identity()["Arn"] == federated["AssumedRoleUser"]["Arn"]

for issued in federated, sts.assume_role(Policy=json.dumps(policy), PolicyArns=[], **role):
    for version in "s3", "s3v4":
        s3 = client("s3", issued, config=Config(signature_version=version))
        s3.put_object(Bucket="box", Key="boto3/a", Body=version.encode())
        url = s3.generate_presigned_url("get_object", Params={"Bucket": "box", "Key": "boto3/a"})
        assert browser.request("GET", url).data == version.encode()
        form = s3.generate_presigned_post("box", "boto3/posted")
        posted = browser.request("POST", form["url"], fields={**form["fields"], "file": ("name", b"posted")})
        assert posted.status == 204, posted.data
        assert refusal(s3.put_object, Bucket="box", Key="elsewhere") == "AccessDenied"

assert refusal(sts.assume_role, Policy="{}", **role) == "MalformedPolicyDocument"
assert refusal(sts.assume_role, PolicyArns=[{"arn": "arn:aws:iam::aws:policy/any"}], **role) == "ValidationError"
assert refusal(sts.assume_role_with_web_identity, WebIdentityToken="a.b.c", **role) == "InvalidIdentityToken"
