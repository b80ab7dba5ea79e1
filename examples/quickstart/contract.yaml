# What acme has agreed on. Clauses apply stage by stage: private rates, then percentages from narrow to wide.
kind: Contract
customer: acme
name: acme 2026
effective: 2026-09
clauses:
  # Storage at 0.02 whatever the tier; a private rate never raises a price.
  - id: storage-rate
    mechanism: private_rate
    scope: { sku: storage }
    rate: "0.02"
  # Ten percent off everything that is left.
  - id: programme
    mechanism: percent
    kind: cross_service
    percent: "10"
