# Prometheus alert rules for `nacp-cli hub`. Add this file to `rule_files`, and scrape all hubs of one store, standbys included,
# in one job whose name starts with `nacp-hub`. After a change, run `promtool test rules alerts.test.yml`.
groups:
  - name: nacp-hub
    rules:
      - alert: NacpStoreFailing
        expr: nacp_store_failing == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} cannot use its job store. Its log has the cause."

      # A hub that is down exports nothing, so this starts from `up`. It also fires if there are no targets at all.
      - alert: NacpNoActiveHub
        expr: |
          (group by (job) (up{job=~"nacp-hub.*"}) unless on (job) nacp_active == 1)
          or absent(up{job=~"nacp-hub.*"})
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: 'No hub of {{ or $labels.job "any nacp-hub job" }} is active, so jobs are neither accepted nor started.'

      # The delay leaves an autoscaler time to start a worker. A paused queue is meant to wait.
      - alert: NacpQueueWithoutWorker
        expr: nacp_hub_oldest_queued_seconds > 600 and nacp_hub_workers == 0 unless nacp_hub_queue_paused == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A {{ $labels.name }} job was submitted {{ $value | humanizeDuration }} ago, and no worker accepts it."

      # Only a hub with `backup` exports these. One failed backup is tolerated.
      - alert: NacpBackupStale
        expr: nacp_hub_backup_age_seconds > 2 * nacp_hub_backup_interval_seconds
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has not completed a backup for {{ $value | humanizeDuration }}. Its log has the cause."
