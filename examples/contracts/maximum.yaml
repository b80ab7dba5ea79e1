# What is paid at the most, here for S3: what is above is taken off, divided over its lines.
kind: Contract
customer: acme
effective: 2026-09
clauses:
  - id: s3-cap
    mechanism: maximum
    scope: { service: AmazonS3 }
    amount: "1400"
