# Who is billed with whom: one bill a cycle for each payer, here the root itself.
kind: Hierarchy
customer: acme
catalogue: quickstart
accounts:
  - { id: acme-web }
  - { id: acme-data }
cycles:
  first: 2026-09
  close: manual # until `reckoner cycles close`; `automatic` closes when the grace has passed
  grace: 5d # usage of a month that has ended still counts so long
