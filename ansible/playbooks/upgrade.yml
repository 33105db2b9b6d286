---
# Upgrades one host at a time, voters first. It stops at the first host where the cluster is not healthy; run it again to continue.
# Daemons before 0.7 do not work beside today's, so a cluster that has one is restarted as a whole.
- name: Upgrade a cluster from before 0.7
  hosts: journals:masters:workers
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Look at the hosts
      ansible.builtin.import_role:
        name: curvine.cluster.common
        tasks_from: look

    - name: Upgrade all hosts at once
      ansible.builtin.include_role:
        name: curvine.cluster.common
        tasks_from: upgrade_at_once
      vars:
        found: "{{ ansible_play_hosts | map('extract', hostvars, 'curvine_host') | list }}"
      when: (found | selectattr('has_old_packages') | list) or (found | selectattr('runs_old_daemons') | list)

- name: Upgrade voters and workers
  hosts: journals:masters:workers
  become: true
  gather_facts: false
  any_errors_fatal: true
  serial: 1
  tasks:
    - name: Wait for the cluster
      ansible.builtin.import_role:
        name: curvine.cluster.common
        tasks_from: healthy

    - name: Install
      ansible.builtin.import_role:
        name: curvine.cluster.common
        tasks_from: install

    - name: Restart
      ansible.builtin.import_role:
        name: curvine.cluster.common
        tasks_from: refresh

- name: Upgrade clients
  hosts: clients
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Install
      ansible.builtin.import_role:
        name: curvine.cluster.common
        tasks_from: install
      when: _curvine_services | length == 0

    - name: Give idle mounts the new program
      curvine.cluster.mount:
        path: "{{ item.path }}"
        state: refreshed
      loop: "{{ curvine_mounts }}"
      when: curvine_upgrade_remount | bool

- name: Upgrade gateways
  hosts: gateways
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Install
      ansible.builtin.import_role:
        name: curvine.cluster.common
        tasks_from: install

    - name: Restart what is outdated
      ansible.builtin.import_role:
        name: curvine.cluster.gateway

- name: Finish the upgrade
  hosts: masters[0]
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Wait for the cluster
      ansible.builtin.import_role:
        name: curvine.cluster.common
        tasks_from: healthy

    - name: Enable what is new, for good
      ansible.builtin.command: cv upgrade finish --json
      register: curvine_finish
      changed_when: (curvine_finish.stdout | from_json).status is match('raised')
      when: curvine_upgrade_finish | bool
