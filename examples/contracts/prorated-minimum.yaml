# A support plan that starts in the middle of the month. Its minimum fee is prorated to 15 of 30 days.
kind: Contract
customer: acme
effective: 2026-09
clauses:
  - id: support
    mechanism: percent_fee
    text: support, business
    percent: "10"
    minimum: "600"
    from: 2026-09-16
    exclude: [{ service: AWSMarketplace }]
