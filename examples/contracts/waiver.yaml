# Usage of one SKU earns free usage of another: each server hour includes 2,000 free requests. Requests of the same account are
# waived first, starting with the most expensive. Unused free requests expire at the end of the billing cycle.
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
