# The values of the acached chart.  Most installations set only the image, the
# storage and its Secret:
#
#   helm install acached contrib/helm/acached --set image.repository=REGISTRY/acached \
#       --set storage.uri=s3://BUCKET --set storage.secret=NAME
#
# FULL stands for the prefix of all object names: the name of the release,
# followed by "-acached" unless it contains that word.  doc/operators/kubernetes.md
# explains how to install and operate the chart.

# For the `condition` of a parent chart.  This chart ignores it.
enabled: true

image:
  # The image that you built from contrib/container/Containerfile.
  repository: acached
  # If empty, the chart's appVersion.
  tag: ""
  # sha256:...  It takes precedence over the tag.
  digest: ""
  pullPolicy: IfNotPresent
# For example [{name: registry}].
imagePullSecrets: []

# Replaces FULL.  It cannot be changed after the installation.
fullnameOverride: ""
clusterDomain: cluster.local
# Also listens on IPv6.  Set it if that is the first address family of your pods.
ipv6: false
# Runs the pods in their nodes' network.  Each master then needs its own node.
# They take the ports 7000, 7001 and 7100 to 7105, and those of the gateways.
hostNetwork: false
# Creates the ResourceQuota that some clusters, such as GKE, require for pods of
# the system priority classes.
priorityQuota: true

# ---- Storages ----

storage:
  # Such as s3://BUCKET/PREFIX; see doc/storage/README.md.  It may be empty if
  # you set `storages`.  A new URI replaces the old mount and drops its cache,
  # once nothing in it is unpersisted.
  uri: ""
  # The name of a Secret in the release's namespace, with any of these:
  #   - the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and optionally
  #     AWS_SESSION_TOKEN, AWS_REGION and AWS_ENDPOINT_URL; or the keys
  #     AZURE_STORAGE_KEY or AZURE_STORAGE_SAS_TOKEN;
  #   - mount options as keys, such as aws.secretKey or azure.sas;
  #   - under any key, a file with such KEY=VALUE lines, an AWS credentials file
  #     (the option aws.profile selects a profile), or a JSON key of Google.
  # Changes of the Secret take effect within 10 s.  Leave this empty for a
  # public bucket, or if credentials come from `serviceAccount`.
  secret: ""
  # Where the storage appears in the namespace.  No path in these values may
  # contain a star.
  path: /
  # Web servers are always read-only.
  writable: true
  # async_through, cache_through, through or must_cache; see doc/guides/writing.md.
  writeType: async_through
  # Mount options that are not secret, such as {s3.region: eu-west-1}.  On the
  # command line: --set storage.options.s3.endpoint=https://s3.example.com
  # Files belong to root unless you set uid and gid.  Pods that do not run as
  # root need an fsGroup to write.
  options: {}

# Further storages, by name, with the same fields.  `path` defaults to /NAME.
# Removing one unmounts it, once nothing in it is unpersisted.
#   models: {uri: "gs://models", secret: google-key, writable: false}
storages: {}

# The service accounts FULL-master and FULL-worker both access the storages.
serviceAccount:
  # For the webhook of a cloud, such as {eks.amazonaws.com/role-arn: ...}.
  annotations: {}
  # An AWS role to assume with the service account's token, without a webhook.
  roleArn: ""
  # Projects a token to /var/run/secrets/acached/token, for options such as
  # azure.token-file.  `roleArn` implies it.
  projectToken: false
  audience: sts.amazonaws.com

# Added to the masters and the workers, for example for file:// storages, for a
# CA file that an option names, or for AWS_REGION.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

# ---- Volumes ----

# The claim that pods can mount.  Whoever can create pods in the release's
# namespace can read the cluster key, so give teams other namespaces.
claim:
  enabled: true
  # If empty, FULL.
  name: ""
  # If empty, the release's namespace.  The namespace must exist.
  namespace: ""
  # The directory that the volume shows, and to which its token is limited.  If
  # empty, storage.path.  It includes the storages that are mounted below it.
  # A missing directory is created.
  path: ""
  readOnly: false
  # The attributes of the volume; see doc/guides/kubernetes-volumes.md.
  profile: general
  writeType: ""
  preload: false
  # For example [async_close], with which close does not wait for the sync.
  mountOptions: []
  # Also puts the token into a Secret of this name in the claim's namespace, for
  # inline volumes.
  tokenSecret: ""

