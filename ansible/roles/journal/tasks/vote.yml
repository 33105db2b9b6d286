---
- name: Let a new member vote
  curvine.cluster.voter:
    state: voting
    address: "{{ curvine_address | curvine.cluster.with_port(curvine_journal_port) }}"
    clients: "{{ curvine_address | curvine.cluster.with_port(curvine_master_port) if 'masters' in group_names else omit }}"
    timeout: "{{ curvine_timeout }}"
  throttle: 1
  when: not curvine_cluster.founds and ('journal' not in curvine_host.clusters or curvine_host.intent | length > 0)
