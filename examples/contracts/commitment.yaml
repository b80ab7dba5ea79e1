# A spend commitment for each contract year, in return for a 5% discount. Marketplace charges get no discount, and can count for
# at most a quarter of the commitment. The last bill of each contract year charges any shortfall.
kind: Contract
customer: acme
effective: 2026-09
clauses:
  - id: programme
    mechanism: commitment
    percent: "5"
    exclude: [{ service: AWSMarketplace }]
    marketplace: { service: AWSMarketplace }
    years: ["20000", "25000", "30000"]
