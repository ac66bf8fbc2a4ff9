- name: Refuse a target that the unit cannot reach
  ansible.builtin.fail:
    msg: dfs_offsite_target must be like s3://BUCKET/PREFIX. For other targets, see docs/runbooks/backups.md.
  when: dfs_offsite_target is not match('s3://')

# Without it, a host that was wiped would make a key that does not open the archive.
- name: Bring the key of the archive back
  ansible.builtin.copy:
    src: "{{ dfs_credentials_dir }}/offsite.key"
    dest: /etc/dfs/offsite.key
    mode: "600"
  when: "'offsite-key' not in dfs_has and (dfs_credentials_dir ~ '/offsite.key') is file"
  no_log: true

- name: Make the keys of the off-site runs
  ansible.builtin.shell: |
    set -e
    umask 077
    . /var/lib/dfs/env
    cd /etc/dfs
    [ -e offsite.key ] || { dfs offsite keygen offsite.key && echo changed; }
    key=$(dfs admin key new offsite --grant backup-all:/ --grant backup-keys --if-not-exists)
    [ "$key" = "$(cat runner.key 2>/dev/null)" ] || { echo "$key" >runner.key && echo changed; }
    chown dfs offsite.key runner.key
  register: dfs_offsite_keys
  changed_when: "'changed' in dfs_offsite_keys.stdout_lines"

- name: Read the key of the archive
  ansible.builtin.slurp:
    src: /etc/dfs/offsite.key
  register: dfs_offsite_key
  no_log: true

- name: Save it on the control node
  ansible.builtin.copy:
    content: "{{ dfs_offsite_key.content | b64decode }}"
    dest: "{{ dfs_credentials_dir }}/offsite.key"
    mode: "600"
    backup: true
  delegate_to: localhost
  become: false
  no_log: true

- name: Write the settings of the off-site runs
  ansible.builtin.template:
    src: offsite.env.j2
    dest: /etc/dfs/offsite-vault.env
    mode: "600"
  register: dfs_offsite_file
  diff: false

- name: Start the off-site runs
  ansible.builtin.systemd:
    name: dfs-offsite@vault
    enabled: true
    state: "{{ 'restarted' if dfs_offsite_file is changed or dfs_offsite_keys is changed else 'started' }}"