# Further claims, with the same fields except `enabled`.  `path` is required,
# and `name` defaults to the key.  Removing one revokes its token.  Kubernetes
# cannot change a volume: to change one, add it under another key and name.
#   vision: {namespace: team-vision, name: data, path: /teams/vision}
volumes: {}

# A StorageClass that gives each claim a directory with a quota.  It needs the
# image of the standard provisioner sidecar.
storageClass:
  enabled: false
  # If empty, the name of the CSI driver.
  name: ""
  # The parent of the claims' directories.
  path: /volumes
  reclaimPolicy: Delete
  # Whether deleting a volume also deletes its files in the storage.
  deleteData: false
  profile: general
  writeType: ""
  mountOptions: []

controller:
  provisionerImage: registry.k8s.io/sig-storage/csi-provisioner:v5.2.0
  resources:
    requests: {cpu: 10m, memory: 32Mi}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""
  podLabels: {}
  podAnnotations: {}

# ---- Processes ----

# Keys of acached.conf(5) for all processes, such as {log.level: warn}.
# `master`, `worker` and `csi` have a `config` of their own, which takes
# precedence.  Keys that the chart sets itself are refused.
config: {}

clusterKey:
  # A Secret with the key cluster.key: 64 hexadecimal digits.  If empty, the
  # masters create the Secret FULL-key.  Keep a copy of it with your backups.
  # To rotate the key, append a line with a new one to the Secret, in place of
  # `acached admin key add`; see doc/runbooks/keys.md.
  existingSecret: ""

master:
  # 1, 3 or 5.  `helm upgrade` can change it.  A new cluster starts once all of
  # them have a node and a volume.
  replicas: 3
  # The volumes of the journals.  They outlive `helm uninstall`, and `helm
  # upgrade` cannot change these values.
  persistence:
    # If empty, the default StorageClass.  "-" means volumes without a class.
    storageClass: ""
    size: 20Gi
    # Keeps the journals in `hostPath` on these nodes instead, the first master's
    # on the first node, and so on.  The chart chooses nodes by itself if the
    # cluster has neither a StorageClass nor an available PersistentVolume.
    nodes: []
  # A master keeps all file names in memory; see doc/operators/sizing.md.
  resources:
    requests: {cpu: 100m, memory: 256Mi}
  config: {}
  nodeSelector: {}
  tolerations: []
  # Unless this has podAntiAffinity, masters prefer different nodes and zones.
  affinity: {}
  priorityClassName: ""
  podLabels: {}
  podAnnotations: {}

# The container beside each master that applies these values.
setup:
  resources:
    requests: {cpu: 10m, memory: 32Mi}

worker:
  # The size of the cache in `hostPath`, such as 500G, or a share of that disk.
  # The cache shrinks when less than the key worker.min-free is free.
  capacity: 30%
  # Directories on cache disks to use instead.  They must exist on each node that
  # runs a worker.  They hold unpersisted files, so they must survive a reboot.
  #   - {path: /mnt/nvme0, capacity: 90%, tier: ssd}
  disks: []
  # How long a terminating worker may take to persist or hand over its
  # unpersisted files.  Before that, it waits for up to an hour while a file
  # that is larger than the cache is being written.
  stopTimeoutSeconds: 90
  # How many nodes are upgraded at a time: a number or a percentage.
  maxUnavailable: 10%
  # If not 0, this many nodes at a time start the new pod beside the old one
  # instead.  See "Upgrading workers without a stop" in doc/runbooks/pods.md.
  maxSurge: 0
  # The node label whose value becomes the key worker.zone.  If empty, none.
  zoneLabel: topology.kubernetes.io/zone
  # Buffers follow the memory limit, which must be at least 256Mi.
  resources:
    requests: {cpu: 100m, memory: 256Mi}
  config: {}
  nodeSelector: {}
  tolerations:
    - {key: nvidia.com/gpu, operator: Exists}
    - {key: amd.com/gpu, operator: Exists}
  affinity: {}
  priorityClassName: ""
  podLabels: {}
  podAnnotations: {}

# A pod beside each worker makes a drain wait until no unpersisted file depends
# on the node, for up to this long.  To create these pods, the masters' service
# account may create and delete pods in the release's namespace.
guard: {enabled: true, timeoutSeconds: 3600}

