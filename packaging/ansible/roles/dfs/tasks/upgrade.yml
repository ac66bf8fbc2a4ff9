- name: Inspect the host
  ansible.builtin.import_tasks: inspect.yml

- name: Refuse a host without a server
  ansible.builtin.fail:
    msg: This host has no server yet. Run site.yml first.
  when: "'cluster' not in dfs_has"

- name: Install the package
  ansible.builtin.import_tasks: package.yml

# This asks the process, so that a run which has failed can be repeated.
- name: See whether the server runs the installed program
  ansible.builtin.shell: test "/proc/$(systemctl show --value --property MainPID dfs)/exe" -ef /usr/bin/dfs
  register: dfs_current
  changed_when: false
  failed_when: dfs_current.rc > 1
  check_mode: false

- name: Run the new program
  when: dfs_current.rc == 1
  block:
    - name: Back up the namespace
      ansible.builtin.command:
        argv: "{{ dfs_command + ['admin', 'backup', '/var/lib/dfs/before-upgrade.dfsbackup'] }}"
      when: inventory_hostname == ansible_play_hosts_all | first

    - name: Restart the server
      ansible.builtin.import_tasks: restart.yml

    - name: Restart the off-site runs
      ansible.builtin.command: systemctl try-restart dfs-offsite@*.service
