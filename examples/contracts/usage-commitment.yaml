# A monthly spend commitment. Usage up to the committed amount is charged at the usual prices. Usage above it costs 25% more, and
# appears on separate lines. With `true_up: true`, the customer also pays any shortfall in a month.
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
