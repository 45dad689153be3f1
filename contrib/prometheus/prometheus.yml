# A sample of what Prometheus needs to watch acached.  Each process is scraped
# where its key says: master.http, worker.http, fuse.http, api.http.
#
# The alerts and the dashboard go by the job's name and by the labels `cluster`
# and `role`.

global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - acached-alerts.yml

scrape_configs:
  - job_name: acached
    static_configs:
      - labels: {cluster: main, role: master}
        targets: ["node1:7100"]
      - labels: {cluster: main, role: worker}
        targets: ["node1:7101", "node2:7101"]
      - labels: {cluster: main, role: fuse}
        targets: ["node1:7102"]
      - labels: {cluster: main, role: api}
        targets: ["node1:7103"]
