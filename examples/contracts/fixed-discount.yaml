# An amount off, divided over the lines that it is taken off. `lasting: true` would keep for later bills what one bill leaves.
kind: Contract
customer: acme
effective: 2026-09
clauses:
  - id: welcome
    mechanism: fixed_discount
    kind: service
    scope: { service: AmazonEC2 }
    amount: "50"
