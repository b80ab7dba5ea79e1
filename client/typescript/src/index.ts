// Send usage to Reckoner, and read estimates and bills.

export type * from "./api.js";
export { Denied, type AuthorizeOptions, type Authorization } from "./authorization.js";
export { Reckoner, type NewCustomer, type Settings, type SignupOptions } from "./client.js";
export { Customer, Estimate, type ProfileChanges, type SubscriptionOptions } from "./customer.js";
export { BufferFull, InvalidWebhook, ReckonerError, Unavailable } from "./errors.js";
export type { Logger } from "./log.js";
export type { OnRefused, RecordOptions, Refusal, Usage, UsageEvent } from "./record.js";
export type { Decimal, Documents, Instant, Int64, Quantity } from "./values.js";
export { verifyWebhook, type Webhook, type WebhookHeaders } from "./webhook.js";
