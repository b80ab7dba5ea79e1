# List prices for the example contracts in this folder: tiered storage, requests, servers, functions and Marketplace seats.
kind: Catalogue
name: contracts
currency: USD
effective: 2026-09
rounding: { tax: per_rate }

meters:
  - { id: storage, service: AmazonS3, usage_type: TimedStorage-ByteHrs }
  - { id: requests, service: AmazonS3, usage_type: Requests-Tier1, scale: 0 }
  - { id: servers, service: AmazonEC2, usage_type: "BoxUsage:m5.large" }
  - { id: functions, service: AWSLambda, usage_type: EU-Request, scale: 0 }
  - { id: marketplace, service: AWSMarketplace, usage_type: seats, scale: 0 }

skus:
  - { id: storage-us, match: { usage_type: TimedStorage-ByteHrs, region: us-east-1 }, unit: GB-Mo, price: storage }
  - { id: storage-eu, match: { usage_type: TimedStorage-ByteHrs, region: eu-west-1 }, unit: GB-Mo, price: storage }
  - { id: requests, match: { usage_type: Requests-Tier1 }, unit: Requests, rate: "0.000005" }
  - { id: m5-large, match: { service: AmazonEC2 }, unit: Hrs, rate: "0.096" }
  - { id: calls-eu, match: { service: AWSLambda }, unit: Requests, rate: "0.0000002" }
  - { id: seats, match: { service: AWSMarketplace }, unit: Seats, rate: "10" }

prices:
  # Each SKU has separate tiers, and the usage of all the customer's accounts counts towards them. 50 TB is 51,200 GB.
  - id: storage
    model: graduated
    tiers:
      - { up_to: "51200", rate: "0.023" }
      - { up_to: "512000", rate: "0.022" }
      - { rate: "0.021" }
