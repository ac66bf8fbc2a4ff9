# What the tasks derive from the inventory, and from what files/inspect has found.

ansible_pipelining: true

# The start of an argv that runs dfs with the credentials of the server.
dfs_command: [sh, -c, '. /var/lib/dfs/env && exec dfs "$@"', dfs]

# The name or address at which the others reach each host.
dfs_hosts: >-
  {%- set all = {} -%}
  {%- for host in groups[dfs_group] -%}
  {%- set _ = all.update({host: hostvars[host].dfs_host | default(hostvars[host].ansible_host) | default(host)}) -%}
  {%- endfor -%}
  {{ all }}
dfs_founders: "{{ groups[dfs_group][:3] }}"
dfs_peers: "{{ dfs_founders | map('extract', dfs_hosts) | list }}"

dfs_has: "{{ dfs_found.stdout_lines }}"
dfs_play_vars: "{{ ansible_play_hosts | map('extract', hostvars) | list }}"
dfs_members: "{{ dfs_play_vars | selectattr('dfs_found.stdout_lines', 'contains', 'cluster') | map(attribute='inventory_hostname') | list }}"
dfs_secret_holders: "{{ dfs_play_vars | selectattr('dfs_found.stdout_lines', 'contains', 'secret') | map(attribute='inventory_hostname') | list }}"

dfs_data_dirs: "{{ dfs_disks | product(['dfs']) | map('path_join') | list }}"
dfs_whole_config: "{{ dfs_config | combine({'datanode': {'rack': dfs_rack | string}} if dfs_rack != '' else {}, recursive=true) }}"
dfs_whole_settings: "{{ dfs_settings | combine({'address': dfs_address_names + [dfs_address.split('/')[0]]} if dfs_address else {}) }}"

# All that the role reads or sets. It warns of any other name with this prefix.
dfs_known_variables: [
  dfs_address, dfs_address_names, dfs_address_router_id, dfs_buckets, dfs_claim, dfs_command, dfs_config, dfs_config_file, dfs_credentials_dir,
  dfs_current, dfs_data_dirs, dfs_disks, dfs_drop_in, dfs_file, dfs_found, dfs_founders, dfs_group, dfs_has, dfs_held, dfs_host, dfs_hosts,
  dfs_interfaces, dfs_keepalived, dfs_key_files, dfs_keys, dfs_known_variables, dfs_listed, dfs_log, dfs_members, dfs_offsite_environment,
  dfs_offsite_every, dfs_offsite_file, dfs_offsite_flags, dfs_offsite_host, dfs_offsite_key, dfs_offsite_keys, dfs_offsite_target, dfs_own_variables,
  dfs_package, dfs_peers, dfs_play_vars, dfs_rack, dfs_ready, dfs_result, dfs_revoke_grants, dfs_saved, dfs_secret, dfs_secret_holders, dfs_settings,
  dfs_snapshots, dfs_surplus, dfs_turn, dfs_unknown, dfs_value, dfs_whole_config, dfs_whole_settings, dfs_wrong]
