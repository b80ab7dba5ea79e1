# A percentage of what is to be paid for everything but Marketplace. With `base: list` it would be of public prices; with tiers it
# falls as the bill grows.
kind: Contract
customer: acme
effective: 2026-09
clauses:
  - id: support
    mechanism: percent_fee
    service: Support
    percent: "10"
    exclude: [{ service: AWSMarketplace }]
