# The catalogue defines meters and prices. To check it without a server, run `reckoner validate -f quickstart/*.yaml`.
# Write quantities and prices as strings. Reckoner computes bills with exact decimals, never with floating-point numbers.
kind: Catalogue
name: quickstart
currency: USD
effective: 2026-09 # the first billing cycle of this catalogue version; cycles are calendar months in UTC

# Each usage record must match exactly one meter by service and usage type. Other records are rejected, never silently dropped.
meters:
  - { id: storage, service: storage, usage_type: byte-hours, scale: 0 }
  - { id: requests, service: gateway, usage_type: requests, scale: 0 }
  - { id: transfer, service: gateway, usage_type: bytes-out, scale: 0 }

# A SKU selects usage and gives it a unit and a price. Usage is stored as sent, such as in bytes, and converted once on the bill.
skus:
  - id: storage
    match: { service: storage }
    unit: GB-month
    convert: { divide: "1073741824", by_hours_of_cycle: true } # converts byte-hours to GB-months
    price: storage
  - id: requests
    match: { usage_type: requests }
    unit: million requests
    convert: { divide: "1000000" }
    rate: "0.40"
  - id: transfer
    match: { usage_type: bytes-out }
    unit: GB
    convert: { divide: "1073741824" }
    price: transfer

prices:
  # All of a customer's accounts share the tiers: 40 GB in one account and 30 GB in another are priced as 70 GB.
  - id: storage
    model: graduated
    tiers:
      - { up_to: "50", rate: "0.023" }
      - { rate: "0.021" }
  - id: transfer
    model: graduated
    tiers:
      - { up_to: "10240", rate: "0.09" }
      - { rate: "0.085" }

# A pool holds free units that several SKUs can share. Free units are deducted before the tiers apply.
pools:
  - { id: free-transfer, units: "100", skus: [transfer] }
