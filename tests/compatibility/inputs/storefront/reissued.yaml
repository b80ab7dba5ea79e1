# The contract as it should have been from February on.
kind: Contract
customer: reissued
effective: 2025-02
clauses: [{ id: loyalty, mechanism: percent, kind: cross_service, percent: "10" }]
