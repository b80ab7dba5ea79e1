# 7.5% off both services, applied after tiered pricing.
kind: Contract
customer: lumen
effective: 2023-11
clauses:
  - id: both-services
    mechanism: percent
    kind: cross_service
    scope: { service: [prompt, completion] }
    percent: "7.5"
