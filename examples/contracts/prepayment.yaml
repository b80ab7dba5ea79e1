# A prepayment pays for charges at a discount: at 10% off, 900 covers 1,000 of charges. Any balance carries over to the next bill.
kind: Contract
customer: acme
effective: 2026-09
clauses:
  - id: advance
    mechanism: prepayment
    amount: "900"
    percent: "10"
