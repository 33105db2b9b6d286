---
# -e curvine_disk=HOST:DIRECTORY: a new disk is mounted where a worker's dead one was. The worker gives up the old one, and fills the new one.
- name: Give up the old disk
  hosts: "{{ (curvine_disk | default('workers')).split(':')[0] }}"
  become: true
  gather_facts: false
  any_errors_fatal: true
  vars:
    directory: "{{ (curvine_disk | default('')).partition(':')[2] }}"
  tasks:
    - name: Look at the host
      ansible.builtin.import_role:
        name: curvine.cluster.common
        tasks_from: look

    - name: Look at the directory
      ansible.builtin.find:
        paths: ["{{ directory }}"]
        file_type: any
        excludes: [lost+found]
      register: curvine_found

    - name: Require an empty directory of the worker
      ansible.builtin.assert:
        that: directory in _curvine_dirs.worker and curvine_found.matched == 0
        fail_msg: Mount the new, empty disk, and name its entry of curvine_worker_dirs with -e curvine_disk=HOST:DIRECTORY.
        quiet: true

    # If no other directory has the worker's id, site makes a new worker and removes the old one.
    - name: Run the worker once without it
      when: "'worker' in curvine_host.clusters"
      block:
        - name: Take it out of the configuration
          ansible.builtin.lineinfile:
            path: /etc/curvine/curvine.yaml
            regexp: "^ *- [^/]*{{ directory | regex_escape }}'?$"
            state: absent
            validate: cv config check %s

        - name: Restart the worker
          ansible.builtin.systemd:
            name: cv-worker
            state: restarted

    - name: Stop the worker until the new disk is ready
      ansible.builtin.systemd:
        name: cv-worker
        state: stopped

- name: Set up the new disk
  ansible.builtin.import_playbook: site.yml
