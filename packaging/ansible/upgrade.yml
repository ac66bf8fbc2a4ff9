# Brings the hosts of the group dfs to dfs_package, and stops at the first that fails. See docs/automate.md.
- name: Upgrade a DFS-Go cluster
  hosts: dfs
  serial: 1
  become: true
  gather_facts: false
  tasks:
    - name: Upgrade this server
      ansible.builtin.import_role:
        name: dfs
        tasks_from: upgrade
