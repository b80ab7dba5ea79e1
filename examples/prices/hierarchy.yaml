# One payer, two linked accounts, one of them in a billing group.
kind: Hierarchy
customer: acme
catalogue: prices
groups: [lab]
accounts:
  - { id: acme-web }
  - { id: acme-lab, group: lab }
cycles: { first: 2026-10, close: manual }
