# A secured cluster of three servers on one machine, with S3 at localhost:9100 and the dashboard at
# https://localhost:8000. It needs the image dfs-go: see docs/install.md.
# The first start takes S3 credentials and buckets from the shell, or from a file .env:
#   DFS_INIT_ACCESS_KEY=app DFS_INIT_SECRET_KEY=... DFS_INIT_BUCKETS=photos,logs docker compose up -d
# If one volume is lost, 'docker compose up -d' restores it from the other two.

x-confined: &confined
  image: dfs-go
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-server: &server
  <<: *confined
  restart: unless-stopped
  stop_grace_period: 60s
  depends_on:
    secret: {condition: service_completed_successfully}
  environment:
    TMPDIR: /var/lib/dfs
    DFS_INIT_ACCESS_KEY:
    DFS_INIT_SECRET_KEY:
    DFS_INIT_BUCKETS:
    DFS_INIT_PUBLIC_BUCKETS:
    # Each server sees the volume of the next one, and founds no cluster if that has had one.
    # So two empty servers never do while the third is down.
    DFS_SERVER_MARKER: /mnt/env
    # For 'docker compose exec dfs1 dfs ...'.
    DFS_NAMENODES: https://dfs1:8000,https://dfs2:8000,https://dfs3:8000
    DFS_SECRET_FILE: /var/lib/dfs/secret

services:
  # This makes the secret, or copies it into a new volume, and ends.
  secret:
    <<: *confined
    command: [secret, share, /srv/dfs1/secret, /srv/dfs2/secret, /srv/dfs3/secret]
    volumes: ["dfs1:/srv/dfs1", "dfs2:/srv/dfs2", "dfs3:/srv/dfs3"]
    network_mode: none
  dfs1:
    <<: *server
    command: [server, --quiet, --advertise=dfs1, "--peers=dfs1,dfs2,dfs3", --secret-file=/var/lib/dfs/secret]
    volumes: ["dfs1:/var/lib/dfs", "dfs2:/mnt:ro"]
    ports: ["127.0.0.1:9100:9100", "127.0.0.1:8000:8000"]
  dfs2:
    <<: *server
    command: [server, --quiet, --advertise=dfs2, "--peers=dfs1,dfs2,dfs3", --secret-file=/var/lib/dfs/secret]
    volumes: ["dfs2:/var/lib/dfs", "dfs3:/mnt:ro"]
  dfs3:
    <<: *server
    command: [server, --quiet, --advertise=dfs3, "--peers=dfs1,dfs2,dfs3", --secret-file=/var/lib/dfs/secret]
    volumes: ["dfs3:/var/lib/dfs", "dfs1:/mnt:ro"]

volumes:
  dfs1:
  dfs2:
  dfs3:
