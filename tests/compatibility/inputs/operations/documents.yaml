# The only price list that starts before 2025.
kind: Catalogue
name: december
currency: EUR
effective: 2024-12
meters: [{ id: calls, service: api, usage_type: calls }]
skus: [{ id: calls, match: { service: api }, unit: calls, rate: "0.10" }]
terms: [{ name: standard }]
