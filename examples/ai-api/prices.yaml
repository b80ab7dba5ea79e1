kind: Catalogue
name: ai
currency: USD
effective: 2026-01
issuer:
  name: Example AI Inc.
  address: [100 Market Street, San Francisco CA 94105]
  country: US
  payment_days: 0
  layout: compact
self_service: { plans: [free, pro], cancel: true, credits: ["10", "50"], address: true }
terms:
  - name: standard
    retry: [3d, 7d]
    steps: [{ id: reminded, after: 2d }, { id: suspended, after: 10d, deny: true }]
meters:
  - { id: input, service: llm, usage_type: input, scale: 0, attributes: [model, api_key] }
  - { id: cached, service: llm, usage_type: cached, scale: 0, attributes: [model, api_key] }
  - { id: output, service: llm, usage_type: output, scale: 0, attributes: [model, api_key] }
skus:
  - { id: small-input, match: { usage_type: input, attributes: { model: small } }, rate: "0.50", unit: 1M tokens, convert: { divide: "1000000" } }
  - { id: small-cached, match: { usage_type: cached, attributes: { model: small } }, rate: "0.05", unit: 1M tokens, convert: { divide: "1000000" } }
  - { id: small-output, match: { usage_type: output, attributes: { model: small } }, rate: "2.00", unit: 1M tokens, convert: { divide: "1000000" } }
  - { id: large-input, match: { usage_type: input, attributes: { model: large } }, rate: "3.00", unit: 1M tokens, convert: { divide: "1000000" } }
  - { id: large-cached, match: { usage_type: cached, attributes: { model: large } }, rate: "0.30", unit: 1M tokens, convert: { divide: "1000000" } }
  - { id: large-output, match: { usage_type: output, attributes: { model: large } }, rate: "15.00", unit: 1M tokens, convert: { divide: "1000000" } }
---
kind: Plan
name: free
catalogue: ai
effective: 2026-01-01
anchor: start
allowances:
  - { id: tokens, units: "1", skus: [small-input, small-cached, small-output] }
features: { small: true }
caps: [{ id: prepaid, unfunded: "0" }]
---
kind: Plan
name: pro
catalogue: ai
effective: 2026-01-01
anchor: start
fees:
  - { id: base, name: Pro plan, amount: "20", period: month, in: advance }
allowances:
  - { id: tokens, units: "10", skus: [small-input, small-cached, small-output] }
features: { small: true, large: true }
caps: [{ id: prepaid, unfunded: "0" }]
