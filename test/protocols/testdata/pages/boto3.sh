#!/usr/bin/env bash
head -c 20M /dev/urandom >report.pdf
cat >>upload.py <<'END'

response = s3.get_object(Bucket="reports", Key="2030/report.pdf")
assert response["Body"].read() == open("report.pdf", "rb").read()
assert response["Metadata"] == {"by": "alice"}

s3.put_bucket_lifecycle_configuration(Bucket="reports", LifecycleConfiguration={"Rules": [
    {"Status": "Enabled", "Filter": {"Prefix": "tmp/"}, "Expiration": {"Days": 7}},
    {"Status": "Enabled", "Filter": {}, "AbortIncompleteMultipartUpload": {"DaysAfterInitiation": 2}},
]})
assert len(s3.get_bucket_lifecycle_configuration(Bucket="reports")["Rules"]) == 2
END
link=$(python3 upload.py)
curl -fsS --cacert dfs-ca.pem "$link" | cmp - report.pdf
