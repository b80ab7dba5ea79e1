# A discount that grows with spend: 3% off all S3 charges once they reach 1,000, and 5% once they reach 2,000.
# Set `model: graduated` to apply each percentage only to the spend within its band.
kind: Contract
customer: acme
effective: 2026-09
clauses:
  - id: s3-volume
    mechanism: volume
    scope: { service: AmazonS3 }
    bands:
      - { up_to: "1000", percent: "0" }
      - { up_to: "2000", percent: "3" }
      - { percent: "5" }
