# Prices that depend on the time of day, on usage over the contract year, and on the length of a subscription.
kind: Catalogue
name: prices
currency: EUR
effective: 2026-10

meters:
  # Pricing by time of day requires a meter that stores usage by the hour (`bucket: hour`).
  - { id: compute, service: compute, usage_type: core-hours, bucket: hour }
  - { id: messages, service: messages, usage_type: messages, scale: 0 }
  - { id: mail, service: mail, usage_type: mails, scale: 0 }
  # Each usage record states the fraction of the month for which its seats are charged.
  - { id: seats, service: seats, usage_type: seats, aggregation: time_weighted, level: { records: share } }

skus:
  # Compute costs more during Berlin working hours. The hours follow daylight saving time, which ends on 25 October 2026.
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
  # In each contract year, 1,000 messages are free and the next 10,000 cost the higher rate. The tiers do not reset each month.
  - id: messages
    model: graduated
    pool: { period: contract_year }
    free_units: "1000"
    tiers:
      - { up_to: "10000", rate: "0.01" }
      - { rate: "0.005" }
  # The first 10 seats cost the higher rate. Seats fill the tiers in the order in which they are added.
  - id: seats
    model: graduated
    prorate: ladder
    tiers:
      - { up_to: "10", rate: "3" }
      - { rate: "2" }
  # If a subscription starts during the month, the `minimum` is prorated by days.
  - { id: mail, model: per_unit, rate: "0.02", minimum: "31" }
