//! The four kinds of clause that calls grant. Their other fields have the same defaults as in a file.

use reckoner_core::base::time::CycleOrDay;
use reckoner_core::pricing::document::scope::ScopeDocument;
use reckoner_core::pricing::selector::PatternTexts;

use crate::changes::grants::AutoTopUpDocument;
use crate::document::ClauseDocument;
use crate::document::clause::{
    CreditDocument, CreditStage, FixedDiscountDocument, PercentDocument, PercentKind, PrepaymentDocument,
};
use crate::document::scope::{Per, PercentBase};

/// A credit, a coupon or a prepayment with the terms that a call can set.
#[derive(Clone)]
pub(crate) struct CallClause {
    pub id: String,
    pub text: Option<String>,
    pub effective: Option<CycleOrDay>,
    pub until: Option<CycleOrDay>,
    pub kind: CallKind,
}

#[derive(Clone)]
pub(crate) enum CallKind {
    Credit {
        amount: String,
        stage: CreditStage,
    },
    PercentOff(String),
    AmountOff(String),
    /// It has only the amount of its top-ups. Without `services` it pays for everything.
    Prepayment {
        services: Vec<String>,
        rule: Option<AutoTopUpDocument>,
        usage_only: bool,
        wallet: Option<String>,
    },
}

impl CallClause {
    /// `None` if a file has given the clause terms that no call can set.
    pub fn of(clause: &ClauseDocument) -> Option<CallClause> {
        let kind = match clause {
            ClauseDocument::Credit(credit) => CallKind::Credit { amount: credit.amount.clone(), stage: credit.stage },
            ClauseDocument::Percent(coupon) => CallKind::PercentOff(coupon.percent.clone()),
            ClauseDocument::FixedDiscount(coupon) => CallKind::AmountOff(coupon.amount.clone()),
            ClauseDocument::Prepayment(terms) => CallKind::Prepayment {
                services: terms.scope.service.0.clone(),
                rule: terms.auto_top_up.clone(),
                usage_only: terms.usage_only,
                wallet: terms.wallet.clone(),
            },
            _ => return None,
        };
        let heading = clause.heading();
        let (id, text) = (heading.id.to_owned(), heading.text.map(str::to_owned));
        let call = CallClause { id, text, effective: heading.effective, until: heading.until, kind };
        (call.clone().into_clause() == *clause).then_some(call)
    }

    pub fn into_clause(self) -> ClauseDocument {
        let CallClause { id, text, effective, until, kind } = self;
        let (scope, exclude) = (ScopeDocument::default(), Vec::new());
        match kind {
            CallKind::Credit { amount, stage } => ClauseDocument::Credit(CreditDocument {
                id,
                text,
                effective,
                until,
                stage,
                scope,
                exclude,
                amount,
                account: None,
                sharing: true,
                priority: 0,
            }),
            CallKind::PercentOff(percent) => ClauseDocument::Percent(PercentDocument {
                id,
                text,
                effective,
                until,
                kind: PercentKind::CrossService,
                scope,
                percent,
                base: PercentBase::default(),
                exclude,
                trigger: None,
                exclusive_group: None,
            }),
            CallKind::AmountOff(amount) => ClauseDocument::FixedDiscount(FixedDiscountDocument {
                id,
                text,
                effective,
                until,
                kind: PercentKind::CrossService,
                scope,
                exclude,
                amount,
                lasting: false,
                per: Per::Customer,
            }),
            CallKind::Prepayment { services, rule, usage_only, wallet } => {
                ClauseDocument::Prepayment(PrepaymentDocument {
                    id,
                    text,
                    effective,
                    until,
                    scope: ScopeDocument { service: PatternTexts(services), ..scope },
                    exclude,
                    amount: "0".to_owned(),
                    percent: "0".to_owned(),
                    purchase: true,
                    auto_top_up: rule,
                    payer: None,
                    service: wallet.clone(),
                    usage_only,
                    wallet,
                })
            }
        }
    }
}
