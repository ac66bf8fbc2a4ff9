- name: Refuse to found a cluster while a host that may have one is missing
  ansible.builtin.fail:
    msg: >-
      No host of this run has a cluster, and {{ groups[dfs_group] | difference(ansible_play_hosts) | join(', ') }} may have one.
      Run this on all hosts, or on at least one that works.
  when: dfs_members | length == 0 and groups[dfs_group] | difference(ansible_play_hosts) | length > 0
  run_once: true

# The servers have the current secret, also after a rotation.
- name: Read the secret of the cluster, or make one
  ansible.builtin.shell: |
    if [ -e /var/lib/dfs/env ]; then
      . /var/lib/dfs/env && cat "$DFS_SECRET_FILE"
    elif [ -e /var/lib/dfs/secret ]; then
      cat /var/lib/dfs/secret
    else
      dfs secret new
    fi
  delegate_to: "{{ (dfs_members + dfs_secret_holders + ansible_play_hosts) | first }}"
  register: dfs_secret
  run_once: true
  changed_when: false
  check_mode: false
  no_log: true

- name: Make the data directories
  ansible.builtin.file:
    path: "{{ item }}"
    state: directory
    owner: dfs
    group: dfs
  loop: "{{ dfs_data_dirs }}"

- name: Write the config file
  ansible.builtin.copy:
    content: "# Ansible writes this file.\n{{ dfs_whole_config | to_nice_yaml(indent=2) }}"
    dest: /var/lib/dfs/config.yaml
    owner: dfs
    group: dfs
    mode: "600"
    backup: true
    validate: "{{ 'dfs config check --server /var/lib/dfs %s' if 'server' in dfs_has else omit }}"
  register: dfs_config_file
  when: dfs_whole_config | length > 0

- name: Prepare the first start
  when: "'server' not in dfs_has"
  block:
    - name: Write the secret
      ansible.builtin.copy:
        content: "{{ dfs_secret.stdout }}\n"
        dest: /var/lib/dfs/secret
        owner: dfs
        group: dfs
        mode: "600"
        backup: true
      no_log: true

    - name: Forbid a second cluster
      ansible.builtin.file:
        path: /etc/dfs/server-started
        state: touch
        mode: "644"
      when: dfs_members | length > 0

    - name: Store the flags of the first start
      ansible.builtin.command:
        argv: >-
          {{ ['dfs', 'server', 'next-start', '--peers', dfs_peers | join(','), '--advertise', dfs_hosts[inventory_hostname],
              '--secret-file', '/var/lib/dfs/secret'] + dfs_data_dirs | map('regex_replace', '^', '--data-dir=') | list }}

- name: Start the server
  block:
    - name: Start the unit
      ansible.builtin.systemd:
        name: dfs
        enabled: true
        state: started

    - name: Wait until the server has its place in the cluster
      ansible.builtin.wait_for:
        path: /var/lib/dfs/env
      when: "'cluster' not in dfs_has"
  rescue:
    - name: Read the log of the server
      ansible.builtin.command: journalctl --identifier dfs --output cat --lines 5
      register: dfs_log
      changed_when: false

    - name: Say why the server does not work
      ansible.builtin.fail:
        msg: "{{ dfs_log.stdout_lines }}"

- name: Add disks
  ansible.builtin.command:
    argv: [sh, -c, '. /var/lib/dfs/env && exec dfs admin disk add --json "$DFS_SERVER_ID" "$0"', "{{ item }}"]
  loop: "{{ dfs_data_dirs }}"
  register: dfs_result
  changed_when: dfs_result.rc == 0 and (dfs_result.stdout | from_json).changed | default(false)
  when: "'server' in dfs_has"

- name: Keep the secret on the control node
  delegate_to: localhost
  become: false
  run_once: true
  block:
    - name: Make the directory for credentials
      ansible.builtin.file:
        path: "{{ dfs_credentials_dir }}"
        state: directory
        mode: "700"

    - name: Save the secret
      ansible.builtin.copy:
        content: "{{ dfs_secret.stdout }}\n"
        dest: "{{ dfs_credentials_dir }}/secret"
        mode: "600"
        backup: true
      no_log: true
