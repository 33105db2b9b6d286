---
- name: Fetch the keys of this host's teams
  ansible.builtin.command:
    argv: [cv, auth, show, "{{ item }}"]
  loop: "{{ (mounts | selectattr('team', 'defined') | map(attribute='team') | list + [curvine_client_team]) | select | unique | list }}"
  vars:
    absent: "{{ curvine_mounts | selectattr('state', 'defined') | selectattr('state', 'eq', 'absent') | list }}"
    mounts: "{{ curvine_mounts | reject('in', absent) | list }}"
  delegate_to: "{{ _curvine_key_host }}"
  changed_when: false
  no_log: true
  register: curvine_team_keys

- name: Place them
  ansible.builtin.copy:
    content: "{{ item.stdout }}\n"
    dest: /etc/curvine/{{ 'client' if item.item == curvine_client_team else 'team-' ~ item.item }}.key
    owner: root
    group: "{{ curvine_client_key_group if item.item == curvine_client_team else 'root' }}"
    mode: "0640"
  loop: "{{ curvine_team_keys.results | default([]) }}"
  no_log: true
  when: not ansible_check_mode
