---
# Shares the mount that curvine_samba names. Samba's users and passwords stay the administrator's.
- name: Install Samba
  ansible.builtin.package:
    name: "{{ ['samba'] + (['samba-vfs-modules'] if ansible_facts.pkg_mgr == 'apt' else []) }}"

- name: Add the share
  ansible.builtin.blockinfile:
    path: /etc/samba/smb.conf
    marker: "# {mark} Curvine: Ansible manages these lines"
    block: |
      include = /usr/share/curvine/smb.conf
      path = {{ curvine_samba }}
    validate: testparm -s %s
  register: curvine_share
  when: not ansible_check_mode

- name: Start Samba
  ansible.builtin.systemd:
    name: "{{ 'smbd' if ansible_facts.pkg_mgr == 'apt' else 'smb' }}"
    enabled: true
    state: "{{ 'reloaded' if curvine_share.changed else 'started' }}"
  when: not ansible_check_mode
