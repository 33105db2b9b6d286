---
# -e curvine_purge=CLUSTER_ID: removes mounts, services, packages, configuration and ALL DATA of the cluster. Buckets stay as they are.
- name: Remove everything
  hosts: masters:journals:workers:clients:gateways
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Look at the hosts
      ansible.builtin.import_role:
        name: curvine.cluster.common
        tasks_from: look

    - name: Require the cluster's id
      ansible.builtin.assert:
        that: curvine_purge is defined and curvine_host.clusters.values() | reject('eq', curvine_purge) | list | length == 0
        fail_msg: >-
          This deletes the namespace and all data that is in no bucket.
          Confirm with -e curvine_purge={{ curvine_host.clusters.values() | first | default('CLUSTER_ID') }}
        quiet: true

    - name: Unmount
      ansible.builtin.import_role:
        name: curvine.cluster.common
        tasks_from: unmount

    - name: Purge
      ansible.builtin.import_role:
        name: curvine.cluster.common
        tasks_from: purge
