# A share that grows with what is spent: who spends 1,000 on S3 gets 3 percent of all of it, from 2,000 on 5. `model: graduated`
# would give each share on its own band only.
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
