---
- name: Stop the services and delete their data
  curvine.cluster.data:
    service: "{{ item }}"
    state: absent
  loop: [worker, master, journal]

# Without its include, the line "path =" would belong to the share before it.
- name: Look for Samba's configuration
  ansible.builtin.stat:
    path: /etc/samba/smb.conf
  register: curvine_samba_config

- name: Remove the share
  ansible.builtin.blockinfile:
    path: /etc/samba/smb.conf
    marker: "# {mark} Curvine: Ansible manages these lines"
    state: absent
  when: curvine_samba_config.stat.exists

- name: Find the package manager
  ansible.builtin.setup:
    gather_subset: ["!all", "!min", pkg_mgr]

- name: Remove the packages
  ansible.builtin.package:
    name: [curvine-gateway, curvine-worker, curvine-master, curvine-journal, curvine-client, curvine-common]
    state: absent
    purge: "{{ true if ansible_facts.pkg_mgr == 'apt' else omit }}"

- name: Remove the configuration
  ansible.builtin.file:
    path: "{{ item }}"
    state: absent
  loop:
    - /etc/curvine
    - /etc/systemd/system/curvine.target.wants
    - /etc/systemd/system/cv-journal.service.d
    - /etc/systemd/system/cv-master.service.d
    - /etc/systemd/system/cv-gateway.service.d
    - /etc/systemd/system/cv-worker.service.d
    - /etc/systemd/system/cv-fuse@.service.d
    - /etc/tmpfiles.d/curvine-worker.conf
    - "{{ _curvine_package_cache }}"

# rpm has no purge, so it leaves these.
- name: Find the links that start Curvine at boot
  ansible.builtin.find:
    paths: /etc/systemd/system/multi-user.target.wants
    patterns: [curvine.target, cv-fuse@*.service]
    file_type: link
  register: curvine_links

- name: Remove those links
  ansible.builtin.file:
    path: "{{ item }}"
    state: absent
  loop: "{{ curvine_links.files | map(attribute='path') | list }}"
