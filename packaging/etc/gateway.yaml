# The keys are the flags of 'dfs gateway --help'. After a change: dfs config check /etc/dfs/gateway.yaml
gateway:
  namenodes:
    - https://localhost:8000
  secret-file: /etc/dfs/secret # or a file with a key that has own:/s3, owned by the user dfs
  s3: :9100
  # webdav: :9101
  # sftp: :9102
  sftp-host-key: /var/lib/dfs/gateway/sftp_host_key
  # tls-cert: /etc/dfs/cert.pem
  # tls-key: /etc/dfs/key.pem
  # audit-file: /var/log/dfs/gateway-audit.json
