---
# What follows from the inventory. Users do not set these.
_curvine_voters: "{{ (groups.masters + groups.journals | default([])) | unique }}"
_curvine_services: >-
  {{ (['journal'] if inventory_hostname in _curvine_voters else [])
     + (['master'] if 'masters' in group_names else [])
     + (['worker'] if 'workers' in group_names else []) }}
# A master of this run; one that has the cluster key, if any has.
_curvine_masters_here: "{{ groups.masters | select('in', ansible_play_hosts) | list or groups.masters }}"
_curvine_key_host: >-
  {{ (_curvine_masters_here | map('extract', hostvars) | selectattr('curvine_host', 'defined') | selectattr('curvine_host.has_cluster_key')
      | map(attribute='inventory_hostname') | list + _curvine_masters_here) | first }}
_curvine_parts: "{{ ['client'] + _curvine_services + (['gateway'] if 'gateways' in group_names else []) }}"
_curvine_packages: "{{ (['common'] + _curvine_parts) | map('regex_replace', '^', 'curvine-') | list }}"
_curvine_package_cache: /var/cache/curvine-packages
_curvine_dirs:
  journal: ["{{ curvine_journal_dir }}"]
  master: ["{{ curvine_master_dir }}"]
  worker: "{{ curvine_worker_dirs | map('regex_replace', '^[^/]*', '') | list }}"
# The journal sends and receives snapshots in the directory of its master.
_curvine_snapshots_elsewhere: "{{ 'masters' in group_names and curvine_master_dir != '/var/lib/curvine/master' }}"
_curvine_replicas: "{{ {'master': {'replicas': curvine_replicas | int}} if curvine_replicas | int else {} }}"
_curvine_temporary: "{{ {'worker': {'temporary': true}} if curvine_worker_temporary | bool else {} }}"
_curvine_rack: "{{ {'worker': {'rack': curvine_rack}} if curvine_rack else {} }}"
_curvine_gateway: >-
  {{ {'gateway': {'listen': curvine_gateway_listen, 'http_listen': curvine_metrics_listen}} if 'gateways' in group_names else {} }}
_curvine_certificate_uses:
  - {key: ca, here: true, option: {cluster: {tls_ca: /etc/curvine/ca.pem}}}
  - {key: cert, here: "{{ _curvine_services | length > 0 }}", option: {cluster: {tls_cert: /etc/curvine/cert.pem}}}
  - {key: key, here: "{{ _curvine_services | length > 0 }}", option: {cluster: {tls_key: /etc/curvine/key.pem}}}
  - {key: gateway_cert, here: "{{ 'gateways' in group_names }}", option: {gateway: {tls_cert: /etc/curvine/gateway_cert.pem}}}
  - {key: gateway_key, here: "{{ 'gateways' in group_names }}", option: {gateway: {tls_key: /etc/curvine/gateway_key.pem}}}
_curvine_certificates: "{{ _curvine_certificate_uses | selectattr('here') | selectattr('key', 'in', curvine_certificates) | list }}"
_curvine_tls: "{{ _curvine_certificates | map(attribute='option') | list | combine(recursive=true) }}"
_curvine_settings:
  cluster:
    masters: "{{ groups.masters | curvine.cluster.addresses(hostvars, curvine_master_port) }}"
  journal:
    dir: "{{ curvine_journal_dir }}"
    port: "{{ curvine_journal_port }}"
    http_listen: "{{ curvine_metrics_listen }}"
  master:
    dir: "{{ curvine_master_dir }}"
    port: "{{ curvine_master_port }}"
    http_listen: "{{ curvine_metrics_listen }}"
  worker:
    dirs: "{{ curvine_worker_dirs }}"
    port: "{{ curvine_worker_port }}"
    advertise: "{{ curvine_address | curvine.cluster.with_port(curvine_worker_port) }}"
    http_listen: "{{ curvine_metrics_listen }}"
  fuse:
    http_listen: "{{ curvine_metrics_listen }}"
_curvine_rdma: "{{ {'worker': {'rdma': curvine_rdma}} if curvine_rdma else {} }}"
_curvine_rdma_units: [cv-worker, cv-fuse@, cv-gateway]
