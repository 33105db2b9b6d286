---
# Makes the hosts what the inventory says: founds the cluster once, adds new voters and workers, applies the configuration.
- name: Install, configure and start
  hosts: masters:journals:workers:clients:gateways
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Check the inventory
      ansible.builtin.assert:
        that: groups.masters | default([]) | length > 0
        fail_msg: The inventory needs a group masters with at least one host.
        quiet: true

    - name: Prepare every host
      ansible.builtin.import_role:
        name: curvine.cluster.common

    - name: Set up the journals
      ansible.builtin.import_role:
        name: curvine.cluster.journal
      when: inventory_hostname in _curvine_voters

    - name: Set up the masters
      ansible.builtin.import_role:
        name: curvine.cluster.master
      when: "'masters' in group_names"

    - name: Add new voters
      ansible.builtin.import_role:
        name: curvine.cluster.journal
        tasks_from: vote
      when: inventory_hostname in _curvine_voters

    - name: Set up the workers
      ansible.builtin.import_role:
        name: curvine.cluster.worker
      when: "'workers' in group_names"

    - name: Finish the replacement of a dead host
      ansible.builtin.import_role:
        name: curvine.cluster.worker
        tasks_from: replaced
      when: curvine_dead is defined

- name: See to keys
  hosts: masters:journals:workers:clients:gateways
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Give clients their key, and close or open the cluster
      ansible.builtin.import_role:
        name: curvine.cluster.common
        tasks_from: access

# Before the health gates: new keys may be what makes the cluster healthy.
- name: Attach buckets
  hosts: masters
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Load the variables
      ansible.builtin.import_role:
        name: curvine.cluster.common
        tasks_from: variables

    - name: Attach
      ansible.builtin.import_role:
        name: curvine.cluster.master
        tasks_from: buckets

    - name: Set up the teams
      ansible.builtin.import_role:
        name: curvine.cluster.master
        tasks_from: teams

- name: Apply a new configuration, one host at a time
  hosts: masters:journals:workers
  become: true
  gather_facts: false
  any_errors_fatal: true
  serial: 1
  tasks:
    - name: Restart what is outdated
      ansible.builtin.import_role:
        name: curvine.cluster.common
        tasks_from: refresh

- name: Check the cluster and mount it
  hosts: masters:journals:workers:clients:gateways
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Give clients the keys of their teams
      ansible.builtin.import_role:
        name: curvine.cluster.client
        tasks_from: keys
      when: "'clients' in group_names"

    - name: Wait for the cluster
      ansible.builtin.import_role:
        name: curvine.cluster.common
        tasks_from: healthy

    - name: Set up the clients
      ansible.builtin.import_role:
        name: curvine.cluster.client
      when: "'clients' in group_names"

- name: Serve S3 and WebHDFS
  hosts: gateways
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Load the variables
      ansible.builtin.import_role:
        name: curvine.cluster.common
        tasks_from: variables

    - name: Set up the gateways
      ansible.builtin.import_role:
        name: curvine.cluster.gateway
