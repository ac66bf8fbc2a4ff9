#!/usr/bin/env bash
# The aws command gets and uses temporary credentials: sts.sh ENDPOINT CA-FILE TOKEN-FILE
set -euxo pipefail
endpoint=$1 ca=$2 token=$3
aws() { command aws --region us-east-1 --endpoint-url "$endpoint" --ca-bundle "$ca" --output text "$@"; }
assume() {
  local issued
  issued=$(aws sts "$@" --role-arn arn:aws:iam:::role/any --role-session-name cli --query 'Credentials.[AccessKeyId,SecretAccessKey,SessionToken]')
  read -r AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY AWS_SESSION_TOKEN <<<"$issued"
  export AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY AWS_SESSION_TOKEN
}

assume assume-role --duration-seconds 900
[[ $(aws sts get-caller-identity --query UserId) == alice:cli ]]
echo hello | aws s3 cp - s3://box/aws
assume assume-role-with-web-identity --web-identity-token "file://$token"
[[ $(aws s3 cp s3://box/aws -) == hello ]]
