# A credit balance that bills draw down. `stage: before` applies the credit before cross-service discounts, and `stage: after`
# applies it after them. If you set `account`, that account uses the credit first.
kind: Contract
customer: acme
effective: 2026-09
clauses:
  - id: lambda-promotion
    mechanism: credit
    stage: after
    scope: { service: AWSLambda }
    amount: "150"
    until: 2027-09 # the first billing cycle in which the credit can no longer be used
