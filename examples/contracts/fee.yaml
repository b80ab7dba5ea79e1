# An amount a cycle that is agreed in this contract alone: three seats of an account manager.
kind: Contract
customer: acme
effective: 2026-09
clauses:
  - id: account-manager
    mechanism: fee
    service: Services
    amount: "25"
    quantity: "3"
