# Alert rules for Prometheus. A page wakes somebody; a ticket waits for the morning. With several clusters in one
# Prometheus, add `by (cluster)` to each aggregation.
groups:
  - name: reckoner
    rules:
      - alert: ReckonerNoLeader
        expr: max(reckoner_shards_without_leader) > 0
        for: 30s
        labels: { severity: page }
        annotations:
          summary: "A shard has no leader: its customers are neither counted nor billed."
          action: "Run `reckoner cluster status`; start the nodes that are missing."
          runbook: docs/operate/health.md
      - alert: ReckonerNodeUnreachable
        expr: max(reckoner_nodes_unreachable) > 0
        for: 90s
        labels: { severity: page }
        annotations:
          summary: "A node does not answer the others."
          action: "`reckoner cluster status` names it. Start it again, or replace it."
          runbook: docs/operate/cluster.md
      - alert: ReckonerReplicasShort
        expr: max(reckoner_shards_short_of_replicas) > 0
        for: 10m
        labels: { severity: page }
        annotations:
          summary: "Shards have fewer replicas than they should; one more loss may stop them."
          action: "Bring the node back, or run `reckoner cluster nodes replace`."
          runbook: docs/operate/recovery.md
      - alert: ReckonerReplicasDiffer
        expr: max(reckoner_check_unequal) > 0
        for: 0s
        labels: { severity: page }
        annotations:
          summary: "The replicas of a shard are not equal."
          action: "`reckoner cluster shards list` says which. A lone one is rebuilt by itself; check its memory and disk."
          runbook: docs/operate/recovery.md
      - alert: ReckonerPlainBillsDiffer
        expr: max(reckoner_plain_bills_different_total) > 0
        for: 0s
        labels: { severity: page }
        annotations:
          summary: "The two ways to make a plain customer's bill gave different bills."
          action: "Report it with the node's log. Check the bills of this close with `reckoner bills verify` before they go out."
          runbook: docs/operate/metrics.md
      - alert: ReckonerFlushSlow
        expr: max(histogram_quantile(0.99, rate(reckoner_log_flush_seconds_bucket[5m]))) > 0.1
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "Flushes of the log take more than 100 ms, and every acknowledgement waits for one."
          action: "Run `reckoner doctor` on the nodes; look for what else uses the disk."
          runbook: docs/operate/sizes.md
      - alert: ReckonerDiskLow
        expr: min(reckoner_disk_free_bytes / reckoner_disk_total_bytes) < 0.1
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "Less than a tenth of a disk is free; a full one refuses usage."
          action: "Make room, or give the node a larger disk."
          runbook: docs/operate/sizes.md
      - alert: ReckonerUsageRefused
        expr: sum(rate(reckoner_usage_verdicts_total{verdict="refused"}[5m])) > 0.01 * sum(rate(reckoner_usage_verdicts_total[5m]))
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "More than 1 % of all records are refused, and are not billed."
          action: "Split `reckoner_usage_verdicts_total` by `reason`; mend the cause, and have the records sent again."
          runbook: docs/reference/refusals.md
      - alert: ReckonerMemoryShort
        expr: max(reckoner_memory_short) > 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "A node refuses usage for lack of memory."
          action: "Close old months, add a node, or raise `memory_max_bytes`."
          runbook: docs/operate/sizes.md
      - alert: ReckonerNoNodeScraped
        expr: absent(reckoner_ready)
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "No node exports metrics, so no other alert can fire."
          action: "Check the nodes, and the token that Prometheus scrapes with."
          runbook: docs/operate/metrics.md
      - alert: ReckonerClocksOff
        expr: max(abs(reckoner_clock_off_seconds)) > 5
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "The clock of a node is off; without a majority of right ones no month closes."
          action: "Run NTP on every node."
          runbook: docs/operate/health.md
      - alert: ReckonerMonthOverdue
        expr: sum(reckoner_cycles{state="overdue"}) > 0
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: "Customers have a month whose grace ended three days ago and that is not closed."
          action: "Run `reckoner cycles close --all`; it names those that cannot be closed."
          runbook: docs/bills/month.md
      - alert: ReckonerBillsWaiting
        expr: max(reckoner_bills_waiting_seconds) > 600
        for: 0s
        labels: { severity: ticket }
        annotations:
          summary: "Bills have waited for ten minutes."
          action: "`reckoner cluster status` names the cause."
          runbook: docs/operate/health.md
      - alert: ReckonerUsageUnpriced
        expr: sum(reckoner_unpriced_series) > 0
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: "Usage is counted that no SKU prices."
          action: "Estimates list it as unpriced; add a SKU before the month closes."
          runbook: docs/pricing/documents.md
      - alert: ReckonerBackupOld
        expr: min(reckoner_backup_age_seconds) > 26 * 3600 or (absent(reckoner_backup_age_seconds) and on () count(reckoner_ready))
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: "No backup was completed within 26 hours."
          action: "Run `reckoner cluster backup`, and find out why it did not run by itself."
          runbook: docs/operate/backup.md
      - alert: ReckonerTokenEnds
        expr: min(reckoner_token_expires_seconds) < 14 * 86400
        for: 0s
        labels: { severity: ticket }
        annotations:
          summary: "A token ends within 14 days."
          action: "`reckoner token list` shows which; `reckoner token rotate` makes its successor."
          runbook: docs/operate/access.md
      - alert: ReckonerMovesHalted
        expr: max(reckoner_moves_halted) > 0
        for: 0s
        labels: { severity: ticket }
        annotations:
          summary: "Slots have stopped on their way between shards."
          action: "`reckoner cluster status` says why; ask for the layout again."
          runbook: docs/operate/cluster.md
