---
- name: Give each team its directory, quota and key  # noqa: run-once[task]
  curvine.cluster.team:
    name: "{{ item.name }}"
    path: "{{ item.path }}"
    role: "{{ item.role | default(omit) }}"
    owner: "{{ item.owner | default(omit) }}"
    quota: "{{ item.quota | default(omit) }}"
    state: "{{ item.state | default(omit) }}"
  loop: "{{ curvine_teams }}"
  run_once: true
  when: not ansible_check_mode or 'master' in curvine_host.clusters
