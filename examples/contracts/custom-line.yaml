# Adds an agreed line to the bill. The amount here is negative, so the line reduces the total.
kind: Contract
customer: acme
effective: 2026-09
clauses:
  - id: settlement
    mechanism: custom_line
    text: settlement of August's outage
    amount: "-40.20"
