---
# Clients fail from the first restart until they are upgraded too. The old daemons run until that restart,
# so the next run finds them if this one is interrupted.
- name: Require all voters and workers
  ansible.builtin.assert:
    that: (_curvine_voters + groups.workers | default([])) | difference(ansible_play_hosts) | length == 0
    fail_msg: This cluster has daemons before 0.7, so all its voters and workers must be upgraded together. Run this without --limit.
    quiet: true
  run_once: true  # noqa: run-once[task]

# Only the old cv can query the old masters.
- name: Wait for the old cluster
  ansible.builtin.import_tasks: healthy.yml
  when: ansible_play_hosts | map('extract', hostvars, 'curvine_host') | rejectattr('has_old_packages') | list | length == 0

- name: Install
  ansible.builtin.import_tasks: install.yml

- name: Check the configuration
  ansible.builtin.command: cv config check
  changed_when: false

# A new worker is ready only when the leader serves, and that waits for the last old daemon.
- name: Restart all daemons
  ansible.builtin.systemd:
    name: cv-{{ item }}
    state: restarted
    daemon_reload: true
    no_block: true
  loop: "{{ _curvine_services }}"

- name: Wait for the migrated cluster
  ansible.builtin.import_tasks: healthy.yml
  when: not ansible_check_mode

# The packages could not replace the daemons of mounts while the old masters ran.
- name: Restart the daemons of mounts
  ansible.builtin.command: cv mount restart --all
  changed_when: true
  failed_when: false
