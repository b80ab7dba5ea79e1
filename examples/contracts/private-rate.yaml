# A negotiated rate that replaces the list price tiers: storage in us-east-1 costs 0.0215 in every tier. If a tier's list price
# is lower, the customer pays the list price for that tier. Set `may_raise: true` to charge the negotiated rate even then.
kind: Contract
customer: acme
effective: 2026-09
clauses:
  - id: storage-rate
    mechanism: private_rate
    scope: { sku: storage-us }
    rate: "0.0215"
