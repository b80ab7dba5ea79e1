kind: Catalogue
name: store
currency: EUR
effective: 2025-01
rounding: { tax: per_rate }
issuer:
  name: Example Store GmbH
  address: [Kai 1, 20457 Hamburg]
  country: DE
  tax_id: DE123456789
  numbering:
    invoices: { pattern: "INV-{n:04}" }
    credit_notes: { pattern: "CN-{n:04}" }
services: [{ id: db, name: Fast Database, seller: seller }]
meters:
  - { id: calls, service: api, usage_type: calls }
  - { id: books, service: books, usage_type: units }
  - { id: queries, service: db, usage_type: queries }
skus:
  - { id: calls, match: { service: api }, unit: calls, rate: "0.10" }
  - { id: books, match: { service: books }, unit: units, rate: "1" }
  - { id: queries, match: { service: db }, unit: queries, rate: "0.10" }
terms: [{ name: standard }]
---
kind: TaxRates
catalogue: store
effective: 2025-01
rates: [{ name: Reduced, scope: { service: books }, percent: "5" }, { name: VAT, percent: "20" }]
---
kind: Plan
name: monthly
catalogue: store
effective: 2025-01-01
fees: [{ id: base, amount: "50", period: month }]
---
# 10.00 a day.
kind: Plan
name: team
catalogue: store
effective: 2025-01-01
anchor: start
fees: [{ id: base, amount: "3650", period: year, in: advance }]
---
# 20.00 a day.
kind: Plan
name: business
catalogue: store
effective: 2025-01-01
anchor: start
fees: [{ id: base, amount: "7300", period: year, in: advance }]
---
# Pays a year in advance in January, gets a partial credit note in February, and upgrades in March.
kind: Hierarchy
customer: annual
catalogue: store
cycles: { first: 2025-01, close: manual }
---
# Does the same within July, which is still open.
kind: Hierarchy
customer: upgrader
catalogue: store
cycles: { first: 2025-07, close: manual }
---
# Buys the seller's service at the list price.
kind: Hierarchy
customer: buyer
catalogue: store
cycles: { first: 2025-01, close: manual }
---
kind: Contract
customer: buyer
effective: 2025-01
agreements: [{ service: db }]
---
# Buys it under a private offer.
kind: Hierarchy
customer: wholesaler
catalogue: store
cycles: { first: 2025-06, close: manual }
---
kind: Contract
customer: wholesaler
effective: 2025-06
agreements: [{ service: db, offer: large }]
clauses: [{ id: deal, mechanism: private_rate, scope: { service: db }, rate: "0.08" }]
---
kind: Catalogue
name: sellers
currency: EUR
effective: 2025-01
issuer:
  name: Example Store GmbH
  numbering: { invoices: { pattern: "ST-{n:04}" } }
meters:
  - { id: proceeds, service: marketplace, usage_type: proceeds, signed: true, attributes: [offer] }
  - { id: commission, service: marketplace, usage_type: commission, signed: true, attributes: [offer] }
skus:
  - { id: proceeds, match: { usage_type: proceeds }, unit: EUR, price: proceeds }
  - { id: public, match: { usage_type: commission, attributes: { offer: public } }, unit: EUR, rate: "0.20" }
  - { id: large, match: { usage_type: commission, attributes: { offer: large } }, unit: EUR, rate: "0.05" }
prices: [{ id: proceeds, model: dynamic, payout: true }]
terms: [{ name: sellers, credit: pay_out }]
---
kind: SharedContract
name: seller
catalogue: sellers
effective: 2025-01
clauses: [{ id: vat, mechanism: tax, rates: [{ name: VAT, percent: "20", scope: { usage_type: commission } }] }]
