- name: Install keepalived
  ansible.builtin.apt:
    name: [keepalived, curl]
    cache_valid_time: 86400
  when: "'keepalived' not in dfs_has"

- name: Find the interface of the shared address
  ansible.builtin.command:
    argv: [ip, -json, address, show, to, "{{ dfs_address }}"]
  register: dfs_interfaces
  changed_when: false
  check_mode: false

- name: Refuse an address outside the networks of the host
  ansible.builtin.fail:
    msg: This host has no address in the network of {{ dfs_address }}. Write dfs_address with its prefix, like 10.0.0.100/24.
  when: "'/' not in dfs_address or 'ifname' not in dfs_interfaces.stdout"

# A block, so that the file can have more, such as the address of a Samba share.
- name: Configure keepalived
  ansible.builtin.blockinfile:
    path: /etc/keepalived/keepalived.conf
    block: "{{ lookup('ansible.builtin.template', 'keepalived.conf.j2') }}"
    create: true
    mode: "644"
  register: dfs_keepalived

- name: Stop the server before keepalived at a shutdown
  ansible.builtin.copy:
    src: after-keepalived.conf
    dest: /etc/systemd/system/dfs.service.d/
    mode: "644"
  register: dfs_drop_in

- name: Start keepalived
  ansible.builtin.systemd:
    name: keepalived
    enabled: true
    state: "{{ 'reloaded' if dfs_keepalived is changed else 'started' }}"
    daemon_reload: "{{ dfs_drop_in is changed }}"
