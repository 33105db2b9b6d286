---
# Installs libfabric, and lets the services that move content use the devices.
- name: Find the package manager
  ansible.builtin.setup:
    gather_subset: ["!all", "!min", pkg_mgr]

- name: Install libfabric
  ansible.builtin.package:
    name: "{{ ['libfabric1', 'ibverbs-providers'] if ansible_facts.pkg_mgr == 'apt' else ['libfabric'] }}"

- name: Make the drop-in directories
  ansible.builtin.file:
    path: /etc/systemd/system/{{ item }}.service.d
    state: directory
    mode: "0755"
  loop: "{{ _curvine_rdma_units }}"

- name: Link the drop-in for RDMA
  ansible.builtin.file:
    src: /usr/share/curvine/rdma.conf
    dest: /etc/systemd/system/{{ item }}.service.d/rdma.conf
    state: link
  loop: "{{ _curvine_rdma_units }}"
  register: curvine_rdma_links
  when: not ansible_check_mode

- name: Let systemd read it
  ansible.builtin.systemd:
    daemon_reload: "{{ curvine_rdma_links.changed }}"
