# A customer with one paying account and two linked accounts.
kind: Hierarchy
customer: acme
catalogue: contracts
accounts:
  - { id: acme-data }
  - { id: acme-web }
cycles: { first: 2026-09, close: manual }
