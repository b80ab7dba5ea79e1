# A spend that is promised for each contract year, and the percentage that is given for it. Marketplace gets none, and counts for a
# quarter of the promise at most. The bill that closes a year has what is missing.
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
