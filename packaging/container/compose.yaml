# A secured cluster of three servers on one machine, with S3 at localhost:9100 and the dashboard at
# https://localhost:8000. It needs the image dfs-go: see docs/install.md.
# The first start takes S3 credentials and buckets from the shell, or from a file .env:
#   DFS_INIT_ACCESS_KEY=app DFS_INIT_SECRET_KEY=... DFS_INIT_BUCKETS=photos,logs docker compose up -d

x-server: &server
  image: dfs-go
  restart: unless-stopped
  stop_grace_period: 60s
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  environment:
    TMPDIR: /var/lib/dfs
    DFS_INIT_ACCESS_KEY:
    DFS_INIT_SECRET_KEY:
    DFS_INIT_BUCKETS:
    DFS_INIT_PUBLIC_BUCKETS:
    # For 'docker compose exec dfs1 dfs ...'.
    DFS_NAMENODES: https://dfs1:8000,https://dfs2:8000,https://dfs3:8000
    DFS_SECRET_FILE: /var/lib/dfs/secret

services:
  dfs1:
    <<: *server
    command: [server, --quiet, --advertise=dfs1, --init]
    volumes: ["dfs1:/var/lib/dfs"]
    ports: ["127.0.0.1:9100:9100", "127.0.0.1:8000:8000"]
  # The token is needed only at the first start.
  dfs2:
    <<: *server
    command: [server, --quiet, --advertise=dfs2, --join-file=/mnt/join-token]
    volumes: ["dfs2:/var/lib/dfs", "dfs1:/mnt:ro"]
    depends_on: [dfs1]
  dfs3:
    <<: *server
    command: [server, --quiet, --advertise=dfs3, --join-file=/mnt/join-token]
    volumes: ["dfs3:/var/lib/dfs", "dfs1:/mnt:ro"]
    depends_on: [dfs1]

volumes:
  dfs1:
  dfs2:
  dfs3:
