# The price list of the customers that move from another billing system. Each cut-over is a new version of it.
kind: Catalogue
name: migration
currency: USD
effective: 2025-01
waves: { first: shadow, second: shadow, last: shadow }
issuer:
  name: Example Store Inc
  numbering: { invoices: { pattern: "{year}-{n:04}", first: 413, first_year: 2025 } }
meters: [{ id: calls, service: api, usage_type: calls }]
skus: [{ id: calls, match: { service: api }, unit: calls, price: calls }]
prices:
  - id: calls
    model: graduated
    pool: { period: contract_year }
    tiers: [{ up_to: "1000", rate: "0.10" }, { rate: "0.05" }]
terms: [{ name: standard }]
