# Rates of one's own by tier: the contract has a ladder of its own, here for 30,000 GB-Mo and beyond. `model: volume` would price
# all at the step that is reached; `period: contract_year` lets the ladder go on from month to month.
kind: Contract
customer: acme
effective: 2026-09
clauses:
  - id: storage-tiers
    mechanism: private_rate
    scope: { sku: storage-us }
    per: customer # all payers of the family climb together
    tiers:
      - { up_to: "30000", rate: "0.0225" }
      - { rate: "0.02" }
