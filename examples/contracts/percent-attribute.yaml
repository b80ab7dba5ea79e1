# A share off lines that are chosen by what they are: everything in the regions of the US. `*` stands for any run of
# characters; sku, usage_type, operation and attributes can be asked for as well, and all that are given must match.
kind: Contract
customer: acme
effective: 2026-09
clauses:
  - id: us-regions
    mechanism: percent
    kind: attribute
    percent: "5"
    scope: { region: "us-*" }
