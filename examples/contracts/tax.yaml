# Taxes by a table: the first row that matches a line counts, and each service has a tax line, rounded by itself.
kind: Contract
customer: acme
effective: 2026-09
clauses:
  - id: vat
    mechanism: tax
    rates:
      - { name: VAT, jurisdiction: IE, scope: { region: eu-west-1 }, percent: "20" }
