- name: Check the inventory
  ansible.builtin.import_tasks: check.yml

- name: Inspect the host
  ansible.builtin.import_tasks: inspect.yml

# A host that has the package keeps its version: see upgrade.yml.
- name: Install the package
  ansible.builtin.import_tasks: package.yml
  when: "'package' not in dfs_has"

- name: Run the server
  ansible.builtin.import_tasks: server.yml

- name: Restart the servers whose config file has changed, one at a time
  ansible.builtin.include_tasks: restart.yml
  loop: "{{ ansible_play_hosts }}"
  loop_control:
    loop_var: dfs_turn
  when:
    - dfs_turn == inventory_hostname
    - dfs_whole_config | length > 0 and 'server' in dfs_has
    - dfs_config_file is changed or 'unread-config' in dfs_has

- name: Set what belongs to the cluster
  ansible.builtin.import_tasks: cluster.yml
  run_once: true

- name: Share an address
  ansible.builtin.import_tasks: address.yml
  when: dfs_address | length > 0

- name: Keep a copy off site
  ansible.builtin.import_tasks: offsite.yml
  when: dfs_offsite_target | length > 0 and inventory_hostname == dfs_offsite_host
