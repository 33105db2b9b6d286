---
# The loop is over numbers because Ansible prints the item of a loop, with its secrets.
- name: Attach the buckets  # noqa: run-once[task]
  curvine.cluster.bucket:
    path: "{{ curvine_buckets[item].path }}"
    uri: "{{ curvine_buckets[item].uri | default(omit) }}"
    mode: "{{ curvine_buckets[item].mode | default(omit) }}"
    params: "{{ curvine_buckets[item].params | default(omit) }}"
    secrets: "{{ curvine_buckets[item].secrets | default(omit) }}"
    flags: "{{ curvine_buckets[item].flags | default(omit) }}"
    freeze: "{{ curvine_buckets[item].freeze | default(omit) }}"
    state: "{{ curvine_buckets[item].state | default(omit) }}"
    timeout: "{{ curvine_timeout }}"
  loop: "{{ range(curvine_buckets | length) | list }}"
  loop_control:
    label: "{{ curvine_buckets[item].path }}"
  run_once: true
  when: not ansible_check_mode or 'master' in curvine_host.clusters
