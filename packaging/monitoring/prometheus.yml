# What Prometheus needs for Curvine: merge it into your configuration and name your hosts.
# The rules and dashboards use these job names, and tell clusters apart by the label "cluster".
global:
  scrape_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: curvine-master
    static_configs:
      - targets: ["localhost:9001"]
        labels: {cluster: curvine}
  - job_name: curvine-journal
    static_configs:
      - targets: ["localhost:9004"]
        labels: {cluster: curvine}
  - job_name: curvine-worker
    static_configs:
      - targets: ["localhost:9002"]
        labels: {cluster: curvine}
  - job_name: curvine-gateway
    static_configs:
      - targets: ["localhost:9006"]
        labels: {cluster: curvine}
  - job_name: curvine-fuse
    static_configs:
      - targets: ["localhost:9005"]
        labels: {cluster: curvine}
