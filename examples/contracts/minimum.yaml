# What is paid at the least: what is missing is a line of its own on the bill that closes the cycle.
kind: Contract
customer: acme
effective: 2026-09
clauses:
  - id: at-least
    mechanism: minimum
    amount: "2500"
