---
# Before any daemon starts. The key goes from a master through the controller's memory to every host with a daemon.
- name: Read or make the cluster key  # noqa: run-once[task]
  curvine.cluster.access:
    step: cluster_key
    mode: "{{ curvine_access }}"
    founds: "{{ curvine_cluster.founds }}"
  delegate_to: "{{ _curvine_key_host }}"
  run_once: true
  no_log: true
  register: curvine_cluster_key

- name: Place the cluster key
  ansible.builtin.copy:
    content: "{{ curvine_cluster_key.content }}"
    dest: /etc/curvine/cluster.key
    owner: root
    group: curvine
    mode: "0640"
  no_log: true
  when:
    - curvine_cluster_key.content | length > 0
    - _curvine_services | length > 0
    - not ansible_check_mode or curvine_host.packages | length > 0
