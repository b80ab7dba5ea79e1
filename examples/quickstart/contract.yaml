# The terms agreed with acme. Private rates apply first, then percentage discounts from the narrowest kind to the widest.
kind: Contract
customer: acme
name: acme 2026
effective: 2026-09
clauses:
  # Storage costs 0.02 in every tier. By default, a private rate never raises a price above the list price.
  - id: storage-rate
    mechanism: private_rate
    scope: { sku: storage }
    rate: "0.02"
  # 10% off all charges, calculated after the private rate.
  - id: programme
    mechanism: percent
    kind: cross_service
    percent: "10"
