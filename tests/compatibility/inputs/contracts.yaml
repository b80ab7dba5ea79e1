kind: Contract
name: starter
clauses: [{ id: vat, mechanism: tax, rates: [{ name: VAT, percent: "20" }] }]
subscriptions: [{ id: support, fee: support }]
