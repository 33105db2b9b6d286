---
# The worker of the host that curvine_dead names would stay down for ever, and no health gate would open.
- name: Remove the worker of the dead host  # noqa: run-once[task]
  curvine.cluster.worker_removed:
    address: "{{ hostvars[curvine_dead].curvine_address | default(curvine_dead) | curvine.cluster.with_port(curvine_worker_port) }}"
    replaced: true
    own: "{{ curvine_dead in ansible_play_hosts }}"
    lose_data: "{{ curvine_lose_data }}"
    wait: "{{ curvine_timeout }}"
  delegate_to: "{{ curvine_dead if curvine_dead in ansible_play_hosts else ansible_play_hosts | first }}"
  run_once: true
  when: not ansible_check_mode
