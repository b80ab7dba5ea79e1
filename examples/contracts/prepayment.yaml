# Money paid in advance settles charges at a discount: 900 at 10 percent cover charges of 1,000. What one bill leaves the next has.
kind: Contract
customer: acme
effective: 2026-09
clauses:
  - id: advance
    mechanism: prepayment
    amount: "900"
    percent: "10"
