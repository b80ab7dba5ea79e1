# Bills the customer in euros. Charges are priced in the catalogue's currency, USD. The total is then converted once, at the
# exchange rate in effect when the billing cycle ends.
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
