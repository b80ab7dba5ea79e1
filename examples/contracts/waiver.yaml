# Use of one thing makes another free: each server hour entitles to 2,000 requests. Those of the same account come first, the
# dearest first; what is not used in the cycle lapses.
kind: Contract
customer: acme
effective: 2026-09
clauses:
  - id: requests-with-servers
    mechanism: waiver
    source: { sku: m5-large }
    target: { sku: requests }
    source_units: "1"
    target_units: "2000"
