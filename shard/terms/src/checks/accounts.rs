//! Accounts and groups that a contract names as owners, bearers, subscribers and on bills of their own: they must
//! belong to its hierarchy. Those in scopes are patterns, and may come later: `unused_terms.rs`.

use std::fmt;

use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::id::{AccountId, GroupName};
use reckoner_core::base::problem::DocumentPath;

use crate::compile::Compiler;
use crate::document::{ClauseDocument, SubscriptionDocument};

impl Compiler<'_> {
    /// Tells who is named and does not belong to the hierarchy. Accounts never leave one, so whoever it has now is
    /// there in every fold.
    pub(crate) fn check_accounts(&mut self) {
        let (document, Some(hierarchy)) = (self.document, self.hierarchy) else { return };
        for (index, clause) in document.clauses.iter().enumerate() {
            let Some((field, account)) = named_by(clause) else { continue };
            let path = DocumentPath::top().key("clauses").index(index);
            self.check_account(format_args!("clause {}", clause.id()), (field, account), hierarchy, &path);
        }
        for (index, own) in document.pro_forma.iter().enumerate() {
            let (whom, path) = (format!("group {}", own.group), DocumentPath::top().key("pro_forma").index(index));
            if !hierarchy.groups().contains(&own.group) {
                let help = "add the group to `groups` in the hierarchy, and set `group` on its member accounts";
                let help =
                    self.spelling.help(own.group.as_str(), hierarchy.groups().iter().map(GroupName::as_str), help);
                let message = format!("hierarchy '{}' has no billing group '{}'", hierarchy.root, own.group);
                self.problems.error(&path.key("group"), message, help);
            }
            self.check_account(format_args!("{whom}"), ("account", &own.account), hierarchy, &path);
            for (index, line) in own.lines.iter().enumerate() {
                let Some(account) = &line.account else { continue };
                let path = path.key("lines").index(index);
                self.check_account(format_args!("{whom}"), ("account", account), hierarchy, &path);
            }
        }
        for (index, payer) in
            document.bill_to.iter().enumerate().filter_map(|(at, own)| Some((at, own.payer.as_ref()?)))
        {
            let path = DocumentPath::top().key("bill_to").index(index);
            self.check_account(format_args!("bill_to"), ("payer", payer), hierarchy, &path);
        }
        for account in document.sharing.iter().flat_map(|sharing| &sharing.off) {
            self.check_account(
                format_args!("sharing"),
                ("off", account),
                hierarchy,
                &DocumentPath::top().key("sharing"),
            );
        }
        self.check_subscribers();
    }

    pub(crate) fn check_subscribers(&mut self) {
        let Some(hierarchy) = self.hierarchy else { return };
        for (index, subscription) in self.entries.subscriptions.iter().enumerate() {
            self.check_subscriber(subscription, hierarchy, &DocumentPath::top().key("subscriptions").index(index));
        }
    }

    fn check_subscriber(&mut self, own: &SubscriptionDocument, hierarchy: &Hierarchy, path: &DocumentPath) {
        for (field, account) in [("account", &own.account), ("payer", &own.payer)] {
            if let Some(account) = account {
                self.check_account(format_args!("subscription {}", own.id), (field, account), hierarchy, path);
            }
        }
        if let Some(group) = own.group.as_ref().filter(|group| !hierarchy.groups().contains(group)) {
            let message = format!(
                "subscription {} refers to billing group '{group}', which does not exist in hierarchy '{}'",
                own.id, hierarchy.root
            );
            let help = "add the group to `groups` in the hierarchy; while the group is missing, the subscription's \
                        fee is charged to the payer's own account";
            let help = self.spelling.help(group.as_str(), hierarchy.groups().iter().map(GroupName::as_str), help);
            self.problems.warning(&path.key("group"), message, help);
        }
    }

    fn check_account(
        &mut self,
        whom: fmt::Arguments<'_>,
        (field, account): (&str, &AccountId),
        hierarchy: &Hierarchy,
        path: &DocumentPath,
    ) {
        let Some(payer) = hierarchy.payer_of(account, self.document.effective) else {
            let message = format!("{whom}: account '{account}' does not belong to hierarchy '{}'", hierarchy.root);
            let known = hierarchy.accounts().iter().map(|own| own.id.as_str());
            let help = "add the account to the hierarchy first, or use one of the hierarchy's accounts";
            let help = self.spelling.help(account.as_str(), known, help);
            return self.problems.error(&path.key(field), message, help);
        };
        if field == "payer" && payer != account {
            let message =
                format!("{whom}: account '{account}' is not a payer, because its charges are billed to '{payer}'");
            self.problems.warning(&path.key(field), message, format!("use '{payer}' as the payer"));
        }
    }
}

/// The account that a clause names, and in which field.
fn named_by(clause: &ClauseDocument) -> Option<(&'static str, &AccountId)> {
    let (field, account) = match clause {
        ClauseDocument::Credit(own) => ("account", &own.account),
        ClauseDocument::PercentFee(own) => ("account", &own.account),
        ClauseDocument::Fee(own) => ("account", &own.account),
        ClauseDocument::CustomLine(own) => ("account", &own.account),
        ClauseDocument::Commitment(own) => ("payer", &own.payer),
        ClauseDocument::Prepayment(own) => ("payer", &own.payer),
        ClauseDocument::UsageCommitment(own) => ("payer", &own.payer),
        ClauseDocument::Minimum(own) => ("payer", &own.payer),
        ClauseDocument::Currency(own) => ("payer", &own.payer),
        ClauseDocument::PrivateRate(_)
        | ClauseDocument::Percent(_)
        | ClauseDocument::Waiver(_)
        | ClauseDocument::Volume(_)
        | ClauseDocument::FixedDiscount(_)
        | ClauseDocument::Maximum(_)
        | ClauseDocument::Tax(_) => return None,
    };
    Some((field, account.as_ref()?))
}
