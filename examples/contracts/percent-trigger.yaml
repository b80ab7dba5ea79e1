# A share off servers, earned by spending on something else: 10 percent once the family's storage and requests come to 1,000
# USD in the cycle. The bound is reached at 1,000 (bound: upper would ask for more than that); an estimate shows the
# discount from the moment on that the spend is there.
kind: Contract
customer: acme
effective: 2026-09
clauses:
  - id: servers-by-storage
    mechanism: percent
    kind: service
    percent: "10"
    scope: { service: AmazonEC2 }
    trigger:
      scope: { service: AmazonS3 }
      spend: "1000"
      per: customer
