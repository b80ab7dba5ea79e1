# A complete deal: "12% off S3 storage in us-east-1 after the first 50 TB across all accounts. 9% off everything else except
# Marketplace. A commitment of 1 million a year. A credit of 100 for Lambda, applied before the 9%." README.md shows the bill.
kind: Contract
customer: acme
name: acme, three years
effective: 2026-09
until: 2029-09 # the first billing cycle in which the contract does not apply
clauses:
  - id: s3-after-50-tb
    mechanism: volume
    text: 12 percent off S3 in us-east-1 after the first 50 TB
    scope: { service: AmazonS3, region: us-east-1, usage_type: TimedStorage-ByteHrs }
    measure: quantity # the band limits are quantities (GB-months); with `spend`, they are amounts of money
    model: graduated # each percentage applies only within its band; with `volume`, the band reached applies to all usage
    per: customer # adds up the usage of all the customer's accounts, across all payers
    bands:
      - { up_to: "51200", percent: "0" } # 50 TB
      - { percent: "12" }
  - id: lambda-credit
    mechanism: credit
    text: credit for Lambda
    amount: "100" # any unused credit carries over to the next bill
    stage: before # applies the credit before the 9% discount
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
    marketplace: { service: AWSMarketplace } # Marketplace spend can count for at most a quarter of the commitment
    years: ["1000000", "1000000", "1000000"] # one commitment for each year; the year's last bill charges any shortfall
