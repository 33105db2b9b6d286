---
# Formats and starts the service that curvine_service names.
- name: Format the data directory of cv-{{ curvine_service }}
  curvine.cluster.data:
    service: "{{ curvine_service }}"
    cluster: "{{ curvine_cluster.id }}"
    may_be_open: "{{ curvine_access == 'open' or not curvine_cluster.founds }}"

- name: Open the sandbox for a data directory elsewhere
  when: _curvine_dirs[curvine_service] != ['/var/lib/curvine/' ~ curvine_service] or (curvine_service == 'journal' and _curvine_snapshots_elsewhere)
  block:
    - name: Make the drop-in directory of cv-{{ curvine_service }}
      ansible.builtin.file:
        path: /etc/systemd/system/cv-{{ curvine_service }}.service.d
        state: directory
        mode: "0755"

    - name: Write the drop-in of cv-{{ curvine_service }}
      ansible.builtin.template:
        src: service.conf.j2
        dest: /etc/systemd/system/cv-{{ curvine_service }}.service.d/ansible.conf
        mode: "0644"
      register: curvine_drop_in

- name: Give the service its credentials for stores
  when: curvine_service in ['master', 'worker'] and (not ansible_check_mode or curvine_service in curvine_host.packages)
  block:
    - name: Write the variables for stores
      ansible.builtin.template:
        src: stores.env.j2
        dest: /etc/curvine/stores.env
        mode: "0600"
      when: curvine_store_environment | length > 0
      no_log: true

    - name: Copy the files for stores
      ansible.builtin.copy:
        src: "{{ item.value }}"
        dest: /etc/curvine/{{ item.key }}
        owner: curvine
        mode: "0400"
      loop: "{{ curvine_store_files | dict2items }}"
      diff: false

- name: Start cv-{{ curvine_service }}
  ansible.builtin.systemd:
    name: cv-{{ curvine_service }}
    enabled: true
    state: started
    daemon_reload: "{{ curvine_drop_in.changed }}"
  when: not ansible_check_mode or curvine_service in curvine_host.packages
