- name: Inspect the host
  ansible.builtin.command:
    argv: "{{ ['sh', '-c', lookup('ansible.builtin.file', 'inspect'), 'inspect'] + dfs_disks }}"
  register: dfs_found
  changed_when: false
  check_mode: false
