# Run with `promtool test rules alerts_test.yml`. Each alert must stay silent for two healthy hours, then fire on its fault.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - input_series:
      - { series: 'reckoner_shards_without_leader', values: 0x120 1x90 }
    interval: 1m
    promql_expr_test:
      - { eval_time: 2h, expr: &NoLeader 'count(ALERTS{alertname="ReckonerNoLeader", alertstate="firing", severity="page"})', exp_samples: [] }
      - { eval_time: 200m, expr: *NoLeader, exp_samples: [{ value: 1 }] }
  - input_series:
      - { series: 'reckoner_nodes_unreachable', values: 0x120 1x90 }
    interval: 1m
    promql_expr_test:
      - { eval_time: 2h, expr: &NodeUnreachable 'count(ALERTS{alertname="ReckonerNodeUnreachable", alertstate="firing", severity="page"})', exp_samples: [] }
      - { eval_time: 200m, expr: *NodeUnreachable, exp_samples: [{ value: 1 }] }
  - input_series:
      - { series: 'reckoner_shards_short_of_replicas', values: 0x120 8x90 }
    interval: 1m
    promql_expr_test:
      - { eval_time: 2h, expr: &ReplicasShort 'count(ALERTS{alertname="ReckonerReplicasShort", alertstate="firing", severity="page"})', exp_samples: [] }
      - { eval_time: 200m, expr: *ReplicasShort, exp_samples: [{ value: 1 }] }
  - input_series:
      - { series: 'reckoner_check_unequal', values: 0x120 1x90 }
    interval: 1m
    promql_expr_test:
      - { eval_time: 2h, expr: &ReplicasDiffer 'count(ALERTS{alertname="ReckonerReplicasDiffer", alertstate="firing", severity="page"})', exp_samples: [] }
      - { eval_time: 200m, expr: *ReplicasDiffer, exp_samples: [{ value: 1 }] }
  - input_series:
      - { series: 'reckoner_plain_bills_different_total', values: 0x120 1x90 }
    interval: 1m
    promql_expr_test:
      - { eval_time: 2h, expr: &PlainBillsDiffer 'count(ALERTS{alertname="ReckonerPlainBillsDiffer", alertstate="firing", severity="page"})', exp_samples: [] }
      - { eval_time: 200m, expr: *PlainBillsDiffer, exp_samples: [{ value: 1 }] }
  - input_series:
      - { series: 'reckoner_log_flush_seconds_bucket{le="0.1"}', values: 0+100x120 12000+50x90 }
      - { series: 'reckoner_log_flush_seconds_bucket{le="1"}', values: 0+100x211 }
      - { series: 'reckoner_log_flush_seconds_bucket{le="+Inf"}', values: 0+100x211 }
    interval: 1m
    promql_expr_test:
      - { eval_time: 2h, expr: &FlushSlow 'count(ALERTS{alertname="ReckonerFlushSlow", alertstate="firing", severity="page"})', exp_samples: [] }
      - { eval_time: 200m, expr: *FlushSlow, exp_samples: [{ value: 1 }] }
  - input_series:
      - { series: 'reckoner_disk_free_bytes', values: 11x120 9x90 }
      - { series: 'reckoner_disk_total_bytes', values: 100x211 }
    interval: 1m
    promql_expr_test:
      - { eval_time: 2h, expr: &DiskLow 'count(ALERTS{alertname="ReckonerDiskLow", alertstate="firing", severity="page"})', exp_samples: [] }
      - { eval_time: 200m, expr: *DiskLow, exp_samples: [{ value: 1 }] }
  - input_series:
      - { series: 'reckoner_usage_verdicts_total{verdict="accepted"}', values: 0+1000x211 }
      - { series: 'reckoner_usage_verdicts_total{verdict="refused"}', values: 0+5x120 600+20x90 }
    interval: 1m
    promql_expr_test:
      - { eval_time: 2h, expr: &UsageRefused 'count(ALERTS{alertname="ReckonerUsageRefused", alertstate="firing", severity="page"})', exp_samples: [] }
      - { eval_time: 200m, expr: *UsageRefused, exp_samples: [{ value: 1 }] }
  - input_series:
      - { series: 'reckoner_memory_short', values: 0x120 1x90 }
    interval: 1m
    promql_expr_test:
      - { eval_time: 2h, expr: &MemoryShort 'count(ALERTS{alertname="ReckonerMemoryShort", alertstate="firing", severity="page"})', exp_samples: [] }
      - { eval_time: 200m, expr: *MemoryShort, exp_samples: [{ value: 1 }] }
  - input_series:
      - { series: 'reckoner_ready', values: 1x120 stale }
    interval: 1m
    promql_expr_test:
      - { eval_time: 2h, expr: &NoNodeScraped 'count(ALERTS{alertname="ReckonerNoNodeScraped", alertstate="firing", severity="page"})', exp_samples: [] }
      - { eval_time: 200m, expr: *NoNodeScraped, exp_samples: [{ value: 1 }] }
  - input_series:
      - { series: 'reckoner_clock_off_seconds', values: 0x120 -60x90 }
    interval: 1m
    promql_expr_test:
      - { eval_time: 2h, expr: &ClocksOff 'count(ALERTS{alertname="ReckonerClocksOff", alertstate="firing", severity="ticket"})', exp_samples: [] }
      - { eval_time: 200m, expr: *ClocksOff, exp_samples: [{ value: 1 }] }
  - input_series:
      - { series: 'reckoner_cycles{state="overdue"}', values: 0x120 3x90 }
    interval: 1m
    promql_expr_test:
      - { eval_time: 2h, expr: &MonthOverdue 'count(ALERTS{alertname="ReckonerMonthOverdue", alertstate="firing", severity="ticket"})', exp_samples: [] }
      - { eval_time: 200m, expr: *MonthOverdue, exp_samples: [{ value: 1 }] }
  - input_series:
      - { series: 'reckoner_bills_waiting_seconds', values: 5x120 601x90 }
    interval: 1m
    promql_expr_test:
      - { eval_time: 2h, expr: &BillsWaiting 'count(ALERTS{alertname="ReckonerBillsWaiting", alertstate="firing", severity="ticket"})', exp_samples: [] }
      - { eval_time: 200m, expr: *BillsWaiting, exp_samples: [{ value: 1 }] }
  - input_series:
      - { series: 'reckoner_unpriced_series', values: 0x120 2x90 }
    interval: 1m
    promql_expr_test:
      - { eval_time: 2h, expr: &UsageUnpriced 'count(ALERTS{alertname="ReckonerUsageUnpriced", alertstate="firing", severity="ticket"})', exp_samples: [] }
      - { eval_time: 200m, expr: *UsageUnpriced, exp_samples: [{ value: 1 }] }
  - input_series:
      - { series: 'reckoner_backup_age_seconds', values: 90000x120 94000x90 }
    interval: 1m
    promql_expr_test:
      - { eval_time: 2h, expr: &BackupOld 'count(ALERTS{alertname="ReckonerBackupOld", alertstate="firing", severity="ticket"})', exp_samples: [] }
      - { eval_time: 200m, expr: *BackupOld, exp_samples: [{ value: 1 }] }
  - input_series:
      - { series: 'reckoner_backup_age_seconds', values: 7000x120 8000x90 }
      - { series: 'reckoner_backup_age_max_seconds', values: 7800x210 }
      - { series: 'reckoner_backup_failing', values: 0x60 1x5 0x55 1x90 }
    interval: 1m
    promql_expr_test:
      - { eval_time: 2h, expr: *BackupOld, exp_samples: [] }
      - { eval_time: 200m, expr: *BackupOld, exp_samples: [{ value: 1 }] }
      - { eval_time: 66m, expr: &BackupFailing 'count(ALERTS{alertname="ReckonerBackupFailing", alertstate="firing", severity="page"})', exp_samples: [] }
      - { eval_time: 200m, expr: *BackupFailing, exp_samples: [{ value: 1 }] }
  - input_series:
      - { series: 'reckoner_archive_failing', values: 0x112 1x5 0x3 1x90 }
    interval: 1m
    promql_expr_test:
      - { eval_time: 2h, expr: &ArchiveFailing 'count(ALERTS{alertname="ReckonerArchiveFailing", alertstate="firing", severity="page"})', exp_samples: [] }
      - { eval_time: 200m, expr: *ArchiveFailing, exp_samples: [{ value: 1 }] }
  - input_series:
      - { series: 'reckoner_backlog_age_seconds{queue="archive_rows"}', values: 3600x120 3660+60x90 }
    interval: 1m
    promql_expr_test:
      - { eval_time: 2h, expr: &ArchiveBehind 'count(ALERTS{alertname="ReckonerArchiveBehind", alertstate="firing", severity="ticket"})', exp_samples: [] }
      - { eval_time: 200m, expr: *ArchiveBehind, exp_samples: [{ value: 1 }] }
  - input_series:
      - { series: 'reckoner_archive_lost_rows_total', values: 0x120 16384x90 }
    interval: 1m
    promql_expr_test:
      - { eval_time: 2h, expr: &ArchiveRowsLost 'count(ALERTS{alertname="ReckonerArchiveRowsLost", alertstate="firing", severity="ticket"})', exp_samples: [] }
      - { eval_time: 200m, expr: *ArchiveRowsLost, exp_samples: [{ value: 1 }] }
  - input_series:
      - { series: 'reckoner_payments_held', values: 0x90 1x120 }
    interval: 1m
    promql_expr_test:
      - { eval_time: 2h, expr: &NotResumed 'count(ALERTS{alertname="ReckonerNotResumed", alertstate="firing", severity="page"})', exp_samples: [] }
      - { eval_time: 200m, expr: *NotResumed, exp_samples: [{ value: 1 }] }
  - input_series:
      - { series: 'reckoner_token_expires_seconds', values: 1300000x120 1200000x90 }
    interval: 1m
    promql_expr_test:
      - { eval_time: 2h, expr: &TokenEnds 'count(ALERTS{alertname="ReckonerTokenEnds", alertstate="firing", severity="ticket"})', exp_samples: [] }
      - { eval_time: 200m, expr: *TokenEnds, exp_samples: [{ value: 1 }] }
  - input_series:
      - { series: 'reckoner_moves_halted', values: 0x120 1x90 }
    interval: 1m
    promql_expr_test:
      - { eval_time: 2h, expr: &MovesHalted 'count(ALERTS{alertname="ReckonerMovesHalted", alertstate="firing", severity="ticket"})', exp_samples: [] }
      - { eval_time: 200m, expr: *MovesHalted, exp_samples: [{ value: 1 }] }
  - input_series:
      - { series: 'reckoner_backlog_age_seconds{queue="payments_unsent"}', values: 30x120 4000+60x90 }
    interval: 1m
    promql_expr_test:
      - { eval_time: 2h, expr: &PaymentsUnsent 'count(ALERTS{alertname="ReckonerPaymentsUnsent", alertstate="firing", severity="page"})', exp_samples: [] }
      - { eval_time: 200m, expr: *PaymentsUnsent, exp_samples: [{ value: 1 }] }
  - input_series:
      - { series: 'reckoner_backlog_age_seconds{queue="payments_unknown"}', values: 0+30x120 8000+60x90 }
    interval: 1m
    promql_expr_test:
      - { eval_time: 2h, expr: &PaymentsUnknown 'count(ALERTS{alertname="ReckonerPaymentsUnknown", alertstate="firing", severity="ticket"})', exp_samples: [] }
      - { eval_time: 200m, expr: *PaymentsUnknown, exp_samples: [{ value: 1 }] }
  - input_series:
      - { series: 'reckoner_provider_calls_total{call="book",answer="none"}', values: 0+1x211 }
      - { series: 'reckoner_provider_calls_total{call="book",answer="taken"}', values: 0+9x120 1080x90 }
    interval: 1m
    promql_expr_test:
      - { eval_time: 2h, expr: &ProviderDown 'count(ALERTS{alertname="ReckonerProviderDown", alertstate="firing", severity="page"})', exp_samples: [] }
      - { eval_time: 200m, expr: *ProviderDown, exp_samples: [{ value: 1 }] }
  - input_series:
      - { series: 'reckoner_provider_problems', values: 0x120 1x90 }
    interval: 1m
    promql_expr_test:
      - { eval_time: 2h, expr: &ProviderProblems 'count(ALERTS{alertname="ReckonerProviderProblems", alertstate="firing", severity="ticket"})', exp_samples: [] }
      - { eval_time: 200m, expr: *ProviderProblems, exp_samples: [{ value: 1 }] }
  - input_series:
      - { series: 'reckoner_backlog_age_seconds{queue="mail_unsent"}', values: 30x120 4000+60x90 }
    interval: 1m
    promql_expr_test:
      - { eval_time: 2h, expr: &MailUnsent 'count(ALERTS{alertname="ReckonerMailUnsent", alertstate="firing", severity="ticket"})', exp_samples: [] }
      - { eval_time: 200m, expr: *MailUnsent, exp_samples: [{ value: 1 }] }
  - input_series:
      - { series: 'reckoner_backlog{queue="mail_failed"}', values: 0x120 1x90 }
      - { series: 'reckoner_backlog_age_seconds{queue="mail_deferred"}', values: 0+60x211 }
    interval: 1m
    promql_expr_test:
      - { eval_time: 2h, expr: &MailFailed 'count(ALERTS{alertname="ReckonerMailFailed", alertstate="firing", severity="ticket"})', exp_samples: [] }
      - { eval_time: 200m, expr: *MailFailed, exp_samples: [{ value: 1 }] }
  - input_series:
      - { series: 'reckoner_backlog_age_seconds{queue="mail_deferred"}', values: 30x120 50000x90 }
    interval: 1m
    promql_expr_test:
      - { eval_time: 2h, expr: *MailFailed, exp_samples: [] }
      - { eval_time: 200m, expr: *MailFailed, exp_samples: [{ value: 1 }] }
  - input_series:
      - { series: 'reckoner_backlog_age_seconds{queue="webhooks_unsent",endpoint="crm"}', values: 30x120 4000+60x90 }
    interval: 1m
    promql_expr_test:
      - { eval_time: 2h, expr: &WebhooksUnsent 'count(ALERTS{alertname="ReckonerWebhooksUnsent", alertstate="firing", severity="ticket"})', exp_samples: [] }
      - { eval_time: 200m, expr: *WebhooksUnsent, exp_samples: [{ value: 1 }] }
  - input_series:
      - { series: 'reckoner_backlog_age_seconds{queue="webhooks_disabled",endpoint="crm"}', values: _x120 60+60x90 }
    interval: 1m
    promql_expr_test:
      - { eval_time: 2h, expr: *WebhooksUnsent, exp_samples: [] }
      - { eval_time: 200m, expr: *WebhooksUnsent, exp_samples: [{ value: 1 }] }
  - input_series:
      - { series: 'reckoner_backlog{queue="webhooks_rejected",endpoint="crm"}', values: _x120 1x90 }
    interval: 1m
    promql_expr_test:
      - { eval_time: 2h, expr: &WebhooksRejected 'count(ALERTS{alertname="ReckonerWebhooksRejected", alertstate="firing", severity="ticket"})', exp_samples: [] }
      - { eval_time: 200m, expr: *WebhooksRejected, exp_samples: [{ value: 1 }] }
  - input_series:
      - { series: 'reckoner_numbering_paused', values: 0x120 1x90 }
    interval: 1m
    promql_expr_test:
      - { eval_time: 2h, expr: &NumberingStuck 'count(ALERTS{alertname="ReckonerNumberingStuck", alertstate="firing", severity="ticket"})', exp_samples: [] }
      - { eval_time: 200m, expr: *NumberingStuck, exp_samples: [{ value: 1 }] }
  - input_series:
      - { series: 'reckoner_backlog_age_seconds{queue="bills_unnumbered"}', values: 0x120 60+60x90 }
    interval: 1m
    promql_expr_test:
      - { eval_time: 2h, expr: *NumberingStuck, exp_samples: [] }
      - { eval_time: 200m, expr: *NumberingStuck, exp_samples: [{ value: 1 }] }
  - input_series:
      - { series: 'reckoner_producer_idle_seconds{producer="meter",instance="old-leader"}', values: 0+60x211 }
      - { series: 'reckoner_producer_idle_max_seconds{producer="meter",instance="old-leader"}', values: 900x211 }
      - { series: 'reckoner_producer_idle_seconds{producer="meter",instance="new-leader"}', values: 1x120 60+60x90 }
      - { series: 'reckoner_producer_idle_seconds{producer="nightly",instance="new-leader"}', values: 0+60x211 }
    interval: 1m
    promql_expr_test:
      - { eval_time: 2h, expr: &ProducerSilent 'count(ALERTS{alertname="ReckonerProducerSilent", alertstate="firing", severity="page"})', exp_samples: [] }
      - { eval_time: 200m, expr: *ProducerSilent, exp_samples: [{ value: 1 }] }
