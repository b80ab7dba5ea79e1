# The customer of docs/pricing/recipes.md: one account, and one bill a month.
kind: Hierarchy
customer: acme
catalogue: api
accounts:
  - { id: web }
cycles: { first: 2026-09, close: manual, grace: 5d }
