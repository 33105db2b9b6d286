---
# The gateway has no data, so it is restarted whenever its program, configuration or key is newer than the process.
- name: Read or make the key of the gateways  # noqa: run-once[task]
  ansible.builtin.shell:
    cmd: cv auth show gateways 2> /dev/null || { cv auth add gateways --role gateway && echo added >&2; }
  delegate_to: "{{ _curvine_key_host }}"
  run_once: true
  no_log: true
  register: curvine_gateway_key
  changed_when: "'added' in curvine_gateway_key.stderr_lines"
  when: not ansible_check_mode

- name: Run the gateway
  when: not ansible_check_mode
  block:
    - name: Place the key of the gateway
      ansible.builtin.copy:
        content: "{{ curvine_gateway_key.stdout }}\n"
        dest: /etc/curvine/gateway.key
        owner: root
        group: curvine
        mode: "0640"
      no_log: true

    - name: Make the drop-in directory of cv-gateway
      ansible.builtin.file:
        path: /etc/systemd/system/cv-gateway.service.d
        state: directory
        mode: "0755"

    - name: Tell the gateway of its key
      ansible.builtin.copy:
        content: "# Ansible manages this file.\n[Service]\nEnvironment=CURVINE_KEY_FILE=/etc/curvine/gateway.key\n"
        dest: /etc/systemd/system/cv-gateway.service.d/ansible.conf
        mode: "0644"
      register: curvine_gateway_drop_in

    - name: See whether the gateway is outdated
      ansible.builtin.shell:
        cmd: >-
          started=$(systemctl show --value -p ExecMainStartTimestamp cv-gateway) &&
          find /usr/bin/cv-gateway /etc/curvine/curvine.yaml /etc/curvine/gateway.key
          /etc/systemd/system/cv-gateway.service.d/ansible.conf
          -newerct "$(date -d "${started:-@0} + 1 second" '+%F %T' 2> /dev/null || echo 1970-01-02)"
      register: curvine_gateway_outdated
      changed_when: false

    - name: Start cv-gateway
      ansible.builtin.systemd:
        name: cv-gateway
        enabled: true
        state: "{{ 'restarted' if curvine_gateway_outdated.stdout else 'started' }}"
        daemon_reload: "{{ curvine_gateway_drop_in.changed }}"
      throttle: 1
