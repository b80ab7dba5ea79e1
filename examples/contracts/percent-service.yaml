# A share off one service. It comes after private rates and percentages by attribute, on what they left.
kind: Contract
customer: acme
effective: 2026-09
clauses:
  - id: s3
    mechanism: percent
    kind: service
    percent: "8"
    scope: { service: AmazonS3 }
