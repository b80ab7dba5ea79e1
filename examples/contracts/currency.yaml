# Bills in euros. Everything is priced in the price list's dollars, and the total is converted once, at the latest rate that is in
# force when the cycle ends.
kind: Contract
customer: acme
effective: 2026-09
clauses:
  - id: euros
    mechanism: currency
    from: USD
    to: EUR
    rates:
      - { effective: 2026-08-31, rate: "0.91" }
      - { effective: 2026-09-30, rate: "0.92" }
