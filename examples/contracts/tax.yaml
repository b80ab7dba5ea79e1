# A table of tax rates. Each bill line is taxed at the first rate that matches. Each service gets a tax line.
kind: Contract
customer: acme
effective: 2026-09
clauses:
  - id: vat
    mechanism: tax
    rates:
      - { name: VAT, jurisdiction: IE, scope: { region: eu-west-1 }, percent: "20" }
