# Prometheus alert rules. Alerts with `severity: page` need immediate action; those with `severity: ticket` can wait for working
# hours. If one Prometheus server monitors several clusters, add `by (cluster)` to each aggregation.
groups:
  - name: reckoner
    rules:
      - alert: ReckonerNoLeader
        expr: max(reckoner_shards_without_leader) > 0
        for: 30s
        labels: { severity: page }
        annotations:
          summary: "A shard has no leader, so its customers cannot record usage or be billed."
          action: "Run `reckoner cluster status`, then start any nodes that are down."
          runbook: docs/operate/recovery.md
      - alert: ReckonerNodeUnreachable
        expr: max(reckoner_nodes_unreachable) > 0
        for: 90s
        labels: { severity: page }
        annotations:
          summary: "A node is not responding to the other nodes."
          action: "Run `reckoner cluster status` to identify the node, then restart or replace it."
          runbook: docs/manual/operating.md
      - alert: ReckonerReplicasShort
        expr: max(reckoner_shards_short_of_replicas) > 0
        for: 10m
        labels: { severity: page }
        annotations:
          summary: "Some shards have too few replicas. One more node failure could make them unavailable."
          action: "Restart the missing node, or run `reckoner cluster nodes replace`."
          runbook: docs/operate/recovery.md
      - alert: ReckonerReplicasDiffer
        expr: max(reckoner_check_unequal) > 0
        for: 0s
        labels: { severity: page }
        annotations:
          summary: "The replicas of a shard hold different data."
          action: "Run `reckoner cluster shards list`. A single differing replica rebuilds itself; check its memory and disk."
          runbook: docs/operate/recovery.md
      - alert: ReckonerPlainBillsDiffer
        expr: max(reckoner_plain_bills_different_total) > 0
        for: 0s
        labels: { severity: page }
        annotations:
          summary: "A self-check found a bug: the fast and general billing paths produced different bills for a customer."
          action: "Report the bug with the node's log. Run `reckoner bills verify` on the new bills before you send them."
          runbook: docs/operate/metrics.md
      - alert: ReckonerFlushSlow
        expr: max(histogram_quantile(0.99, rate(reckoner_log_flush_seconds_bucket[5m]))) > 0.1
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "Flushing the log to disk takes more than 100 ms (99th percentile), which delays acknowledgements."
          action: "Run `reckoner doctor` on the nodes, and check whether other processes are using the disk."
          runbook: docs/operate/cluster.md
      - alert: ReckonerDiskLow
        expr: min(reckoner_disk_free_bytes / reckoner_disk_total_bytes) < 0.1
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "A node has less than 10% free disk space. The node rejects usage when its disk is full."
          action: "Free up disk space, or give the node a larger disk."
          runbook: docs/operate/recovery.md
      - alert: ReckonerUsageRefused
        expr: sum(rate(reckoner_usage_verdicts_total{verdict="refused"}[5m])) > 0.01 * sum(rate(reckoner_usage_verdicts_total[5m]))
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "More than 1% of usage records are being rejected. Rejected records are not billed."
          action: "Group `reckoner_usage_verdicts_total` by `reason` to find the cause. Fix it, then resend the records."
          runbook: docs/reference/refusals.md
      - alert: ReckonerMemoryShort
        expr: max(reckoner_memory_short) > 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "A node is rejecting usage because it is low on memory."
          action: "Close old billing cycles, add a node, or raise `memory_max_bytes`."
          runbook: docs/operate/cluster.md
      - alert: ReckonerNoNodeScraped
        expr: absent(reckoner_ready)
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "Prometheus is not receiving metrics from any node, so no other Reckoner alert can fire."
          action: "Check that the nodes are running and that the token Prometheus uses is valid."
          runbook: docs/operate/metrics.md
      - alert: ReckonerClocksOff
        expr: max(abs(reckoner_clock_off_seconds)) > 5
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "A node's clock is off by more than 5 seconds. Billing cycles close only if a majority of clocks are correct."
          action: "Run NTP on every node."
          runbook: docs/operate/recovery.md
      - alert: ReckonerMonthOverdue
        expr: sum(reckoner_cycles{state="overdue"}) > 0
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: "Some customers have a billing cycle that is still not closed three days after its grace period ended."
          action: "Run `reckoner cycles close --all`. The command lists the customers whose cycles cannot be closed."
          runbook: docs/manual/invoices.md
      - alert: ReckonerBillsWaiting
        expr: max(reckoner_bills_waiting_seconds) > 600
        for: 0s
        labels: { severity: ticket }
        annotations:
          summary: "A cycle close or billing run has been waiting for more than ten minutes."
          action: "Run `reckoner cluster status` to see the cause."
          runbook: docs/operate/recovery.md
      - alert: ReckonerUsageUnpriced
        expr: sum(reckoner_unpriced_series) > 0
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: "Some recorded usage matches no SKU, so it has no price."
          action: "Find the unpriced usage in the estimates, and add a SKU for it before the billing cycle closes."
          runbook: docs/pricing/documents.md
      - alert: ReckonerBackupOld
        expr: min(reckoner_backup_age_seconds) > (max(reckoner_backup_age_max_seconds) or vector(26 * 3600)) or (absent(reckoner_backup_age_seconds) and on () count(reckoner_ready))
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: "No backup has completed for two intervals, or for 26 hours if the cluster has no schedule."
          action: "Run `reckoner cluster backup now`, which shows why backups fail or that `backup_to` is not set."
          runbook: docs/operate/backup.md
      - alert: ReckonerBackupFailing
        expr: max(reckoner_backup_failing) > 0
        for: 10m
        labels: { severity: page }
        annotations:
          summary: "Scheduled backups fail. Billing is not affected."
          action: "Run `reckoner cluster status` for the reason, and repair the folder, the bucket or its credentials."
          runbook: docs/operate/backup.md
      - alert: ReckonerArchiveFailing
        expr: max(reckoner_archive_failing) > 0
        for: 10m
        labels: { severity: page }
        annotations:
          summary: "The usage archive cannot be written, so records wait on the nodes' disks. Billing is not affected."
          action: "Run `reckoner archive show` for the reason, and repair the folder, the bucket or its credentials."
          runbook: docs/operate/archive.md
      - alert: ReckonerArchiveBehind
        expr: max(reckoner_backlog_age_seconds{queue="archive_rows"}) > 2 * 3600
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "Records have been waiting for more than two hours to be published to the usage archive."
          action: "Run `reckoner archive show`, and watch the nodes' free disk space."
          runbook: docs/operate/archive.md
      - alert: ReckonerArchiveRowsLost
        expr: max(reckoner_archive_lost_rows_total) > 0
        for: 0s
        labels: { severity: ticket }
        annotations:
          summary: "The usage archive lacks records that every node had lost. Bills are not affected."
          action: "Check the nodes' disks. The alert ends when the node that `reckoner cluster status` names restarts."
          runbook: docs/operate/archive.md
      - alert: ReckonerNotResumed
        expr: max(reckoner_payments_held) > 0
        for: 1h
        labels: { severity: page }
        annotations:
          summary: "The cluster was restored or recovered, and closes, charges and mails nothing until it is resumed."
          action: "Follow the steps that `reckoner cluster status` lists."
          runbook: docs/operate/backup.md
      - alert: ReckonerTokenEnds
        expr: min(reckoner_token_expires_seconds) < 14 * 86400
        for: 0s
        labels: { severity: ticket }
        annotations:
          summary: "An access token expires within 14 days."
          action: "Run `reckoner token list` to find the token, then `reckoner token rotate` to replace it."
          runbook: docs/operate/access.md
      - alert: ReckonerMovesHalted
        expr: max(reckoner_moves_halted) > 0
        for: 0s
        labels: { severity: ticket }
        annotations:
          summary: "Moving slots (groups of customers) between shards has halted and needs an operator."
          action: "Run `reckoner cluster status` to see the cause, then repeat the command that started the move."
          runbook: docs/manual/operating.md
      - alert: ReckonerPaymentsUnsent
        expr: max(reckoner_backlog_age_seconds{queue="payments_unsent"}) > 3600
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "A payment has been waiting for more than an hour to be sent to the provider."
          action: "Run `reckoner cluster status`. Check the provider, and that every node has the provider's settings."
          runbook: docs/operate/recovery.md
      - alert: ReckonerPaymentsUnknown
        expr: max(reckoner_backlog_age_seconds{queue="payments_unknown"}) > 2 * 3600
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "The outcome of a payment has been unknown for more than two hours."
          action: "Check the provider. Run `reckoner payments list --state unknown` and `reckoner work list`."
          runbook: docs/operate/recovery.md
      - alert: ReckonerProviderDown
        expr: >-
          sum(increase(reckoner_provider_calls_total{answer="none"}[15m])) > 0
          unless sum(increase(reckoner_provider_calls_total{answer!="none"}[15m])) > 0
        for: 15m
        labels: { severity: page }
        annotations:
          summary: "The payment provider has answered no call for half an hour."
          action: "Check the provider's status, its key and the node's log."
          runbook: docs/operate/recovery.md
      - alert: ReckonerProviderProblems
        expr: max(reckoner_provider_problems) > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "The provider reports a transaction that could not be recorded."
          action: "Run `reckoner work list`, fix the cause, then run `reckoner payments reconcile`."
          runbook: docs/operate/recovery.md
      - alert: ReckonerMailUnsent
        expr: max(reckoner_backlog_age_seconds{queue="mail_unsent"}) > 3600
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "Emails to customers have been waiting for more than an hour."
          action: "Run `reckoner cluster status`. Check the SMTP server, and that every node has `smtp_server`."
          runbook: docs/operate/recovery.md
      - alert: ReckonerMailFailed
        expr: >-
          max(reckoner_backlog{queue="mail_failed"}) > 0 or max(reckoner_backlog_age_seconds{queue="mail_deferred"}) > 12 * 3600
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "An email to a customer has failed permanently, or has been deferred for 12 hours."
          action: "Run `reckoner mail list`, then `reckoner mail retry` or `reckoner mail dismiss`."
          runbook: docs/operate/recovery.md
      - alert: ReckonerWebhooksUnsent
        expr: max by (endpoint) (reckoner_backlog_age_seconds{queue=~"webhooks_unsent|webhooks_disabled"}) > 3600
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "Events have been waiting for more than an hour for the webhook endpoint {{ $labels.endpoint }}."
          action: "Run `reckoner cluster status`. Fix the receiver, or enable the endpoint with `reckoner endpoints put`."
          runbook: docs/operate/recovery.md
      - alert: ReckonerWebhooksRejected
        expr: sum by (endpoint) (reckoner_backlog{queue="webhooks_rejected"}) > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "The webhook endpoint {{ $labels.endpoint }} kept rejecting some events, so they were set aside."
          action: "Run `reckoner work list`, fix the receiver, then run `reckoner endpoints replay`."
          runbook: docs/operate/recovery.md
      - alert: ReckonerNumberingStuck
        expr: max(reckoner_numbering_paused) > 0 or max(reckoner_backlog_age_seconds{queue="bills_unnumbered"}) > 600
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "Invoice numbers cannot be assigned, so bills that need one are not issued."
          action: "Run `reckoner cluster status`. After a restore, run `reckoner numbers resume`."
          runbook: docs/operate/recovery.md
      - alert: ReckonerProducerSilent
        expr: min by (producer) (reckoner_producer_idle_seconds) > min by (producer) (reckoner_producer_idle_max_seconds)
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "The producer {{ $labels.producer }} sent usage around the clock and has stopped."
          action: "Restart the producer. If it was retired, run `reckoner cluster forget-producer`."
          runbook: docs/operate/recovery.md
