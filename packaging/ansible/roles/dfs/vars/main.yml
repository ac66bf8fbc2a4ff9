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
