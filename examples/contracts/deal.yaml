# A whole deal: "12 percent off S3 storage in us-east-1 after the first 50 TB across all accounts of the family, 9 percent on
# everything else but Marketplace, 1 million committed a year, 100 of credit for Lambda first." README.md has its bill.
kind: Contract
customer: acme
name: acme, three years
effective: 2026-09
until: 2029-09 # first cycle without it
clauses:
  - id: s3-after-50-tb
    mechanism: volume
    text: 12 percent off S3 in us-east-1 after the first 50 TB
    scope: { service: AmazonS3, region: us-east-1, usage_type: TimedStorage-ByteHrs }
    measure: quantity # bands over GB-Mo; spend would be bands over money
    model: graduated # only what lies in the band; volume would take all of it
    per: customer # all accounts of all payers climb together
    bands:
      - { up_to: "51200", percent: "0" } # 50 TB
      - { percent: "12" }
  - id: lambda-credit
    mechanism: credit
    text: credit for Lambda
    amount: "100" # a balance: what one bill leaves, the next has
    stage: before # before the 9 percent
    scope: { service: AWSLambda }
  - id: everything-else
    mechanism: percent
    kind: cross_service
    text: 9 percent off everything else but Marketplace
    percent: "9"
    exclude:
      - { service: AmazonS3, region: us-east-1, usage_type: TimedStorage-ByteHrs }
      - { service: AWSMarketplace }
  - id: programme
    mechanism: commitment
    text: 1 million committed a year
    marketplace: { service: AWSMarketplace } # counts for a quarter of the commitment at most
    years: ["1000000", "1000000", "1000000"] # the bill that closes a year has what is missing of it
