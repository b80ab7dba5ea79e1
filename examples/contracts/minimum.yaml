# A minimum spend in each billing cycle. The cycle's final bill charges any shortfall on a separate line.
kind: Contract
customer: acme
effective: 2026-09
clauses:
  - id: at-least
    mechanism: minimum
    amount: "2500"
