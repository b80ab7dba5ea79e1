# The deal that README.md explains step by step: "12% off S3 in us-east-1 once the customer's accounts together store more than
# 50 TB there. 9% off everything else except Marketplace."
kind: Contract
customer: acme
name: acme 2026 to 2029
effective: 2026-09
until: 2029-09 # the first billing cycle in which the contract does not apply
clauses:
  - id: s3-us-east-1
    mechanism: percent
    kind: attribute # the discount covers one region of a service, not the whole service
    percent: "12"
    scope: { service: AmazonS3, region: us-east-1 }
    trigger:
      scope: { service: AmazonS3, region: us-east-1, usage_type: TimedStorage-ByteHrs }
      quantity: "51200" # 50 TB in the SKU's unit, GB-months
      bound: upper # requires more than 50 TB; `lower` would mean 50 TB or more
      per: customer # adds up the usage of all the customer's accounts, across all payers
  - id: everything-else
    mechanism: percent
    kind: cross_service
    percent: "9"
    exclude:
      - { service: AmazonS3, region: us-east-1 }
      - { service: AWSMarketplace }
