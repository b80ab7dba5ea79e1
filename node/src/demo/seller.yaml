# The marketplace seller of the demo's town. The months are filled in when it starts.
kind: Catalogue
name: sellers
currency: USD
effective: FIRST_MONTH
issuer: { name: Example Cloud Ltd, address: [12 Harbour Road, Dublin 2], country: IE, tax_id: IE1234567T }
services: [{ id: marketplace, name: Marketplace }]
meters:
  - { id: proceeds, service: marketplace, usage_type: proceeds, signed: true, attributes: [offer] }
  - { id: commission, service: marketplace, usage_type: commission, signed: true, attributes: [offer] }
skus:
  - { id: proceeds, name: Collected sales, match: { usage_type: proceeds }, unit: USD, price: proceeds }
  - { id: commission, name: Commission, match: { usage_type: commission }, unit: USD, rate: "0.20" }
prices: [{ id: proceeds, model: dynamic, payout: true }]
terms: [{ name: sellers, credit: pay_out }]
---
kind: Hierarchy
customer: dbco
catalogue: sellers
cycles: { first: FIRST_MONTH, close: manual }
---
kind: Contract
customer: dbco
effective: FIRST_MONTH
bill_to: [{ name: Fast Database Ltd, address: [1 Quay Street, Galway], country: IE, tax_id: IE7654321A }]
clauses:
  - id: vat
    mechanism: tax
    rates: [{ name: VAT, jurisdiction: IE, percent: "23", scope: { usage_type: commission } }]
