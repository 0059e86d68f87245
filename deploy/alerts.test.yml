# Unit tests of alerts.yml, for `promtool test rules`. Each series has one value a minute.
rule_files: [alerts.yml]
evaluation_interval: 1m

tests:
  - name: a store that keeps failing alerts until it recovers, and a brief failure does not
    interval: 1m
    input_series:
      - {series: 'nacp_store_failing{job="nacp-hub", instance="a", app="hub"}', values: 0 1 0 1 1 0}
      - {series: 'nacp_store_failing{job="nacp-hub", instance="b", app="hub"}', values: 0x5}
    alert_rule_test:
      - {alertname: NacpStoreFailing, eval_time: 1m}
      - {alertname: NacpStoreFailing, eval_time: 3m}
      - alertname: NacpStoreFailing
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: critical, job: nacp-hub, instance: a, app: hub}
            exp_annotations: {summary: a cannot use its job store. Its log has the cause.}
      - {alertname: NacpStoreFailing, eval_time: 5m}

  - name: a takeover does not alert, but standbys alone do, whatever else is active
    interval: 1m
    input_series:
      - {series: 'up{job="nacp-hub", instance="a"}', values: 1x10}
      - {series: 'up{job="nacp-hub", instance="b"}', values: 1x10}
      - {series: 'up{job="nacp-hub-other", instance="c"}', values: 1x10}
      - {series: 'nacp_active{job="nacp-hub", instance="a", app="hub"}', values: 1 0 0 0 0 0 0 0 0}
      - {series: 'nacp_active{job="nacp-hub", instance="b", app="hub"}', values: 0 0 1 1 1 0 0 0 1}
      - {series: 'nacp_active{job="nacp-hub-other", instance="c", app="hub"}', values: 1x10}
      - {series: 'nacp_active{job="nacp-gateway", instance="d", app="gateway"}', values: 1x10}
    alert_rule_test:
      - {alertname: NacpNoActiveHub, eval_time: 1m}
      - {alertname: NacpNoActiveHub, eval_time: 4m}
      - alertname: NacpNoActiveHub
        eval_time: 7m
        exp_alerts: &no-active-hub
          - exp_labels: {severity: critical, job: nacp-hub}
            exp_annotations: {summary: "No hub of nacp-hub is active, so jobs are neither accepted nor started."}
      - {alertname: NacpNoActiveHub, eval_time: 8m}

  - name: a hub that is down alerts, although it exports nothing
    interval: 1m
    input_series:
      - {series: 'up{job="nacp-hub", instance="a"}', values: 1 0x60}
      - {series: 'nacp_active{job="nacp-hub", instance="a", app="hub"}', values: 1 stale}
    alert_rule_test:
      - {alertname: NacpNoActiveHub, eval_time: 3m, exp_alerts: *no-active-hub}
      - {alertname: NacpNoActiveHub, eval_time: 60m, exp_alerts: *no-active-hub}

  - name: no targets, or a scrape job with another name, is not mistaken for health
    interval: 1m
    input_series:
      - {series: 'up{job="misnamed", instance="a"}', values: 1x5}
    alert_rule_test:
      - alertname: NacpNoActiveHub
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations: {summary: "No hub of any nacp-hub job is active, so jobs are neither accepted nor started."}

  - name: only a queue that is old, has no worker and is not paused alerts
    interval: 1m
    input_series:
      - {series: 'nacp_hub_oldest_queued_seconds{app="hub", name="train"}', values: 0+60x20}
      - {series: 'nacp_hub_workers{app="hub", name="train"}', values: 0x16 1x3}
      - {series: 'nacp_hub_queue_paused{app="hub", name="train"}', values: 0x20}
      - {series: 'nacp_hub_oldest_queued_seconds{app="hub", name="paused"}', values: 0+60x20}
      - {series: 'nacp_hub_workers{app="hub", name="paused"}', values: 0x20}
      - {series: 'nacp_hub_queue_paused{app="hub", name="paused"}', values: 1x20}
      - {series: 'nacp_hub_oldest_queued_seconds{app="hub", name="busy"}', values: 0+60x20}
      - {series: 'nacp_hub_workers{app="hub", name="busy"}', values: 2x20}
      - {series: 'nacp_hub_oldest_queued_seconds{app="hub", name="idle"}', values: 0x20}
      - {series: 'nacp_hub_workers{app="hub", name="idle"}', values: 0x20}
    alert_rule_test:
      - {alertname: NacpQueueWithoutWorker, eval_time: 15m}
      - alertname: NacpQueueWithoutWorker
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, app: hub, name: train}
            exp_annotations: {summary: "A train job was submitted 16m 0s ago, and no worker accepts it."}
      - {alertname: NacpQueueWithoutWorker, eval_time: 17m}

  - name: a backup is stale after two of its own intervals
    interval: 1m
    input_series:
      - {series: 'nacp_hub_backup_age_seconds{instance="often", app="hub"}', values: 0+60x26 0}
      - {series: 'nacp_hub_backup_interval_seconds{instance="often", app="hub"}', values: 600x27}
      - {series: 'nacp_hub_backup_age_seconds{instance="daily", app="hub"}', values: 86400+60x27}
      - {series: 'nacp_hub_backup_interval_seconds{instance="daily", app="hub"}', values: 86400x27}
    alert_rule_test:
      - {alertname: NacpBackupStale, eval_time: 25m}
      - alertname: NacpBackupStale
        eval_time: 26m
        exp_alerts:
          - exp_labels: {severity: warning, instance: often, app: hub}
            exp_annotations: {summary: often has not completed a backup for 26m 0s. Its log has the cause.}
      - {alertname: NacpBackupStale, eval_time: 27m}
