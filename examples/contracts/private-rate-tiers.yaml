# Negotiated rates with their own tiers: one rate up to 30,000 GB-months, and a lower rate above that. Set `model: volume` to
# price all usage at the highest tier reached. Set `period: contract_year` to accumulate usage over the year instead of the month.
kind: Contract
customer: acme
effective: 2026-09
clauses:
  - id: storage-tiers
    mechanism: private_rate
    scope: { sku: storage-us }
    per: customer # the usage of all the customer's payers counts towards the same tiers
    tiers:
      - { up_to: "30000", rate: "0.0225" }
      - { rate: "0.02" }
