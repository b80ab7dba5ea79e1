# A price list with two plans, for the examples of the Python and TypeScript clients.
kind: Catalogue
name: saas
currency: USD
effective: 2026-09
issuer: { name: Example Software Inc., address: [1 Main Street, Springfield] }
meters:
  - { id: calls, service: api, usage_type: calls }
skus:
  - { id: calls, match: { service: api }, unit: calls, rate: "0.01" }
---
kind: Plan
name: starter
catalogue: saas
effective: 2026-09-01
anchor: start # a month runs from the day of the sign-up
fees:
  - { id: base, amount: "30", period: month, in: advance }
---
kind: Plan
name: team
catalogue: saas
effective: 2026-09-01
anchor: start
fees:
  - { id: seat, amount: "40", period: month, in: advance, per_seat: true }
