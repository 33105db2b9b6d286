---
# -e curvine_dead=HOST: the voter of the inventory that has no data takes the place of HOST. It may have the same name, or another one.
# A worker that died with HOST is removed; if it had the only copy of written data, that needs -e curvine_lose_data=true.
- name: Check the request
  hosts: masters:journals
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Require the dead host
      ansible.builtin.assert:
        that: curvine_dead is defined
        fail_msg: Name the dead host with -e curvine_dead=HOST.
        quiet: true

    - name: Look at the voters
      ansible.builtin.import_role:
        name: curvine.cluster.common
        tasks_from: look

    - name: Require a single new host
      ansible.builtin.assert:
        that: ansible_play_hosts | map('extract', hostvars, ['curvine_host', 'clusters']) | rejectattr('journal', 'defined') | list | length <= 1
        fail_msg: Several voters have no data. Replace one at a time, with --limit; without a majority see docs/operating/operations.md.
        quiet: true

- name: Set up the new host
  ansible.builtin.import_playbook: site.yml
