- name: Change the settings
  ansible.builtin.command:
    argv: "{{ dfs_command + ['admin', 'config', 'set', '--json', item.key, dfs_value] }}"
  vars:
    dfs_value: "{{ item.value | lower if item.value is boolean else item.value if item.value is string or item.value is number else item.value | join(',') }}"
  loop: "{{ dfs_whole_settings | dict2items }}"
  register: dfs_result
  changed_when: &changed dfs_result.rc == 0 and (dfs_result.stdout | from_json).changed

- name: Say what a setting deletes or cuts off
  ansible.builtin.debug:
    msg: >-
      WARNING: {{ item.key }} is now {{ item.value }}: {{ item.meaning }}; {{ item.loss }}.
      {% if 'earlier' in item %}What is already stored is spared for ten minutes, until {{ item.spared_until }}.
      To take the change back, correct the inventory, and run: dfs admin config set {{ item.key }} {{ item.earlier }}{% endif %}
  loop: "{{ dfs_result.results | selectattr('changed') | map(attribute='stdout') | map('from_json') | selectattr('loss', 'defined') | list }}"
  loop_control:
    label: "{{ item.key }}"

- name: Create the buckets
  ansible.builtin.command:
    argv: "{{ dfs_command + ['bucket', 'create', '--json', '--if-not-exists', item.key] + (['--object-lock'] if item.value.object_lock | default(false) else []) }}"
  loop: "{{ dfs_buckets | dict2items }}"
  register: dfs_result
  changed_when: *changed

- name: Turn on versioning
  ansible.builtin.command:
    argv: "{{ dfs_command + ['bucket', 'versioning', '--json', item.key, 'enable'] }}"
  loop: "{{ dfs_buckets | dict2items }}"
  when: item.value.versioning | default(false)
  register: dfs_result
  changed_when: *changed

# The key itself is dropped on the host, so this task can show its errors.
- name: Create the keys, or add their grants
  ansible.builtin.shell: |
    set -e
    . /var/lib/dfs/env
    if dfs admin key show {{ item.key | quote }} >/dev/null 2>&1; then
    {% if item.value %}
      dfs admin grant --json {{ item.key | quote }} {{ item.value | map('quote') | join(' ') }}
    {% else %}
      echo '{"changed": false}'
    {% endif %}
    else
      dfs admin key new --if-not-exists {{ item.key | quote }} {{ item.value | map('quote') | map('regex_replace', '^', '--grant ') | join(' ') }} >/dev/null
      echo '{"changed": true}'
    fi
  loop: "{{ dfs_keys | dict2items }}"
  register: dfs_result
  changed_when: *changed

- name: Read the grants of the keys
  ansible.builtin.command:
    argv: "{{ dfs_command + ['admin', 'key', 'show', '--json', item] }}"
  loop: "{{ dfs_keys | list if dfs_revoke_grants else [] }}"
  register: dfs_held
  changed_when: false

# dfs takes a path with or without a slash at either end, and in no other spelling. It has accepted all
# listed grants above. The role compares them itself, because a host may run any release from 0.9.0 on.
# It leaves all-users, which an upgrade gives: without it, a key may be shut out of its own files.
- name: Revoke the grants that the inventory does not list
  ansible.builtin.command:
    argv: "{{ dfs_command + ['admin', 'revoke', item.item] + dfs_surplus }}"
  vars:
    dfs_listed: >-
      {%- set listed = [] -%}
      {%- for grant in dfs_keys[item.item] -%}
      {%- set right, colon, path = grant.partition(':') -%}
      {%- set _ = listed.append(right ~ ':/' ~ path.strip('/') if colon else right) -%}
      {%- endfor -%}
      {{ listed }}
    dfs_surplus: "{{ (item.stdout | default('{}', true) | from_json).grants | default([], true) | difference(dfs_listed + ['all-users']) }}"
  loop: "{{ dfs_held.results }}"
  loop_control:
    label: "{{ item.item }}: {{ dfs_surplus | join(' ') or 'none' }}"
  when: dfs_surplus | length > 0

- name: Read the credentials of the keys
  ansible.builtin.command:
    argv: "{{ dfs_command + ['admin', 'key', 'show', '--env', item] }}"
  loop: "{{ dfs_keys | list }}"
  register: dfs_key_files
  changed_when: false
  check_mode: false
  no_log: true

# The certificate in such a file is signed anew each time, so only the other variables are compared.
- name: Save them on the control node
  ansible.builtin.copy:
    content: "{{ item.stdout }}\n"
    dest: "{{ dfs_file }}"
    mode: "600"
  vars:
    dfs_file: "{{ dfs_credentials_dir }}/{{ item.item }}.env"
    dfs_saved: "{{ lookup('ansible.builtin.file', dfs_file).splitlines() if dfs_file is file else [] }}"
  when: item.stdout_lines | reject('search', 'CA_BUNDLE') | select('match', 'export ') | difference(dfs_saved) | length > 0
  loop: "{{ dfs_key_files.results }}"
  delegate_to: localhost
  become: false
  no_log: true

- name: Schedule snapshots
  ansible.builtin.command:
    argv: >-
      {{ dfs_command + ['snapshot', 'schedule', '--json', item.key, '--every', item.value.every, '--keep', item.value.keep]
         + (['--keep-daily', item.value.keep_daily] if 'keep_daily' in item.value else []) }}
  loop: "{{ dfs_snapshots | dict2items }}"
  register: dfs_result
  changed_when: *changed
