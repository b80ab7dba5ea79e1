kind: Catalogue
name: shop
currency: EUR
effective: 2025-01
issuer:
  name: Example Cloud Ltd
  address: [12 Harbour Road, Dublin 2]
  country: IE
  tax_id: IE1234567T
  payment_days: 14
meters:
  - { id: calls, service: api, usage_type: calls, bucket: day }
  - { id: bytes, service: net, usage_type: bytes }
  - { id: rows, service: db, usage_type: rows }
  - { id: books, service: books, usage_type: units }
skus:
  - { id: calls, match: { service: api }, unit: calls, rate: "0.10" }
  - { id: bytes, match: { service: net }, unit: GB, price: bytes }
  - { id: rows, match: { service: db }, unit: rows, price: yearly }
  - { id: books, match: { service: books }, unit: units, rate: "1" }
prices:
  - { id: bytes, model: graduated, free_units: "10", tiers: [{ up_to: "100", rate: "0.09" }, { rate: "0.05" }] }
  - id: yearly
    model: volume
    pool: { split_by: [payer], period: contract_year }
    tiers: [{ up_to: "250", rate: "1" }, { rate: "0.5" }]
terms:
  - name: standard
    retry: [3d, 15d]
    steps: [{ id: reminded, after: 4d }, { id: suspended, after: 30d }]
---
kind: Plan
name: basic
catalogue: shop
effective: 2025-01-01
fees: [{ id: base, amount: "100", period: month, in: advance }]
allowances: [{ id: calls, units: "600", carry_over: 1 }]
---
kind: Plan
name: pro
catalogue: shop
effective: 2025-01-01
fees:
  - { id: base, amount: "160", period: month, in: advance }
  - { id: seat, amount: "10", period: month, in: advance, per_seat: true }
prices: [{ id: calls, model: per_unit, rate: "0.06" }]
---
kind: Plan
name: yearly
catalogue: shop
effective: 2025-01-01
fees: [{ id: base, amount: "365", period: year, in: advance }]
---
# The price list of the plain customers.
kind: Catalogue
name: simple
currency: EUR
effective: 2025-01
meters: [{ id: bytes, service: net, usage_type: bytes }]
skus: [{ id: bytes, match: { service: net }, unit: GB, price: bytes }]
prices: [{ id: bytes, model: graduated, tiers: [{ up_to: "100", rate: "0.09" }, { rate: "0.05" }] }]
fees: [{ id: support, amount: "30", period: month }]
terms: [{ name: standard }]
---
# Several accounts on shared tiers, a discount, a credit, an annual volume price and VAT. Pays by card.
kind: Hierarchy
customer: acme
catalogue: shop
accounts: [{ id: web }, { id: lab }]
cycles: { first: 2025-01, close: manual }
---
kind: Contract
customer: acme
effective: 2025-01
bill_to: [{ name: Acme SARL, address: [1 rue de la Paix, 13002 Marseille], country: FR, tax_id: FR40303265045 }]
clauses:
  - { id: partner, mechanism: percent, kind: cross_service, percent: "10" }
  - { id: welcome, mechanism: credit, amount: "150" }
  - { id: vat, mechanism: tax, rates: [{ name: VAT, percent: "20" }] }
---
# Subscribes by command, and switches its plan. Pays by direct debit.
kind: Hierarchy
customer: globex
catalogue: shop
cycles: { first: 2025-01, close: manual }
---
kind: Contract
customer: globex
effective: 2025-01
clauses: [{ id: vat, mechanism: tax, rates: [{ name: VAT, percent: "20" }] }]
---
# Buys a prepayment, and falls short of a commitment that ends in March. Pays by transfer.
kind: Hierarchy
customer: hooli
catalogue: shop
cycles: { first: 2025-01, close: manual }
---
kind: Contract
customer: hooli
effective: 2025-01
clauses:
  - { id: advance, mechanism: prepayment, amount: "500", percent: "10", purchase: true }
  - { id: programme, mechanism: commitment, years: ["2000"], until: 2025-04, own_bill: true }
---
# A yearly fee with VAT in its price, which ends after a month.
kind: Hierarchy
customer: included
catalogue: shop
cycles: { first: 2025-01, close: manual }
---
kind: Contract
customer: included
effective: 2025-01
clauses: [{ id: vat, mechanism: tax, included: true, rates: [{ name: VAT, percent: "20" }] }]
subscriptions: [{ id: main, plan: yearly, from: 2025-01-01, to: 2025-02-01 }]
---
# The same, but its first bill is left for a later release to refund.
kind: Hierarchy
customer: unrefunded
catalogue: shop
cycles: { first: 2025-01, close: manual }
---
kind: Contract
customer: unrefunded
effective: 2025-01
clauses: [{ id: vat, mechanism: tax, included: true, rates: [{ name: VAT, percent: "20" }] }]
subscriptions: [{ id: main, plan: yearly, from: 2025-01-01, to: 2025-02-01 }]
---
# The same fee, billed in dollars with two tax rates.
kind: Hierarchy
customer: abroad
catalogue: shop
cycles: { first: 2025-01, close: manual }
---
kind: Contract
customer: abroad
effective: 2025-01
clauses:
  - id: vat
    mechanism: tax
    rates: [{ name: Reduced, scope: { service: books }, percent: "0" }, { name: VAT, percent: "20" }]
  - { id: dollars, mechanism: currency, from: EUR, to: USD, rates: [{ effective: 2025-01-01, rate: "1.1" }] }
subscriptions: [{ id: main, plan: yearly, from: 2025-01-01, to: 2025-02-01 }]
