# A spend that is expected of each month at the usual prices. Up to it nothing changes; beyond it every unit costs 25 percent more, on
# lines of its own. What a month is short of is due as well.
kind: Contract
customer: acme
effective: 2026-09
clauses:
  - id: s3-monthly
    mechanism: usage_commitment
    scope: { service: AmazonS3 }
    amount: "1000"
    overage_factor: "1.25"
    true_up: true