# The CSI driver.  Its standby has the same settings, since it serves the same
# mountpoints while the driver is away.
csi:
  # If empty, FULL in the namespace `default`, and FULL.NAMESPACE elsewhere.
  driverName: ""
  # The kubelet's --root-dir, without symbolic links.
  kubeletDir: /var/lib/kubelet
  # How many nodes are upgraded at a time: a number or a percentage.
  maxUnavailable: 10%
  # All mountpoints of a node run in this pod.  On a busy node the CPU request
  # decides how fast they resume after a failure.  Set no CPU limit.  A memory
  # limit must cover 4 MiB for each file that is being written.
  resources:
    requests: {cpu: 250m, memory: 128Mi}
  config: {}
  nodeSelector: {}
  tolerations:
    - {operator: Exists}
  affinity: {}
  # Also for the masters, the workers and the controller, if theirs is empty.
  priorityClassName: system-node-critical
  podLabels: {}
  podAnnotations: {}

# The standby holds the mountpoints of its node while the driver is replaced, so
# Helm never replaces its pods.  Delete them yourself, while the driver is ready.
# If their DaemonSet has changed, `--wait` of Helm 4 waits until you have done so.
standby:
  # Whether `helm upgrade` gives that DaemonSet the new image and settings.  If
  # false, it follows only csi.nodeSelector, csi.tolerations and csi.affinity, so
  # other upgrades need no manual step.  `helm template` always renders them all.
  upgrade: false

# The directory of each node in which releases keep their state and their default
# cache, in a subdirectory each.  It outlives `helm uninstall`.
hostPath: /var/lib/acached

# ---- Gateways and the web UI ----

# They run in the masters' pods, behind the services FULL-s3, FULL-webhdfs and
# FULL-web, and serve only users from `acached admin user add`.
gateways:
  # A Secret of type kubernetes.io/tls.  With it, all three use HTTPS.
  tlsSecret: ""
  s3:
    enabled: true
    # Also runs an S3 gateway in each worker's pod, on port 9001.  The service
    # FULL-s3-local leads a pod to the one on its own node.  The workers then get
    # a token for gateways.  Turning this off revokes that token, so each worker
    # is out of service until its pod has been replaced.
    onWorkers: false
    service: {type: ClusterIP, port: 9000, annotations: {}}
  webhdfs:
    enabled: true
    # secret, kerberos, or simple, which trusts any user name.
    auth: secret
    # Without `tlsSecret`: true serves other pods over plain HTTP, which exposes
    # the users' secret keys to the network.  With false, only `kubectl
    # port-forward` reaches the gateway.  null is like false, but the chart
    # fails if an upgrade would cut off the service, or its type is not ClusterIP.
    plainHttp: null
    service: {type: ClusterIP, port: 9870, annotations: {}}
  web:
    enabled: true
    # As for webhdfs.
    plainHttp: null
    service: {type: ClusterIP, port: 19999, annotations: {}}

# ---- Monitoring and network policy ----

# Objects of the Prometheus operator.  `labels` are for its selectors.
prometheus:
  podMonitor: {enabled: false, interval: 15s, labels: {}}
  rules: {enabled: false, labels: {}}

# Admits only the release's own pods, and the namespaces of its claims, to the
# ports of masters and workers.  The lists have NetworkPolicyPeers.  Outgoing
# traffic is not restricted.
networkPolicy:
  enabled: false
  # Further pods that use the library or `acached fs`.
  clientsFrom: []
  # Who may reach the gateways and the web UI.  If empty, everyone.
  gatewaysFrom: []
  # Who may read the metrics.  If empty, everyone.
  metricsFrom: []

# ---- Hooks ----

# Each job fails with the cause in its log.  `--no-hooks` skips them.
hooks:
  # After an installation, or an upgrade that changes storages or volumes, waits
  # until they are set up and a CSI driver is ready.  Before an upgrade, tries the
  # new image.  Keep the timeout below Helm's own.  Set `allowNoNodes` if the
  # nodes for the driver do not exist yet.
  check: {enabled: true, timeoutSeconds: 270, allowNoNodes: false}
  # Before `helm uninstall`, persists all files.  It refuses the uninstallation if
  # that fails, or if pods still use volumes.
  uninstall: {enabled: true, timeoutSeconds: 240}
  # For the hooks and the guards.  If empty, they request nothing, so that they
  # fit on a full node, and have the limits of `setup`.
  resources: {}
