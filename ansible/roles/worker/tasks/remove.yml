---
- name: See whether the host answers
  curvine.cluster.host_info:
  register: curvine_host
  ignore_unreachable: true

- name: Move its written data to the other workers
  curvine.cluster.worker_removed:
    address: "{{ curvine_address | curvine.cluster.with_port(curvine_worker_port) }}"
    own: "{{ has_cv }}"
    lose_data: "{{ curvine_lose_data }}"
    wait: "{{ curvine_timeout }}"
  vars:
    has_cv: "{{ 'client' in curvine_host.packages | default([]) }}"
  delegate_to: "{{ inventory_hostname if has_cv else groups.masters | reject('eq', inventory_hostname) | first }}"

- name: Clean the host
  when: "'worker' in curvine_host.packages | default([])"
  block:
    - name: Stop the worker and delete its data
      curvine.cluster.data:
        service: worker
        state: absent

    - name: Remove its package
      ansible.builtin.package:
        name: curvine-worker
        state: absent
