# A support fee of 10% of all charges after discounts, except Marketplace. Set `base: list` to calculate the fee from list prices.
# Use tiers to lower the percentage as the bill grows.
kind: Contract
customer: acme
effective: 2026-09
clauses:
  - id: support
    mechanism: percent_fee
    service: Support
    percent: "10"
    exclude: [{ service: AWSMarketplace }]
