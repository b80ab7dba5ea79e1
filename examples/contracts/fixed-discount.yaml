# A fixed amount off, divided among the matching bill lines. Set `lasting: true` to carry any unused amount over to later bills.
kind: Contract
customer: acme
effective: 2026-09
clauses:
  - id: welcome
    mechanism: fixed_discount
    kind: service
    scope: { service: AmazonEC2 }
    amount: "50"
