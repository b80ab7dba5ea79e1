# 7.5 percent off both services, after the ladders.
kind: Contract
customer: lumen
effective: 2023-11
clauses:
  - id: both-services
    mechanism: percent
    kind: cross_service
    scope: { service: [prompt, completion] }
    percent: "7.5"
