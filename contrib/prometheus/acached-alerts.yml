# What somebody should be woken for.  Targets have the job and the labels of
# prometheus.yml beside this file.  Runbooks are sections of acached's
# operations.md.

groups:
  - name: acached
    rules:
      - alert: AcachedNoLeader
        expr: |
          count by (cluster) (up{job="acached",role="master"})
            unless count by (cluster) (acached_master_leads{job="acached"} == 1)
        for: 1m
        labels: {severity: page}
        annotations:
          summary: >-
            No master of {{ $labels.cluster }} leads: only what is cached can
            be read.
          description: >-
            Start the masters that are down. `acached admin quorum` shows who
            is missing.
          runbook: operations.md#a-majority-of-the-masters-is-lost

      - alert: AcachedMasterDown
        expr: up{job="acached",role="master"} == 0
        for: 5m
        labels: {severity: page}
        annotations:
          summary: >-
            The master {{ $labels.instance }} does not answer.
          description: >-
            Start it again as it was, before another one fails.
          runbook: operations.md#a-master-is-down

      - alert: AcachedMastersDiffer
        expr: acached_masters_differ{job="acached"} > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: >-
            A master of {{ $labels.cluster }} has another tree than most.
          description: >-
            `acached admin fsck` names it. Replace it as if its disk had been
            lost.
          runbook: operations.md#check-that-the-masters-agree

      - alert: AcachedCheckpointsFail
        expr: |
          increase(acached_checkpoints_total{job="acached",result="failed"}[30m]) > 0
            unless on (instance)
          increase(acached_checkpoints_total{job="acached",result="done"}[30m]) > 0
        for: 10m
        labels: {severity: page}
        annotations:
          summary: >-
            The master {{ $labels.instance }} writes no checkpoint, so its
            journal grows.
          description: >-
            Make room on the disk of its state directory. Its log has the
            cause.
          runbook: operations.md#get-debug-logs-and-metrics

      - alert: AcachedWorkerDown
        expr: up{job="acached",role="worker"} == 0
        for: 5m
        labels: {severity: page}
        annotations:
          summary: >-
            The worker {{ $labels.instance }} does not answer.
          description: >-
            Start it again with its directories: files that only it has are
            LOST until then.
          runbook: operations.md#a-worker-is-down

      - alert: AcachedNoWorker
        expr: |
          acached_workers{job="acached"} == 0
            and on (instance) acached_master_leads{job="acached"} == 1
        for: 2m
        labels: {severity: page}
        annotations:
          summary: >-
            No worker of {{ $labels.cluster }} reaches the master: no file can
            be read or written.
          description: >-
            Start the workers. If they run, their logs say why the master is
            not reached.
          runbook: operations.md#a-worker-is-down

      - alert: AcachedMountpointDown
        expr: up{job="acached",role="fuse"} == 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: >-
            Nobody serves the mountpoint of {{ $labels.instance }}.
          description: >-
            Start acached on it again.
          runbook: operations.md#remove-a-dead-mountpoint

      - alert: AcachedFacesDown
        expr: up{job="acached",role="api"} == 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: >-
            {{ $labels.instance }} serves neither S3 nor WebHDFS nor the web
            UI.
          description: >-
            `acached status` there. Start the master or the worker beside which
            they run.
          runbook: operations.md#check-the-health-of-a-cluster

      - alert: AcachedFacesFail
        expr: |
          sum by (cluster) (rate(acached_api_requests_total{job="acached",status=~"5xx"}[5m]))
            / sum by (cluster) (rate(acached_api_requests_total{job="acached"}[5m])) > 0.1
        for: 10m
        labels: {severity: page}
        annotations:
          summary: >-
            Over a tenth of the requests over HTTP to {{ $labels.cluster }}
            fail by its fault.
          description: >-
            `acached admin doctor` and `acached admin logs` tell what is
            missing.
          runbook: operations.md#check-the-health-of-a-cluster

      - alert: AcachedStorageFails
        expr: |
          sum by (cluster) (rate(acached_ufs_requests_total{job="acached",status=~"5xx|error"}[5m]))
            / sum by (cluster) (rate(acached_ufs_requests_total{job="acached"}[5m])) > 0.2
        for: 10m
        labels: {severity: page}
        annotations:
          summary: >-
            Over a fifth of the requests of {{ $labels.cluster }} to its
            storages fail.
          description: >-
            `acached admin doctor` names the mount and the cause.
          runbook: operations.md#check-the-health-of-a-cluster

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
            What was written to {{ $labels.cluster }} does not reach its
            storage: {{ or $labels.cause "storage_error" }}.
          description: >-
            `acached admin report` names the mount and the cause. Repair it,
            and keep the disks of the workers.
          runbook: operations.md#the-storage-does-not-accept-writes

      - alert: AcachedWriteConflicts
        expr: increase(acached_persist_conflicts_total{job="acached"}[10m]) > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: >-
            Another writer has changed files in the storage that
            {{ $labels.cluster }} was writing too.
          description: >-
            Our versions are named NAME.conflict-ID. `acached fs persist /`
            lists them; merge or remove them.
          runbook: operations.md#a-file-has-a-conflict-name

      - alert: AcachedWritersWait
        expr: acached_writes_waiting{job="acached"} > 0
        for: 10m
        labels: {severity: page}
        annotations:
          summary: >-
            The cache of {{ $labels.instance }} is full of what is not
            persisted, and writers wait.
          description: >-
            Persist these files, or remove them.
          runbook: operations.md#the-cache-is-full-of-unpersisted-files

      - alert: AcachedAuditLinesLost
        expr: increase(acached_audit_lines_total{job="acached",result="lost"}[10m]) > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: >-
            {{ $labels.instance }} loses lines of its audit log.
          description: >-
            Make room in audit.dir, or choose a faster disk. `acached admin
            logs` has the cause.
          runbook: operations.md#get-debug-logs-and-metrics
