# Ansible ignores a variable that nothing reads, and takes the string "false" for true. Neither must
# leave a bucket unprotected without a word, or lock one for good.

- name: Check the names of the variables
  ansible.builtin.debug:
    msg: >-
      WARNING: The role does not know {{ dfs_unknown | join(', ') }}; docs/automate.md lists its variables.
      Name those of your own in dfs_own_variables.
  when: dfs_unknown | length > 0
  vars:
    dfs_unknown: "{{ query('ansible.builtin.varnames', '^dfs_') | difference(dfs_known_variables + dfs_own_variables) | sort }}"

- name: Check the types of the variables
  ansible.builtin.assert:
    that: dfs_wrong | length == 0
    fail_msg: "{{ dfs_wrong | join('; ') }}"
    quiet: true
  vars:
    dfs_wrong: >-
      {%- set wrong = [] -%}
      {%- for name in ['dfs_config', 'dfs_settings', 'dfs_buckets', 'dfs_keys', 'dfs_snapshots', 'dfs_offsite_environment'] -%}
      {%- if lookup('ansible.builtin.vars', name) is not mapping -%}
      {%- set _ = wrong.append(name ~ ' must be a mapping') -%}
      {%- endif -%}
      {%- endfor -%}
      {%- set lists = {'dfs_disks': dfs_disks, 'dfs_address_names': dfs_address_names, 'dfs_offsite_flags': dfs_offsite_flags} -%}
      {%- for key, grants in (dfs_keys if dfs_keys is mapping else {}).items() -%}
      {%- set _ = lists.update({'dfs_keys.' ~ key: grants}) -%}
      {%- endfor -%}
      {%- for name, value in lists.items() if value is string or value is mapping or value is not iterable -%}
      {%- set _ = wrong.append(name ~ ' must be a list, like [a, b]') -%}
      {%- endfor -%}
      {%- set switches = {'dfs_revoke_grants': dfs_revoke_grants} -%}
      {%- for bucket, options in (dfs_buckets if dfs_buckets is mapping else {}).items() if options is mapping -%}
      {%- for option, value in options.items() if option in ['versioning', 'object_lock'] -%}
      {%- set _ = switches.update({'dfs_buckets.' ~ bucket ~ '.' ~ option: value}) -%}
      {%- endfor -%}
      {%- endfor -%}
      {%- for name, value in switches.items() if value and value | string | lower not in ['true', 'yes', 'on', 'enabled', '1'] -%}
      {%- set _ = wrong.append(name ~ ' is ' ~ value | to_json ~ ', which would count as true; write true or false, without quotes') -%}
      {%- endfor -%}
      {%- if dfs_rack is boolean -%}
      {%- set _ = wrong.append('dfs_rack reads as ' ~ dfs_rack | lower ~ '; put it in quotes') -%}
      {%- endif -%}
      {{ wrong }}

# No option of the role takes free text. So an unknown one with a switch or a number is a misspelling,
# and any other may be for the user's own tasks.
- name: Check the options of buckets and snapshots
  ansible.builtin.debug:
    msg: "WARNING: {{ item.of }} has the unknown option {{ dfs_unknown | map(attribute='key') | unique | join(', ') }}; choose among {{ item.known | join(', ') }}"
  when: dfs_unknown | length > 0
  failed_when: dfs_unknown | selectattr('value', 'number') | list | length > 0
  vars:
    dfs_unknown: "{{ item.given.values() | select | map('dict2items') | flatten | rejectattr('key', 'in', item.known) | list }}"
  loop:
    - {of: dfs_buckets, given: "{{ dfs_buckets }}", known: [versioning, object_lock]}
    - {of: dfs_snapshots, given: "{{ dfs_snapshots }}", known: [every, keep, keep_daily]}
  loop_control:
    label: "{{ item.of }}"
  run_once: true
