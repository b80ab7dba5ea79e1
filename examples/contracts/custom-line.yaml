# A line by agreement, here one that gives something back.
kind: Contract
customer: acme
effective: 2026-09
clauses:
  - id: settlement
    mechanism: custom_line
    text: settlement of August's outage
    amount: "-40.20"
