# A percentage discount on lines selected by attribute: here, all usage in US regions. `*` matches any sequence of characters.
# `scope` also accepts `sku`, `usage_type`, `operation` and `attributes`. A line must match every field that you set.
kind: Contract
customer: acme
effective: 2026-09
clauses:
  - id: us-regions
    mechanism: percent
    kind: attribute
    percent: "5"
    scope: { region: "us-*" }
