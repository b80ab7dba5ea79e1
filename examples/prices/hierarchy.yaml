# A customer with one paying account and two linked accounts. The account acme-lab belongs to the billing group `lab`.
kind: Hierarchy
customer: acme
catalogue: prices
groups: [lab]
accounts:
  - { id: acme-web }
  - { id: acme-lab, group: lab }
cycles: { first: 2026-10, close: manual }
