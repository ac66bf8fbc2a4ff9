# Sets up the hosts of the group dfs as one cluster. See docs/automate.md.
- name: Set up a DFS-Go cluster
  hosts: dfs
  become: true
  gather_facts: false
  roles: [dfs]
