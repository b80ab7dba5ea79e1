# A rate of one's own in place of a ladder: storage in us-east-1 at 0.0215 whatever the tier. It never raises a price: where
# the public slice is cheaper, the public rate stays (say may_raise: true to change that).
kind: Contract
customer: acme
effective: 2026-09
clauses:
  - id: storage-rate
    mechanism: private_rate
    scope: { sku: storage-us }
    rate: "0.0215"
