- name: Copy the package
  ansible.builtin.copy:
    src: "{{ dfs_package }}"
    dest: /var/cache/dfs-go.deb
    mode: "644"

- name: Install the package, which starts and restarts nothing
  ansible.builtin.apt:
    deb: /var/cache/dfs-go.deb
