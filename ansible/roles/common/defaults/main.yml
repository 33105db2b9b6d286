---
# README.md of the collection explains each variable.
curvine_package_dir: ""
curvine_version: ""
curvine_address: "{{ inventory_hostname }}"
curvine_master_port: 8995
curvine_journal_port: 8996
curvine_worker_port: 8997
curvine_master_dir: /var/lib/curvine/master
curvine_journal_dir: /var/lib/curvine/journal
curvine_worker_dirs: [/var/lib/curvine/worker]
curvine_worker_temporary: false
curvine_replicas: 0
curvine_rack: ""
curvine_rdma: ""
curvine_metrics_listen: 127.0.0.1
curvine_access: ""
curvine_client_key_group: root
curvine_teams: []
curvine_client_team: ""
curvine_certificates: {}
curvine_maintenance: 1h
curvine_config: {}
curvine_host_config: {}
curvine_buckets: []
curvine_store_environment: {}
curvine_store_files: {}
curvine_mounts: []
curvine_gateway_listen: 127.0.0.1:9900
curvine_samba: ""
curvine_timeout: 600
curvine_health_ignore: [OVER_BUDGET, DATA_LOST, WRITE_CONFLICT, UNSAVED_PAUSED, GATEWAY_DOWN, BACKUP_OVERDUE, DRILL_FAILED, LINK_TROUBLE, OPEN_TO_NETWORK]
curvine_upgrade_finish: false
curvine_upgrade_remount: false
curvine_lose_data: false
