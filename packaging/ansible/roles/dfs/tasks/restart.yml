- name: Wait for the turn of this server
  ansible.builtin.command:
    argv: "{{ dfs_command + ['admin', 'reboot-check', '--claim'] + (['--allow-outage'] if groups[dfs_group] | length < 3 else []) }}"
  register: dfs_claim
  until: dfs_claim.rc not in [1, 3] or 'a rolling upgrade is not possible' in dfs_claim.stdout
  retries: 120
  delay: 5
  changed_when: false

# The units stop in this order, so requests end before the shared address leaves.
- name: Restart the server
  ansible.builtin.command: systemctl restart dfs {{ 'keepalived' if dfs_address | length > 0 and 'keepalived' in dfs_has }}

- name: Wait until it serves
  ansible.builtin.command: dfs server ready --dir /var/lib/dfs
  register: dfs_ready
  until: dfs_ready.rc == 0
  retries: 120
  delay: 5
  changed_when: false
