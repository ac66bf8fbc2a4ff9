# A secured cluster on one machine: three NameNodes, three DataNodes, and S3 at localhost:9100.
# It needs the image dfs-go and the file ./secret: see docs/install.md.

x-daemon: &daemon
  image: dfs-go
  restart: unless-stopped
  stop_grace_period: 60s
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  environment: # also for 'docker compose exec nn1 dfs ...'
    DFS_NAMENODES: https://nn1:8000,https://nn2:8000,https://nn3:8000
    DFS_SECRET_FILE: /run/secrets/secret
    DFS_NAMENODE_PEERS: nn1=nn1:7000@https://nn1:8000,nn2=nn2:7000@https://nn2:8000,nn3=nn3:7000@https://nn3:8000
    DFS_NAMENODE_META_DIR: /var/lib/dfs/meta
    DFS_DATANODE_DATA_DIR: /var/lib/dfs/data
  secrets: [secret]

services:
  nn1:
    <<: *daemon
    command: [namenode, --id=nn1]
    volumes: ["nn1:/var/lib/dfs"]
  nn2:
    <<: *daemon
    command: [namenode, --id=nn2]
    volumes: ["nn2:/var/lib/dfs"]
  nn3:
    <<: *daemon
    command: [namenode, --id=nn3]
    volumes: ["nn3:/var/lib/dfs"]
  dn1:
    <<: *daemon
    command: [datanode, --id=dn1, "--self=http://dn1:9000"]
    volumes: ["dn1:/var/lib/dfs"]
  dn2:
    <<: *daemon
    command: [datanode, --id=dn2, "--self=http://dn2:9000"]
    volumes: ["dn2:/var/lib/dfs"]
  dn3:
    <<: *daemon
    command: [datanode, --id=dn3, "--self=http://dn3:9000"]
    volumes: ["dn3:/var/lib/dfs"]
  gateway:
    <<: *daemon
    command: [gateway, "--s3=:9100"]
    ports: ["127.0.0.1:9100:9100"]
    volumes: ["spool:/tmp"]

volumes:
  nn1:
  nn2:
  nn3:
  dn1:
  dn2:
  dn3:
  spool:

secrets:
  secret:
    file: ./secret # mounted as it is: its owner must be 65532, and its mode 0600
