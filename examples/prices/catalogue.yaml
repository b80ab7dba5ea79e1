# Prices that look at the clock, at the year and at a subscription.
kind: Catalogue
name: prices
currency: EUR
effective: 2026-10

meters:
  # Named hours need meters that keep hours.
  - { id: compute, service: compute, usage_type: core-hours, bucket: hour }
  - { id: messages, service: messages, usage_type: messages, scale: 0 }
  - { id: mail, service: mail, usage_type: mails, scale: 0 }
  # Each record names the share of the month that its seats pay.
  - { id: seats, service: seats, usage_type: seats, aggregation: time_weighted, level: { records: share } }

skus:
  # Dear while Berlin works, cheap else. Summer time is kept: it ends on October 25, 2026.
  - id: compute-day
    match: { service: compute, hours: { zone: Europe/Berlin, at: [{ days: [mon, tue, wed, thu, fri], from: 8, to: 20 }] } }
    unit: core hours
    rate: "0.40"
  - id: compute-night
    match: { service: compute, hours: { zone: Europe/Berlin, except: [{ days: [mon, tue, wed, thu, fri], from: 8, to: 20 }] } }
    unit: core hours
    rate: "0.10"
  - { id: messages, match: { service: messages }, unit: messages, price: messages }
  - { id: mail, match: { service: mail }, unit: mails, price: mail }
  - { id: seats, match: { service: seats }, unit: seats, price: seats }

prices:
  # 1,000 a year are free, 10,000 more a year are dear; the ladder goes on from month to month.
  - id: messages
    model: graduated
    pool: { period: contract_year }
    free_units: "1000"
    tiers:
      - { up_to: "10000", rate: "0.01" }
      - { rate: "0.005" }
  # The first 10 seats are dear, in the order in which they come.
  - id: seats
    model: graduated
    prorate: ladder
    tiers:
      - { up_to: "10", rate: "3" }
      - { rate: "2" }
  # Who subscribes on a day of the month owes that part of the least.
  - { id: mail, model: per_unit, rate: "0.02", minimum: "31", prorate_limits: days }
