# A customer from a document is closed by itself, and not in bulk.
kind: Hierarchy
customer: closing-single
catalogue: december
cycles: { first: 2024-12, close: manual }
