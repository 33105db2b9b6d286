---
- name: Give wiped disks their directories at each boot
  ansible.builtin.copy:
    content: |
      {% for dir in _curvine_dirs['worker'] %}
      d "{{ dir }}" 0700 curvine curvine -
      {% endfor %}
    dest: /etc/tmpfiles.d/curvine-worker.conf
    mode: "0644"
  when: curvine_worker_temporary | bool

- name: Run the worker
  ansible.builtin.import_role:
    name: curvine.cluster.common
    tasks_from: service
  vars:
    curvine_service: worker

- name: Remove the worker that this host had before it was reinstalled
  curvine.cluster.worker_removed:
    address: "{{ curvine_address | curvine.cluster.with_port(curvine_worker_port) }}"
    replaced: true
    reinstalled: true
    own: "{{ 'worker' not in curvine_host.clusters }}"
    lose_data: "{{ curvine_lose_data }}"
    wait: "{{ curvine_timeout }}"
  when: not ansible_check_mode and not curvine_cluster.founds and curvine_dead is not defined
