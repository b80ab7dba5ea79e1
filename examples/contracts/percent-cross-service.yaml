# A percentage discount on all charges except those in `exclude`. It applies to the amount left after other percentage discounts.
kind: Contract
customer: acme
effective: 2026-09
clauses:
  - id: programme
    mechanism: percent
    kind: cross_service
    percent: "9"
    exclude:
      - { service: AWSMarketplace }
