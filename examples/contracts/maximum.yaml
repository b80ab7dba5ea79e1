# Caps S3 charges at 1,400 in each billing cycle. Any excess becomes a discount, which is divided among the S3 lines.
kind: Contract
customer: acme
effective: 2026-09
clauses:
  - id: s3-cap
    mechanism: maximum
    scope: { service: AmazonS3 }
    amount: "1400"
