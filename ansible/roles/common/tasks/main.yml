---
- name: Look
  ansible.builtin.import_tasks: look.yml

- name: Find the cluster, or decide to found it  # noqa: run-once[task]
  ansible.builtin.set_fact:
    curvine_cluster: "{{ dict(ansible_play_hosts | zip(looks)) | curvine.cluster.plan(_curvine_voters) }}"
  vars:
    looks: "{{ ansible_play_hosts | map('extract', hostvars, 'curvine_host') | list }}"
  run_once: true

- name: Install what is missing
  ansible.builtin.include_tasks: install.yml
  when: _curvine_parts is not subset(curvine_host.packages)

- name: Copy the certificates
  ansible.builtin.copy:
    src: "{{ curvine_certificates[item.key] }}"
    dest: /etc/curvine/{{ item.key }}.pem
    owner: root
    group: curvine
    mode: "{{ '0644' if item.key == 'ca' else '0640' }}"
  loop: "{{ _curvine_certificates }}"
  diff: false
  when: not ansible_check_mode or curvine_host.packages | length > 0

- name: Write the configuration
  ansible.builtin.template:
    src: curvine.yaml.j2
    dest: /etc/curvine/curvine.yaml
    mode: "0644"
    validate: cv config check %s

- name: See to the cluster key
  ansible.builtin.import_tasks: cluster_key.yml

- name: Start Curvine at boot
  ansible.builtin.systemd:
    name: curvine.target
    enabled: true
  when: not ansible_check_mode or curvine_host.packages | length > 0

- name: Prepare for RDMA
  ansible.builtin.include_tasks: rdma.yml
  when: curvine_rdma | length > 0
