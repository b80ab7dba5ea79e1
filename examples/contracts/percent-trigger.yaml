# A conditional discount: 10% off EC2 once the customer's accounts together spend 1,000 USD on S3 in the billing cycle.
# A spend of exactly 1,000 qualifies. Set `bound: upper` on the trigger to require more than 1,000.
# Estimates include the discount as soon as the spend reaches the threshold.
kind: Contract
customer: acme
effective: 2026-09
clauses:
  - id: servers-by-storage
    mechanism: percent
    kind: service
    percent: "10"
    scope: { service: AmazonEC2 }
    trigger:
      scope: { service: AmazonS3 }
      spend: "1000"
      per: customer
