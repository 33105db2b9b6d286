---
# All founders note their intent before the first one formats, so a later run can tell a founder from a voter that lost its disk.
- name: Plan to found or to join
  curvine.cluster.voter:
    state: planned
    address: "{{ curvine_address | curvine.cluster.with_port(curvine_journal_port) }}"
    founders: "{{ (_curvine_voters if curvine_cluster.founds else []) | curvine.cluster.addresses(hostvars, curvine_journal_port) }}"
    journal_only: "{{ _curvine_voters | difference(groups.masters) | curvine.cluster.addresses(hostvars, curvine_journal_port) }}"
    replaces: "{{ hostvars[curvine_dead].curvine_address | default(curvine_dead) if curvine_dead is defined else omit }}"
    timeout: "{{ curvine_timeout }}"
  when: "'journal' not in curvine_host.clusters"

- name: Make the directory of the master, so that the sandbox of the journal can open it
  ansible.builtin.file:
    path: "{{ curvine_master_dir }}"
    state: directory
    owner: curvine
    group: curvine
    mode: "0700"
  when: _curvine_snapshots_elsewhere and 'master' not in curvine_host.clusters and not ansible_check_mode

- name: Run the journal
  ansible.builtin.import_role:
    name: curvine.cluster.common
    tasks_from: service
  vars:
    curvine_service: journal
