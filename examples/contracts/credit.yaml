# A balance that bills use up. `stage: before` applies it before discounts across services, `after` once they are taken; a credit
# with `account` is used by that account first.
kind: Contract
customer: acme
effective: 2026-09
clauses:
  - id: lambda-promotion
    mechanism: credit
    stage: after
    scope: { service: AWSLambda }
    amount: "150"
    until: 2027-09 # first cycle in which it has expired
