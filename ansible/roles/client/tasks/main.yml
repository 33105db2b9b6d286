---
- name: Mount
  curvine.cluster.mount:
    path: "{{ item.path }}"
    source: "{{ item.source | default(omit) }}"
    key_file: "{{ omit if item.team is not defined else '/etc/curvine/' ~ ('client' if item.team == curvine_client_team else 'team-' ~ item.team) ~ '.key' }}"
    options: "{{ item.options | default(omit) }}"
    state: "{{ item.state | default(omit) }}"
  loop: "{{ curvine_mounts }}"
  loop_control:
    label: "{{ item.path }}"

- name: Share a mount with Windows and macOS
  when: curvine_samba | length > 0
  block:
    - name: Find the package manager
      ansible.builtin.setup:
        gather_subset: ["!all", "!min", pkg_mgr]

    - name: Set up Samba
      ansible.builtin.include_tasks: samba.yml
