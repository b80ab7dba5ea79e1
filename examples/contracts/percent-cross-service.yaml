# A share off everything but what is excluded: the last of the percentages, on what all the others left.
kind: Contract
customer: acme
effective: 2026-09
clauses:
  - id: programme
    mechanism: percent
    kind: cross_service
    percent: "9"
    exclude:
      - { service: AWSMarketplace }
