//! Unused terms of a contract, which would silently do nothing: scopes that match nothing, names in them that the
//! catalogue or the hierarchy does not have, clauses whose turn never comes. An account may join later, so most of it
//! is a warning. Where the catalogue or the hierarchy is not at hand, nothing is known of it and nothing said. Accounts
//! that own or bear something have to be there: `accounts.rs`.

use std::collections::BTreeMap;
use std::fmt::Arguments;

use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::problem::DocumentPath;
use reckoner_core::base::time::CycleId;
use reckoner_core::base::work::Work;
use reckoner_core::pricing::document::scope::ScopeDocument;
use reckoner_core::pricing::scope::Scope;
use reckoner_core::pricing::selector::{Pattern, PatternTexts};

use super::known_names::{KnownNames, Names, charged_service};
use crate::compile::Compiler;
use crate::document::{ClauseDocument, ContractDocument};

/// A name in a scope that nothing has.
struct UnknownName {
    path: DocumentPath,
    /// `service 'AmazonEC3'`.
    what: String,
    help: String,
}

impl Compiler<'_> {
    /// A scope that is ready for use. One that matches nothing of the catalogue is refused, for it is a mistake.
    pub(crate) fn scope(&mut self, id: &str, document: &ScopeDocument, path: &DocumentPath) -> Scope {
        self.scope_of(format_args!("clause {id}"), document, path)
    }

    /// What a clause leaves out, ready for use.
    pub(crate) fn exclude(&mut self, id: &str, documents: &[ScopeDocument], path: &DocumentPath) -> Vec<Scope> {
        let compile = |(index, document)| {
            self.scope_of(format_args!("an exclusion of clause {id}"), document, &path.key("exclude").index(index))
        };
        documents.iter().enumerate().map(compile).collect()
    }

    pub(crate) fn scope_of(&mut self, whose: Arguments<'_>, document: &ScopeDocument, path: &DocumentPath) -> Scope {
        // Most scopes are empty, and have no names to compile or look up.
        let (has_names, mut scope) = (*document != ScopeDocument::default(), Scope::default());
        if has_names {
            scope = Scope::compile(document, path, &mut self.problems);
            self.warn_of_members(whose, document, &scope, path);
        }
        let Some(catalogue) = self.catalogue else { return scope };

        let unknown = if has_names { self.unknown_usage(document, path) } else { Vec::new() };
        let is_charged = |clause| {
            let service = charged_service(clause);
            service.is_some_and(|service| scope.can_match_charge(service, clause.id(), self.work))
        };
        let matches =
            scope.reach(catalogue, self.work).next().is_some() || self.document.clauses.iter().any(is_charged);
        if matches || self.work.is_over() {
            for own in unknown {
                let message = format!(
                    "{whose} refers to {}, which does not match anything in catalogue {}",
                    own.what, catalogue.name
                );
                self.problems.warning(&own.path, message, own.help);
            }
            return scope;
        }
        let message =
            format!("{whose} can never match: catalogue {} has no priced usage in this scope", catalogue.name);
        match unknown.into_iter().next() {
            Some(name) => self.problems.error(&name.path, message, name.help),
            None => self.problems.error(path, message, "correct the names in the scope, or use * as a wildcard"),
        }
        scope
    }

    /// Warns of clauses, subscriptions and tax rates whose turn never comes, and of exclusive groups of one.
    pub(crate) fn warn_of_unused(&mut self) {
        let (document, top) = (self.document, DocumentPath::top());
        self.warn_of_late_starts(&document.clauses);

        // One pass finds unreachable tax rates, and collects the exclusive groups.
        let mut groups: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
        for (index, clause) in document.clauses.iter().enumerate() {
            let path = top.key("clauses").index(index);
            if let Some(group) = exclusive_group(clause) {
                groups.entry(group).or_default().push(index);
            }
            if let ClauseDocument::Tax(own) = clause
                && let Some(all) =
                    own.rates.iter().position(|rate| !rate.additional && rate.scope == ScopeDocument::default())
                && let Some((at, unused)) =
                    own.rates.iter().enumerate().skip(all + 1).find(|(_, rate)| !rate.additional)
            {
                let message = format!(
                    "tax rate {} of clause {} never applies, because the earlier rate {} matches every charge and only \
                     the first matching rate is used",
                    unused.name,
                    clause.id(),
                    own.rates[all].name
                );
                self.problems.warning(
                    &path.key("rates").index(at),
                    message,
                    "move the tax rate that has no `scope` to the end of `rates`",
                );
            }
        }

        // A group of one may be a misspelling of another group.
        for (group, members) in groups.iter().filter(|(_, members)| members.len() == 1) {
            let id = document.clauses[members[0]].id();
            let message =
                format!("clause {id} is the only clause in exclusive group {group}, so the group has no effect");
            let others = groups.keys().copied().filter(|other| other != group);
            let help = self.spelling.help(
                group,
                others,
                "set the same `exclusive_group` on all mutually exclusive clauses, or remove `exclusive_group` from \
                 this clause",
            );
            self.problems.warning(&top.key("clauses").index(members[0]).key("exclusive_group"), message, help);
        }
    }

    /// Warns of the `clauses` and the subscriptions that start after the contract ends.
    pub(crate) fn warn_of_late_starts(&mut self, clauses: &[ClauseDocument]) {
        let (Some(until), top) = (self.document.until, DocumentPath::top()) else { return };
        let ended = |from: CycleId| until <= from;
        for (index, clause) in clauses.iter().enumerate() {
            let path = top.key("clauses").index(index);
            if let Some(from) = clause.heading().effective.filter(|from| ended(from.first())) {
                let message =
                    format!("clause {} never applies, because it starts ({from}) after the contract ends", clause.id());
                self.problems.warning(&path.key("effective"), message, "start it earlier, or remove it");
            }
        }
        for (index, own) in self.entries.subscriptions.iter().enumerate().filter(|(_, own)| ended(own.from.cycle())) {
            let message = format!(
                "subscription {} never applies, because it starts ({}) after the contract ends",
                own.id, own.from
            );
            let path = top.key("subscriptions").index(index).key("from");
            self.problems.warning(&path, message, "start it earlier, or remove it");
        }
    }

    /// Names in a scope that the catalogue, or a clause's charge, does not have.
    fn unknown_usage(&self, document: &ScopeDocument, path: &DocumentPath) -> Vec<UnknownName> {
        let otherwise = "correct the name in the scope, or use * as a wildcard";
        let ScopeDocument { sku, service, usage_type, operation, region, .. } = document;
        let lists = [
            ("sku", sku),
            ("service", service),
            ("usage_type", usage_type),
            ("operation", operation),
            ("region", region),
        ];
        let mut unknown = self.unknown_in(lists, path, otherwise);

        let Some((known, all)) = self.known().and_then(|known| Some((known, known.attributes.as_ref()?))) else {
            return unknown;
        };
        for (name, texts) in &document.attributes {
            let path = path.key("attributes").key(name);
            let Some(values) = all.get(name.as_str()) else {
                let help = self.spelling.help(
                    name,
                    all.keys().copied(),
                    "in the scope's `attributes`, use only attribute names that the catalogue's meters declare",
                );
                unknown.push(UnknownName { path, what: format!("attribute {name}"), help });
                continue;
            };
            unknown.extend(self.unknown_of(&format!("attribute {name}"), texts, values, known, &path, otherwise));
        }
        unknown
    }

    fn unknown_in<const N: usize>(
        &self,
        lists: [(&'static str, &PatternTexts); N],
        path: &DocumentPath,
        otherwise: &str,
    ) -> Vec<UnknownName> {
        let Some(known) = self.known() else { return Vec::new() };
        let of_field = |(field, texts): (&'static str, &PatternTexts)| {
            let names = known.fields.get(field).filter(|_| !texts.is_empty());
            names.map(|names| self.unknown_of(field, texts, names, known, &path.key(field), otherwise))
        };
        lists.into_iter().filter_map(of_field).flatten().collect()
    }

    fn unknown_of(
        &self,
        kind: &str,
        texts: &PatternTexts,
        names: &Names<'_>,
        known: &KnownNames<'_>,
        path: &DocumentPath,
        otherwise: &str,
    ) -> Vec<UnknownName> {
        // What is no pattern was told where the scope was compiled.
        let is_unknown = |text: &str| Pattern::new("name", text).is_ok_and(|own| !names.has(&own, &known.work));
        let unknown = texts.0.iter().enumerate().filter(|(_, text)| is_unknown(text));
        let told = unknown.map(|(index, text)| UnknownName {
            path: if texts.0.len() == 1 { path.clone() } else { path.index(index) },
            what: format!("{kind} '{text}'"),
            help: self.spelling.help(text, names.exact.iter().copied(), otherwise),
        });
        told.collect()
    }

    /// Warns of accounts, groups and payers that the hierarchy does not have, or not together.
    fn warn_of_members(&mut self, whose: Arguments<'_>, document: &ScopeDocument, scope: &Scope, path: &DocumentPath) {
        let Some((hierarchy, known)) = self.hierarchy.zip(self.known()) else { return };
        let lists = [("account", &document.account), ("group", &document.group), ("payer", &document.payer)];
        let unknown = self.unknown_in(
            lists,
            path,
            "correct the name in the scope, or add the account, billing group or payer to the hierarchy; until then, \
             the name matches no charges",
        );
        if unknown.is_empty() && !has_members(scope, hierarchy, self.document, &known.work) {
            let message = format!(
                "{whose} matches no account in hierarchy '{}', because no account has that combination of `account`, \
                 `group` and `payer`",
                hierarchy.root
            );
            self.problems.warning(path, message, "check each account's billing group and payer");
        }
        for own in unknown {
            let message = format!(
                "{whose} refers to {}, which does not match anything in hierarchy '{}'",
                own.what, hierarchy.root
            );
            self.problems.warning(&own.path, message, own.help);
        }
    }
}

/// Whether an account is in all of a scope's lists of who used something. True also where `work` is over.
fn has_members(scope: &Scope, hierarchy: &Hierarchy, document: &ContractDocument, work: &Work) -> bool {
    let cycle = document.effective;
    if !scope.joins_members() || !document.pro_forma.is_empty() {
        return true;
    }
    let mut accounts = hierarchy.accounts().iter().take_while(|_| work.step());
    let found = accounts.any(|account| {
        let group = hierarchy.group_at(account, cycle).map_or("", |group| group.as_str());
        scope.matches_member(account.id.as_str(), group, hierarchy.payer_at(account, cycle).as_str())
    });
    found || work.is_over()
}

fn exclusive_group(clause: &ClauseDocument) -> Option<&str> {
    match clause {
        ClauseDocument::PrivateRate(own) => own.exclusive_group.as_deref(),
        ClauseDocument::Percent(own) => own.exclusive_group.as_deref(),
        _ => None,
    }
}

#[cfg(test)]
#[path = "unused_terms_test.rs"]
mod tests;
