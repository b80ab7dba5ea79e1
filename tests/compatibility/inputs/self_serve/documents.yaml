kind: Catalogue
name: cloud
currency: USD
effective: 2025-06
issuer: { name: Example AI Inc, country: US, layout: compact }
sign_up: { prepaid_services: [llm] }
self_service: { plans: [metered, seats], credits: ["10"], address: true }
meters:
  - { id: tokens, service: llm, usage_type: tokens, bucket: day }
  - { id: images, service: llm, usage_type: images, bucket: day }
  - { id: requests, service: infra, usage_type: requests, aggregation: count }
  - { id: servers, service: infra, usage_type: servers, aggregation: maximum, bucket: hour }
  - { id: domains, service: infra, usage_type: domains, aggregation: latest }
  - { id: users, service: infra, usage_type: users, aggregation: unique, of: quantity }
  - { id: disk, service: infra, usage_type: disk, aggregation: time_weighted, level: { records: change, carry: true } }
  - { id: link, service: infra, usage_type: link, aggregation: percentile_95, bucket: hour }
skus:
  - { id: tokens, match: { usage_type: tokens }, unit: tokens, rate: "0.01" }
  - { id: images, match: { usage_type: images }, unit: images, rate: "0.04" }
  - { id: requests, match: { usage_type: requests }, unit: requests, rate: "0.01" }
  - { id: servers, match: { usage_type: servers }, unit: servers, rate: "100" }
  - { id: domains, match: { usage_type: domains }, unit: domains, rate: "0.10" }
  - { id: users, match: { usage_type: users }, unit: users, rate: "1000" }
  - { id: disk, match: { usage_type: disk }, unit: GB, rate: "1" }
  - { id: link, match: { usage_type: link }, unit: Mbps, rate: "10000" }
terms: [{ name: standard }]
---
kind: TaxRates
catalogue: cloud
effective: 2025-06
rates:
  - { name: State tax, jurisdiction: US-CO, countries: [US], states: [CO], percent: "3" }
  - { name: City tax, jurisdiction: US-CO Denver, cities: [Denver], percent: "5", additional: true }
  - { name: No tax, percent: "0", treatment: out_of_scope }
---
# Serves only what an allowance, a credit or a top-up pays for.
kind: Plan
name: metered
catalogue: cloud
effective: 2025-06-01
allowances: [{ id: tokens, units: "500", prorate: none, keep_included: true }]
features: { large: true, projects: 5 }
caps: [{ id: prepaid, unfunded: "0" }]
---
# In July, a seat costs 1.00 a day up to five seats, and then 0.50.
kind: Plan
name: seats
catalogue: cloud
effective: 2025-06-01
fees:
  - id: seat
    period: month
    in: advance
    per_seat: true
    model: graduated
    tiers: [{ up_to: "5", amount: "31" }, { amount: "15.50" }]
---
# 2.00 a day in July.
kind: Plan
name: support
catalogue: cloud
effective: 2025-06-01
fees: [{ id: support, amount: "62", period: month, in: advance }]
---
kind: Hierarchy
customer: minimum
catalogue: cloud
cycles: { first: 2025-06, close: manual }
---
kind: Contract
customer: minimum
effective: 2025-06
clauses: [{ id: at-least, mechanism: minimum, amount: "100", payer: minimum }]
---
kind: Hierarchy
customer: committed
catalogue: cloud
cycles: { first: 2025-06, close: manual }
---
kind: Contract
customer: committed
effective: 2025-06
clauses: [{ id: programme, mechanism: commitment, years: ["1000"], until: 2025-08 }]
