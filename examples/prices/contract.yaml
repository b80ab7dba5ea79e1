# A subscription that begins within a month, and a group that is shown prices of its own.
kind: Contract
customer: acme
effective: 2026-10
subscriptions:
  - { id: mail, account: acme-web, sku: mail, from: 2026-10-17 }
pro_forma:
  - group: lab
    account: acme-lab
    rules:
      - { id: margin, scope: { service: compute }, markup: "20" }
    lines:
      - { id: desk, text: desk in the laboratory, amount: "5" }
