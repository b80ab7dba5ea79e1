# A fixed fee in each billing cycle, defined in the contract instead of the catalogue: three account manager seats at 25 each.
kind: Contract
customer: acme
effective: 2026-09
clauses:
  - id: account-manager
    mechanism: fee
    service: Services
    amount: "25"
    quantity: "3"
