# A company with an account for each of its six teams. All six accounts appear on one bill.
kind: Hierarchy
customer: lumen
catalogue: llm-tokens
accounts:
  - { id: chat }
  - { id: search }
  - { id: code-review }
  - { id: support }
  - { id: docs }
  - { id: batch }
cycles:
  first: 2023-11
  close: manual
