---
# When the masters run: clients get a key of the role read-write. Then the cluster is closed or opened.
- name: Read or make the key of the clients  # noqa: run-once[task]
  curvine.cluster.access:
    step: client_key
    timeout: "{{ curvine_timeout }}"
  delegate_to: "{{ _curvine_key_host }}"
  run_once: true
  no_log: true
  register: curvine_client_key

- name: Give it to the clients
  when:
    - curvine_client_key.content | length > 0
    - "'clients' in group_names or 'gateways' in group_names"
    - not ansible_check_mode or curvine_host.packages | length > 0
  block:
    - name: Place the key of the clients
      ansible.builtin.copy:
        content: "{{ curvine_client_key.content }}"
        dest: /etc/curvine/client.key
        owner: root
        group: "{{ curvine_client_key_group }}"
        mode: "0640"
      no_log: true
      when: curvine_client_team | length == 0 or 'clients' not in group_names

    - name: Take away a cluster key that no daemon needs any more
      ansible.builtin.file:
        path: /etc/curvine/cluster.key
        state: absent
      when: _curvine_services | length == 0 and curvine_host.clusters | length == 0

- name: Close or open the cluster  # noqa: run-once[task]
  curvine.cluster.access:
    step: mode
    mode: "{{ curvine_access }}"
    timeout: "{{ [curvine_timeout | int, 60] | min }}"
  delegate_to: "{{ _curvine_key_host }}"
  run_once: true

- name: Pass on what that has noted in the cluster key
  ansible.builtin.import_tasks: cluster_key.yml
