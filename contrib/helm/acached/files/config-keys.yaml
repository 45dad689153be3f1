# The keys of acached.conf(5), so that Helm refuses a mistake in `config`.
# tests/integration/kubernetes/test_chart.py compares them with the program's.

# Keys that users may set, with their values if they are a choice.
user:
  cluster.user-key-file: []
  cluster.ca-cert-file: []
  cluster.ca-key-file: []
  cluster.credential-life: []
  cluster.credential-grace: []
  cluster.timeout-scale: []
  master.http-mount-paths: ["on", "off"]
  master.events-key-file: []
  master.memory-limit: []
  master.negative-ttl: []
  master.forget-workers-after: []
  worker.encrypt-contents: ["on", "off"]
  worker.min-free: []
  worker.evictor: ["retain", "lru"]
  worker.idle-time: []
  worker.move-rate: []
  worker.scan-rate: []
  worker.scrub-rate: []
  worker.scrub-interval: []
  worker.restart-grace: []
  worker.zone: []
  worker.loops: []
  worker.local-replicas: ["on", "off"]
  fuse.attr-ttl: []
  fuse.commit-interval: []
  fuse.http: []
  fuse.leader-wait: []
  fuse.loops: []
  fuse.passthrough: []
  api.loops: []
  api.upload-expiry: []
  api.s3-domain: []
  api.webhdfs-keytab: []
  api.webhdfs-token-life: []
  api.price-read: []
  api.price-write: []
  api.price-transfer: []
  csi.max-mountpoints: []
  storage.proxy: []
  storage.no-proxy: []
  storage.proxy-user: []
  storage.proxy-password-file: []
  audit.level: ["none", "changes", "all"]
  audit.opens: ["on", "off"]
  audit.dir: []
  audit.file-size: []
  audit.files: []
  replication.durable: ["auto", "1", "2", "3", "4", "5"]
  memory.limit: []
  metadata.cache-disk: []
  block.size: []
  debug.core-dumps: ["on", "off"]
  log.level: ["error", "warn", "info", "debug"]
  log.format: ["logfmt", "json"]

# Keys that the chart sets, with advice.
chart:
  state.dir: use hostPath or master.persistence
  host.name: ""
  cluster.key-file: use clusterKey.existingSecret
  cluster.token-file: ""
  master.listen: ""
  master.advertise: ""
  master.addresses: ""
  master.join: ""
  master.http: ""
  worker.listen: ""
  worker.advertise: ""
  worker.dirs: use worker.disks
  worker.capacity: use the value worker.capacity
  worker.stop-timeout: use worker.stopTimeoutSeconds
  worker.stop-evacuate: ""
  worker.http: ""
  api.s3: use gateways.s3
  api.webhdfs: use gateways.webhdfs
  api.webhdfs-redirect: ""
  api.webhdfs-auth: use gateways.webhdfs.auth
  api.web: use gateways.web
  api.http: ""
  csi.socket: use csi.kubeletDir
  csi.registration-dir: use csi.kubeletDir
  csi.driver-name: use csi.driverName
  csi.http: ""
  http.cert-file: use gateways.tlsSecret
  http.key-file: use gateways.tlsSecret
  http.plain: use gateways.webhdfs.plainHttp or gateways.web.plainHttp
