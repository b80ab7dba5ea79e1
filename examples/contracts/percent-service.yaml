# A percentage discount on one service. It applies to the amount left after private rates and `kind: attribute` discounts.
kind: Contract
customer: acme
effective: 2026-09
clauses:
  - id: s3
    mechanism: percent
    kind: service
    percent: "8"
    scope: { service: AmazonS3 }
