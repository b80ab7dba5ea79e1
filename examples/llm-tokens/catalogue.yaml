# Language model usage, metered in tokens and priced per million tokens. The prices are fictional.
kind: Catalogue
name: llm-tokens
currency: USD
effective: 2023-11
meters:
  - { id: input-tokens, service: prompt, usage_type: input-tokens, scale: 0 }
  - { id: output-tokens, service: completion, usage_type: output-tokens, scale: 0 }
skus:
  - { id: input-tokens, match: { usage_type: input-tokens }, unit: 1M tokens, convert: { divide: "1000000" }, price: input-tokens }
  - { id: output-tokens, match: { usage_type: output-tokens }, unit: 1M tokens, convert: { divide: "1000000" }, price: output-tokens }
prices:
  # Graduated tiers. For each meter, the usage of all six teams counts towards the same tiers.
  - id: input-tokens
    model: graduated
    tiers:
      - { up_to: "5", rate: "2.50" }
      - { up_to: "15", rate: "2.00" }
      - { rate: "1.50" }
  - id: output-tokens
    model: graduated
    tiers:
      - { up_to: "0.1", rate: "10.00" }
      - { up_to: "0.2", rate: "8.00" }
      - { rate: "6.00" }
