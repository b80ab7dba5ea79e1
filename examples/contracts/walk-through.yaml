# The deal that README.md takes apart: "12 percent off S3 in us-east-1 once the family stores more than 50 TB there, 9 percent
# on everything else but Marketplace."
kind: Contract
customer: acme
name: acme 2026 to 2029
effective: 2026-09
until: 2029-09 # first cycle without it
clauses:
  - id: s3-us-east-1
    mechanism: percent
    kind: attribute # a place within a service: narrower than a service
    percent: "12"
    scope: { service: AmazonS3, region: us-east-1 }
    trigger:
      scope: { service: AmazonS3, region: us-east-1, usage_type: TimedStorage-ByteHrs }
      quantity: "51200" # 50 TB in the unit of the lines, GB-Mo
      bound: upper # more than 50 TB; lower would begin at 50 TB
      per: customer # all accounts of all payers
  - id: everything-else
    mechanism: percent
    kind: cross_service
    percent: "9"
    exclude:
      - { service: AmazonS3, region: us-east-1 }
      - { service: AWSMarketplace }
