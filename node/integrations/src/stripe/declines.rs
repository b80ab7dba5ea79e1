//! Classifies Stripe's errors. Only an error about the card is the payer's decline. Any other error, including one
//! that Stripe adds later, is the merchant's to solve.

use serde_json::Value;

use crate::provider::{AUTHENTICATION_REQUIRED, Answer, RefusalClass};

/// Declines after which the same card must not be charged again.
const HARD_DECLINES: [&str; 15] = [
    "card_not_supported",
    "expired_card",
    "expired_payment_method",
    "fraudulent",
    "incorrect_number",
    "invalid_account",
    "lost_card",
    "merchant_blacklist",
    "pickup_card",
    "restricted_card",
    "revocation_of_all_authorizations",
    "revocation_of_authorization",
    "stolen_card",
    "stop_payment_order",
    "transaction_not_allowed",
];

/// Codes that concern the card, even if the error's type is not `card_error`.
const SOFT_DECLINES: [&str; 8] = [
    "card_decline_rate_limit_exceeded",
    "card_declined",
    "india_recurring_payment_mandate_canceled",
    "insufficient_funds",
    "payment_intent_mandate_invalid",
    "payment_intent_payment_attempt_failed",
    "payment_method_customer_decline",
    "payment_method_provider_decline",
];

/// The cardholder has to pass 3-D Secure.
const AUTHENTICATION_CODES: [&str; 4] = [
    AUTHENTICATION_REQUIRED,
    "authentication_failure",
    "payment_intent_action_required",
    "payment_intent_authentication_failure",
];

/// Codes that concern the account or its mode, even if the error's type is `card_error`.
const MERCHANT_CODES: [&str; 8] = [
    "amount_too_large",
    "charge_exceeds_source_limit",
    "charge_exceeds_transaction_limit",
    "live_mode_test_card",
    "missing",
    "test_mode_live_card",
    "testmode_charges_only",
    "testmode_decline",
];

/// The request has met another one, and a new attempt can follow at once.
const CONFLICT_CODES: [&str; 3] = ["lock_timeout", "payment_intent_unexpected_state", "rate_limit"];

/// The outcome that an `error` object stands for.
pub fn refusal_of(error: &Value) -> Answer {
    let codes @ [decline_code, _, kind] =
        ["decline_code", "code", "type"].map(|field| error[field].as_str().unwrap_or_default());
    let code = codes.into_iter().find(|code| !code.is_empty()).unwrap_or_default();
    let is_among = |list: &[&str]| codes.iter().any(|code| list.contains(code));
    let class = match code {
        _ if is_among(&AUTHENTICATION_CODES) => return Answer::refused(RefusalClass::Soft, AUTHENTICATION_REQUIRED),
        "amount_too_small" => RefusalClass::Minimum,
        _ if is_among(&MERCHANT_CODES) => RefusalClass::Merchant,
        _ if is_among(&CONFLICT_CODES) => RefusalClass::Lost,
        _ if HARD_DECLINES.contains(&code) || error["advice_code"] == "do_not_try_again" => RefusalClass::Hard,
        _ if kind == "card_error" || !decline_code.is_empty() || is_among(&SOFT_DECLINES) => RefusalClass::Soft,
        _ => RefusalClass::Merchant,
    };
    Answer::refused(class, code)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_an_error_about_the_card_is_a_decline() {
        use RefusalClass::*;
        const REQUEST: &str = "invalid_request_error";
        for (kind, code, decline_code, class, stated) in [
            ("card_error", "card_declined", "do_not_honor", Soft, "do_not_honor"),
            ("card_error", "card_declined", "invalid_amount", Soft, "invalid_amount"),
            ("card_error", "incorrect_cvc", "", Soft, "incorrect_cvc"),
            ("card_error", "card_declined", "stolen_card", Hard, "stolen_card"),
            ("card_error", "expired_card", "", Hard, "expired_card"),
            ("card_error", "card_declined", "authentication_required", Soft, AUTHENTICATION_REQUIRED),
            ("card_error", "card_declined", "test_mode_live_card", Merchant, "test_mode_live_card"),
            ("card_error", "charge_exceeds_source_limit", "", Merchant, "charge_exceeds_source_limit"),
            (REQUEST, "payment_intent_authentication_failure", "", Soft, AUTHENTICATION_REQUIRED),
            (REQUEST, "payment_method_provider_decline", "", Soft, "payment_method_provider_decline"),
            (REQUEST, "amount_too_small", "", Minimum, "amount_too_small"),
            (REQUEST, "payment_intent_unexpected_state", "", Lost, "payment_intent_unexpected_state"),
            (REQUEST, "testmode_charges_only", "", Merchant, "testmode_charges_only"),
            (REQUEST, "account_invalid", "", Merchant, "account_invalid"),
            (REQUEST, "amount_too_large", "", Merchant, "amount_too_large"),
            (REQUEST, "livemode_mismatch", "", Merchant, "livemode_mismatch"),
            (REQUEST, "parameter_unknown", "", Merchant, "parameter_unknown"),
            (REQUEST, "payment_method_unactivated", "", Merchant, "payment_method_unactivated"),
            (REQUEST, "resource_missing", "", Merchant, "resource_missing"),
            (REQUEST, "", "", Merchant, REQUEST),
            ("api_error", "", "", Merchant, "api_error"),
        ] {
            let error = json!({"type": kind, "code": code, "decline_code": decline_code});
            assert_eq!(refusal_of(&error), Answer::refused(class, stated), "{error}");
        }
    }
}
