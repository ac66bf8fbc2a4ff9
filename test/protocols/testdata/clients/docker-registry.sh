# shellcheck shell=bash
# The Docker registry keeps its images under a prefix of a shared bucket, with a key for only that prefix.
# skopeo pushes an image whose layer takes several parts, and pulls it again.
cat >registry.yml <<YAML
version: 0.1
http:
  addr: 127.0.0.1:0
storage:
  delete:
    enabled: true
  s3:
    regionendpoint: $AWS_ENDPOINT_URL
    region: us-east-1
    bucket: shared
    rootdirectory: /registry
    accesskey: registry
    secretkey: $REGISTRY_KEY
YAML
docker-registry serve registry.yml >registry.log 2>&1 &
registry=$!
trap 'kill "$registry"; grep level=error registry.log || true' EXIT
timeout 60 sh -c 'until grep -q "listening on" registry.log; do sleep 0.1; done'
image=docker://$(sed -n 's/.*listening on \([0-9.:]*\).*/\1/p' registry.log)/team/app:1

head -c 25M /dev/urandom >content
tar czf layer.tar.gz content
skopeo --insecure-policy copy --dest-tls-verify=false tarball:layer.tar.gz "$image"
skopeo --insecure-policy copy --src-tls-verify=false "$image" dir:pulled
cmp layer.tar.gz "pulled/$(sha256sum <layer.tar.gz | cut -d ' ' -f 1)"

skopeo delete --tls-verify=false "$image"
docker-registry garbage-collect registry.yml
[[ -z $(dfs find /s3/shared | grep '/blobs/.*/data$') ]]
