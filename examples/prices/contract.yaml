# A subscription that starts in the middle of a month, and a billing group that gets a pro forma bill with its own prices.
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
