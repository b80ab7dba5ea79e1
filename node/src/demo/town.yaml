# What the demo's town sells. The months are filled in when it starts.
kind: Catalogue
name: cloud
currency: USD
effective: FIRST_MONTH
rounding: { tax: per_rate }
issuer:
  name: Example Cloud Ltd
  address: [12 Harbour Road, Dublin 2]
  country: IE
  tax_id: IE1234567T
  register: Company no. 123456
  payment: ["By transfer to IE29 AIBK 9311 5212 3456 78", "Please state the number of this invoice."]
services:
  - { id: compute, name: Compute, category: Compute }
  - { id: storage, name: Storage, category: Storage }
  - { id: gateway, name: Gateway, category: Networking }
  - { id: models, name: Language models, category: AI and Machine Learning }
  - { id: platform, name: Platform, category: Business Applications }
  - { id: db, name: Fast Database, category: Databases, seller: dbco }
meters:
  - { id: compute, service: compute, usage_type: cpu-hours, scale: 0, bucket: day }
  - { id: storage, service: storage, usage_type: gb-days, scale: 0, bucket: day }
  - { id: requests, service: gateway, usage_type: requests, scale: 0, bucket: day }
  - { id: transfer, service: gateway, usage_type: gb-out, scale: 0, bucket: day }
  - { id: tokens, service: models, usage_type: tokens, scale: 0, bucket: day }
  - { id: db, service: db, usage_type: db-hours, scale: 0, bucket: day }
  # Counted already, and without a price so far.
  - { id: gpu, service: compute, usage_type: gpu-hours, scale: 0, bucket: day }
skus:
  - { id: compute, name: Virtual CPUs, match: { usage_type: cpu-hours }, unit: Hours, rate: "0.042" }
  - { id: storage, name: Object storage, match: { service: storage }, unit: GB-Days, rate: "0.0007" }
  - id: requests
    name: API requests
    match: { usage_type: requests }
    unit: 1000000 Requests
    convert: { divide: "1000000" }
    rate: "0.40"
  - { id: transfer, name: Data transfer, match: { usage_type: gb-out }, unit: GB, price: transfer }
  - id: tokens
    name: Tokens
    match: { service: models }
    unit: 1000000 Tokens
    convert: { divide: "1000000" }
    rate: "2.50"
  - { id: db, name: Database hours, match: { service: db }, unit: Hours, rate: "0.25" }
prices:
  - id: transfer
    model: graduated
    tiers:
      - { up_to: "1024", rate: "0.09" }
      - { up_to: "10240", rate: "0.07" }
      - { rate: "0.05" }
terms:
  - name: standard
    retry: [3d, 15d]
    steps: [{ id: reminded, after: 4d }, { id: warned, after: 16d }, { id: suspended, after: 45d }]
self_service:
  plans: [team, business]
  max_seats: 200
  cancel: true
  credits: ["50", "200", "1000"]
  offers: [db]
  address: true
pools:
  - { id: free-transfer, units: "100", skus: [transfer] }
---
kind: Plan
name: team
catalogue: cloud
effective: FIRST_MONTH-01
fees:
  - { id: seat, name: Team seats, service: platform, amount: "12", period: month, in: advance, per_seat: true }
allowances:
  - { id: compute, units: "200", per_seat: true }
---
kind: Plan
name: business
catalogue: cloud
effective: FIRST_MONTH-01
fees:
  - { id: base, name: Business plan, service: platform, amount: "490", period: month, in: advance }
allowances:
  - { id: compute, units: "10000" }
