# Prometheus alerts for acached conditions that need an operator.  They expect
# the job name and the labels of the sample prometheus.yml in this directory.
# Each runbook annotation points to a section of the acached manual.

groups:
  - name: acached
    rules:
      # The first two alerts are the verdict that `acached status` shows.  The
      # others name one cause each.
      - alert: AcachedClusterDown
        expr: |
          count by (cluster) (up{job="acached",role="master"})
            unless count by (cluster) (acached_master_leads{job="acached"} == 1
              unless on (instance) acached_cluster_health{job="acached",verdict="down"} == 1)
        for: 2m
        labels: {severity: page}
        annotations:
          summary: >-
            Cluster {{ $labels.cluster }} is down: it has no leader or no usable
            worker.
          description: >-
            Run `acached admin report`, which starts with the reasons and their
            fixes.
          runbook: runbooks/nodes.md#check-the-health-of-a-cluster

      - alert: AcachedClusterDegraded
        expr: |
          count by (cluster) (acached_cluster_health{job="acached",verdict="degraded"} == 1)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            Cluster {{ $labels.cluster }} is degraded:
            {{- range printf `sum by (fault) (acached_cluster_faults{cluster=%q}) > 0` $labels.cluster | query }}
            {{ .Labels.fault }}{{ end }}.
          description: >-
            Run `acached admin report`, which starts with the reasons and their
            fixes.
          runbook: runbooks/nodes.md#check-the-health-of-a-cluster

      - alert: AcachedNoLeader
        expr: |
          count by (cluster) (up{job="acached",role="master"})
            unless count by (cluster) (acached_master_leads{job="acached"} == 1)
        for: 1m
        labels: {severity: page}
        annotations:
          summary: >-
            Cluster {{ $labels.cluster }} has no leader. Only cached data can
            be read.
          description: >-
            Start the masters that are down. `acached admin quorum` shows which
            ones are missing.
          runbook: runbooks/masters.md#a-majority-of-the-masters-is-lost

      # A pod without an address is no target, so its `up` ends without becoming
      # 0.  The other roles show that the cluster is still meant to run.  If
      # they have no pods either, the masters' recent past does.
      - alert: AcachedNoMaster
        expr: |
          (count by (cluster) (up{job="acached",role=~"worker|fuse|api"})
            or count by (cluster) (count_over_time(up{job="acached",role="master"}[2h])))
            unless count by (cluster) (up{job="acached",role="master"})
        for: 2m
        labels: {severity: page}
        annotations:
          summary: >-
            Prometheus finds no master of cluster {{ $labels.cluster }}.
          description: >-
            On Kubernetes, `kubectl describe pod` shows why the masters' pods
            are pending. Elsewhere, check the targets of Prometheus.
          runbook: runbooks/masters.md#a-majority-of-the-masters-is-lost

      - alert: AcachedMasterDown
        expr: up{job="acached",role="master"} == 0
        for: 5m
        labels: {severity: page}
        annotations:
          summary: >-
            Master {{ $labels.instance }} is not responding.
          description: >-
            Restart it with the same state directory and options before another
            master fails.
          runbook: runbooks/masters.md#a-master-is-down

      - alert: AcachedMastersDiffer
        expr: acached_masters_differ{job="acached"} > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: >-
            A master of cluster {{ $labels.cluster }} has a namespace that
            differs from that of the majority.
          description: >-
            Run `acached admin fsck` to identify the master. Replace it as if
            its disk had been lost.
          runbook: runbooks/masters.md#check-that-the-masters-agree

      - alert: AcachedCheckpointsFail
        expr: |
          increase(acached_checkpoints_total{job="acached",result="failed"}[30m]) > 0
            unless on (instance)
          increase(acached_checkpoints_total{job="acached",result="done"}[30m]) > 0
        for: 10m
        labels: {severity: page}
        annotations:
          summary: >-
            Master {{ $labels.instance }} cannot write checkpoints, so its
            journal keeps growing.
          description: >-
            Check the master's log for the cause, and free space on the disk
            that holds its state directory.
          runbook: runbooks/nodes.md#get-debug-logs-and-metrics

      - alert: AcachedWorkerDown
        expr: up{job="acached",role="worker"} == 0
        for: 5m
        labels: {severity: page}
        annotations:
          summary: >-
            Worker {{ $labels.instance }} is not responding.
          description: >-
            Restart it with the same cache directories. Until then, unpersisted
            files that only this worker holds are LOST and cannot be read.
          runbook: runbooks/workers.md#a-worker-is-down

      - alert: AcachedNoWorker
        expr: |
          acached_workers{job="acached"} == 0
            and on (instance) acached_master_leads{job="acached"} == 1
        for: 2m
        labels: {severity: page}
        annotations:
          summary: >-
            Cluster {{ $labels.cluster }} has no live worker. Files cannot be
            read or written.
          description: >-
            Start the workers. If they are running, check their logs to see why
            they cannot reach the master.
          runbook: runbooks/workers.md#a-worker-is-down

      - alert: AcachedMountpointDown
        expr: up{job="acached",role="fuse"} == 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: >-
            The fuse process of mountpoint {{ $labels.instance }} is not
            responding.
          description: >-
            Start acached on that mountpoint again.
          runbook: runbooks/nodes.md#remove-a-dead-mountpoint

      - alert: AcachedFacesDown
        expr: up{job="acached",role="api"} == 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: >-
            The S3 and WebHDFS gateways and the web UI on {{ $labels.instance }}
            are not responding.
          description: >-
            Run `acached status` on that host, and start the master or worker
            that the gateways run with.
          runbook: runbooks/nodes.md#check-the-health-of-a-cluster

      - alert: AcachedFacesFail
        expr: |
          sum by (cluster) (rate(acached_api_requests_total{job="acached",status=~"5xx"}[5m]))
            / sum by (cluster) (rate(acached_api_requests_total{job="acached"}[5m])) > 0.1
        for: 10m
        labels: {severity: page}
        annotations:
          summary: >-
            More than 10% of the requests to the gateways and the web UI of
            cluster {{ $labels.cluster }} fail with a server error (5xx).
          description: >-
            Run `acached admin doctor` and `acached admin logs` to find the
            cause.
          runbook: runbooks/nodes.md#check-the-health-of-a-cluster

      - alert: AcachedStorageFails
        expr: |
          sum by (cluster) (rate(acached_ufs_requests_total{job="acached",status=~"5xx|error"}[5m]))
            / sum by (cluster) (rate(acached_ufs_requests_total{job="acached"}[5m])) > 0.2
        for: 10m
        labels: {severity: page}
        annotations:
          summary: >-
            More than 20% of the requests from cluster {{ $labels.cluster }} to
            its storages fail.
          description: >-
            Run `acached admin doctor` to find the mount and the cause.
          runbook: runbooks/nodes.md#check-the-health-of-a-cluster

      - alert: AcachedPersistingFails
        expr: |
          (acached_persist_stalled{job="acached"} > 0
            or on (instance)
          min_over_time(acached_persist_steps_failing{job="acached"}[15m]) > 0
            and acached_persist_steps_failing{job="acached"} offset 15m > 0)
            and on (instance) acached_master_leads{job="acached"} == 1
        labels: {severity: page}
        annotations:
          summary: >-
            Cluster {{ $labels.cluster }} cannot persist written files to the
            storage: {{ or $labels.cause "storage_error" }}.
          description: >-
            Run `acached admin report` to find the mount and the cause, and fix
            it. Keep the workers' disks, which hold the unpersisted data.
          runbook: runbooks/persisting.md#the-storage-does-not-accept-writes

      - alert: AcachedWriteConflicts
        expr: increase(acached_persist_conflicts_total{job="acached"}[10m]) > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: >-
            Files written through cluster {{ $labels.cluster }} conflict with
            changes that another writer made in the storage.
          description: >-
            The versions written through acached were renamed to
            NAME.conflict-ID. List them with `acached fs persist /`, then merge
            or remove them.
          runbook: runbooks/persisting.md#a-file-has-a-conflict-name

      - alert: AcachedWritersWait
        expr: acached_writes_waiting{job="acached"} > 0
        for: 10m
        labels: {severity: page}
        annotations:
          summary: >-
            Writes are blocked because the cache of {{ $labels.instance }} is
            full of unpersisted data.
          description: >-
            Persist or remove the unpersisted files.
          runbook: runbooks/persisting.md#the-cache-is-full-of-unpersisted-files

      - alert: AcachedCredentialExpires
        expr: max by (cluster) (acached_credentials_expiring{job="acached"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            A certificate or another credential of cluster {{ $labels.cluster }}
            expires soon, or has expired.
          description: >-
            Renew it. `acached admin report` names it and its host.
          runbook: reference/troubleshooting.md#credentials-that-expire

      - alert: AcachedCacheTooSmall
        expr: |
          10 * sum by (cluster, mount) (rate(acached_mount_overflow_bytes_total{job="acached"}[10m]))
            > sum by (cluster, mount) (rate(acached_mount_hit_bytes_total{job="acached"}[10m]))
            + sum by (cluster, mount) (rate(acached_mount_miss_bytes_total{job="acached"}[10m]))
          and 9 * sum by (cluster, mount) (rate(acached_mount_miss_bytes_total{job="acached"}[10m]))
            > sum by (cluster, mount) (rate(acached_mount_hit_bytes_total{job="acached"}[10m]))
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: >-
            Reads of mount {{ $labels.mount }} keep going to the storage, because
            the cache has no space for its data.
          description: >-
            Run `acached admin doctor`. It says whether the data does not fit,
            or pins or quotas hold the space.
          runbook: reference/troubleshooting.md#later-epochs-still-read-from-the-storage

      - alert: AcachedAuditLinesLost
        expr: increase(acached_audit_lines_total{job="acached",result="lost"}[10m]) > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: >-
            {{ $labels.instance }} is dropping audit log lines.
          description: >-
            Run `acached admin logs` to find the cause. Free space in audit.dir,
            or move it to a faster disk.
          runbook: runbooks/nodes.md#get-debug-logs-and-metrics

      # The last three are for Kubernetes.  The chart's PodMonitor sets the label
      # `node`, and the roles `csi` and `standby`.
      - alert: AcachedCsiDriverDown
        expr: |
          count by (cluster, node) (up{job="acached",role="csi"} == 0
            or acached_csi_registered{job="acached",role="csi"} == 0
            or acached_csi_peer_connected{job="acached",role="standby"} == 0)
        for: 5m
        labels: {severity: page}
        annotations:
          summary: >-
            Node {{ $labels.node }} of cluster {{ $labels.cluster }} has no
            working CSI driver. Pods with volumes cannot start or be deleted
            there.
          description: >-
            Check the events and the log of the driver's pod on that node. Do
            not delete the standby's pod, which serves the running pods.
          runbook: runbooks/pods.md#troubleshooting

      - alert: AcachedCsiStandbyDown
        expr: |
          count by (cluster, node) (
            acached_csi_peer_connected{job="acached",role="csi"} == 0
              or acached_csi_unprotected_mountpoints{job="acached",role="csi"} > 0)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            Node {{ $labels.node }} of cluster {{ $labels.cluster }} has no
            working standby. Its volumes break if the CSI driver exits.
          description: >-
            Check the events and the log of the standby's pod on that node. Do
            not upgrade or delete the driver's pod until the standby is ready.
          runbook: runbooks/pods.md#the-standby

      - alert: AcachedVolumeDown
        expr: acached_csi_volume_up{job="acached"} == 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: >-
            The fuse process of volume {{ $labels.volume }} on node
            {{ $labels.node }} is not responding.
          description: >-
            Run `acached status` in the CSI driver's pod on that node to see the
            volume's path and process, and check the log of that pod.
          runbook: reference/volumes.md#inspect-the-volumes-of-a-node
