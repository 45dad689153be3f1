# A sample Prometheus configuration for monitoring acached.  Scrape each process
# at the address set by its key: master.http, worker.http, fuse.http or api.http.
#
# The alerts and the dashboard depend on the job name and on the labels `cluster`
# and `role`.

global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - acached-alerts.yml

scrape_configs:
  - job_name: acached
    # If the nodes set http.cert-file:
    # scheme: https
    # tls_config: {ca_file: /etc/prometheus/acached-ca.pem}
    static_configs:
      - labels: {cluster: main, role: master}
        targets: ["node1:7100"]
      - labels: {cluster: main, role: worker}
        targets: ["node1:7101", "node2:7101"]
      - labels: {cluster: main, role: fuse}
        targets: ["node1:7102"]
      - labels: {cluster: main, role: api}
        targets: ["node1:7103"]
