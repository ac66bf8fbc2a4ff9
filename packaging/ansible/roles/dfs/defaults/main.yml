# packaging/ansible/README.md describes these. dfs_package is required, and dfs_host defaults to ansible_host.

dfs_group: dfs
dfs_own_variables: []
dfs_credentials_dir: "{{ inventory_dir }}/credentials"

# Of each host.
dfs_disks: []
dfs_rack: ""
dfs_config: {}

# Of the cluster.
dfs_settings: {}
dfs_buckets: {}
dfs_keys: {}
dfs_revoke_grants: true
dfs_snapshots: {}

dfs_address: ""
dfs_address_names: []
dfs_address_router_id: 51

dfs_offsite_target: ""
dfs_offsite_environment: {}
dfs_offsite_every: 1h
dfs_offsite_flags: []
dfs_offsite_host: "{{ groups[dfs_group] | first }}"
