---
# Reboots one host at a time, each only when the cluster can spare it. -e curvine_command=COMMAND runs that instead.
- name: Maintain voters and workers
  hosts: journals:masters:workers
  become: true
  gather_facts: false
  any_errors_fatal: true
  serial: 1
  tasks:
    - name: Load the variables
      ansible.builtin.import_role:
        name: curvine.cluster.common
        tasks_from: variables

    - name: Begin the maintenance
      curvine.cluster.maintenance:
        name: "{{ curvine_address }}"
        duration: "{{ curvine_maintenance }}"
        timeout: "{{ curvine_timeout }}"

    - name: Reboot
      ansible.builtin.reboot:
        reboot_timeout: "{{ curvine_timeout }}"
      when: curvine_command is not defined

    - name: Run the command
      ansible.builtin.command:
        argv: [sh, -ec, "{{ curvine_command }}"]
      changed_when: true
      when: curvine_command is defined

    - name: End the maintenance
      curvine.cluster.maintenance:
        name: "{{ curvine_address }}"
        timeout: "{{ curvine_timeout }}"

    - name: Wait for the cluster
      ansible.builtin.import_role:
        name: curvine.cluster.common
        tasks_from: healthy
