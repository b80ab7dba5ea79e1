# A support plan that begins within the month: its least is owed for 15 of 30 days.
kind: Contract
customer: acme
effective: 2026-09
clauses:
  - id: support
    mechanism: percent_fee
    text: support, business
    percent: "10"
    minimum: "600"
    prorate: days
    from: 2026-09-16
    exclude: [{ service: AWSMarketplace }]
