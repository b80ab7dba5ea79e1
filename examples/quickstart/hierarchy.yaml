# The accounts that are billed together. Each payer gets one bill per billing cycle. Here the root account is the only payer.
kind: Hierarchy
customer: acme
catalogue: quickstart
accounts:
  - { id: acme-web }
  - { id: acme-data }
cycles:
  first: 2026-09
  close: manual # a cycle stays open until you run `reckoner cycles close`; `automatic` closes it after the grace period
  grace: 5d # late usage is accepted for this long after the month ends
