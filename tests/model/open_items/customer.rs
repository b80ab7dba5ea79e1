//! One customer in 2025, with the work that a node does around the state machine.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use reckoner_bills::machine::Machine;
use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::Refusal;
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::placement::slot_of;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::usage::correction::RecordReference;
use reckoner_core::usage::segment_writer::{Head, HeadMode, PackedRecord, Writer};
use reckoner_core::usage::series::SeriesKey;
use reckoner_model::journal::{invoice, transaction};
use reckoner_rating::adjustments::refund::refund_under;
use reckoner_rating::body::bill::{BillBody, postings};
use reckoner_rating::body::codec::{body_hash, decode, encode};
use reckoner_rating::invoicing::cycle::BillHash;
use reckoner_rating::invoicing::kind::{Cause, CreditedUsage, Refund, Void};
use reckoner_render::invoice::issued::{Invoice, Seller};
use reckoner_shard::machine::authorization::quote::Quote;
use reckoner_shard::machine::authorization::rater::Rater;
use reckoner_shard::machine::command::{BilledRoot, Command, CommandOutcome};
use reckoner_shard::machine::customers::amendment::{NO_CONTRACT, SubscriptionRequest};
use reckoner_shard::machine::invoicing::billing_runs::UsageSelection;
use reckoner_shard::machine::invoicing::fold_source::FoldSource;
use reckoner_shard::machine::query::View;
use reckoner_terms::changes::grant_request::{Benefit, ClauseGrant, GrantRequest};
use reckoner_terms::changes::request::ChangeRequest;
use serde_json::{Value, json};

use crate::documents::{catalogue, read};

static CATALOGUE: LazyLock<Arc<Catalogue>> = LazyLock::new(|| Catalogue::compile(&read(&catalogue())).unwrap().into());

pub struct Customer {
    pub machine: Machine,
    /// In the order of their numbers, which start at 1.
    pub documents: Vec<BillBody>,
    /// The debits of the exported journal, by account.
    pub accounts: BTreeMap<String, i128>,
    /// Each action, with the number of documents before it.
    log: Vec<(usize, String)>,
    positions: BTreeMap<Hash, usize>,
}

fn root() -> AccountId {
    AccountId::new("acme").unwrap()
}

impl Customer {
    pub fn new(version: u32, clauses: &[Value]) -> Customer {
        Customer::under(CATALOGUE.clone(), version, clauses)
    }

    /// The catalogue must have the meters of the usual one.
    pub fn under(catalogue: Arc<Catalogue>, version: u32, clauses: &[Value]) -> Customer {
        let mut machine = Machine::under(version, "2025-01-01".parse().unwrap(), 1 << 20);
        machine.activate_compiled(catalogue);
        let cycles = json!({ "first": "2025-01", "close": "manual" });
        machine.put_hierarchy(
            &read(&json!({ "kind": "Hierarchy", "customer": "acme", "catalogue": "app", "cycles": cycles })),
            "",
        );
        machine.put_contract(
            &read(&json!({ "kind": "Contract", "customer": "acme", "effective": "2025-01", "clauses": clauses })),
            "",
        );
        let (documents, accounts, positions) = Default::default();
        Customer {
            machine,
            documents,
            accounts,
            log: vec![(0, format!("version {version}: {}", json!(clauses)))],
            positions,
        }
    }

    /// Moves the clock to a day of the running cycle.
    pub fn on(&mut self, day: u32) -> &mut Customer {
        self.machine.stamp = format!("{}-{day:02}", self.cycle()).parse().unwrap();
        self
    }

    pub fn cycle(&self) -> CycleId {
        self.machine.stamp.cycle()
    }

    pub fn total(&self) -> Money {
        Money(self.documents.iter().map(|body| body.payable.0).sum())
    }

    pub fn upgrade(&mut self, version: u32) {
        self.record(format!("upgrade to {version}"));
        self.machine.done(Command::UpgradeStateMachine { version });
    }

    pub fn uses(&mut self, service: &str, units: i128) -> &mut Customer {
        self.used(self.machine.stamp, service, units)
    }

    /// Usage in a closed cycle is billed at once. Negative units take usage back.
    pub fn used(&mut self, start: Timestamp, service: &str, units: i128) -> &mut Customer {
        let (id, mut writer) = (self.record(format!("{units} of {service} on {start}")), Writer::new());
        writer.segment(&Head { slot: slot_of("acme"), generation: 0, producer: "app", mode: HeadMode::ById });
        let scale =
            CATALOGUE.meter(CATALOGUE.meter_of(service, service, "", "", &[] as &[(String, String)]).unwrap()).scale;
        let series = writer.define(&SeriesKey::new(root(), service, service, "", "", Vec::new()), scale);
        let earlier = RecordReference { id: b"earlier", was: "1e12".parse().ok(), ..Default::default() }.encode();
        let (quantity, corrects) = (units * 10_i128.pow(scale), if units < 0 { earlier.as_bytes() } else { &[] });
        writer.push(&PackedRecord {
            series,
            number: 0,
            id: id.as_bytes(),
            quantity,
            start,
            end: None,
            amount: None,
            corrects,
        });
        let verdict = self.machine.usage(&writer.finish());
        assert!(!format!("{verdict:?}").contains("Refusal"), "{verdict:?}");
        if start.cycle() < self.cycle() {
            self.run(start.cycle(), Cause::Decided(CreditedUsage::Separate));
        }
        self
    }

    /// Starts a subscription today, or changes it. `null` ends it. Returns whether the request was accepted.
    pub fn subscribe(&mut self, id: &str, fields: Value) -> bool {
        self.record(format!("subscription {id}: {fields}"));
        let request = self.request(id, fields);
        if self.change(ChangeRequest::Subscription(request)).is_err() {
            return false;
        }
        self.run(self.cycle(), Cause::Purchases);
        true
    }

    /// The preview of [`Customer::subscribe`]. `None` if the request is rejected.
    pub fn quote(&mut self, id: &str, fields: Value) -> Option<Quote> {
        let (request, cycle) = (ChangeRequest::Subscription(self.request(id, fields)), self.cycle());
        let ((source, earlier), view) = (self.source(cycle), self.view());
        let proposal = view.propose(&root(), (request, &[]), cycle, &self.machine.store).ok()?;
        let (rater, now) = (Rater::of(&source, &earlier, self.machine.stamp), self.machine.stamp);
        Some(rater.quote(proposal.contract(), &earlier, (proposal.subject(), now)).unwrap())
    }

    /// The warnings of a coupon that is not granted.
    pub fn coupon_warnings(&mut self, benefit: Benefit, months: Option<u32>) -> Vec<String> {
        let grant = ClauseGrant {
            id: "coupon".to_owned(),
            text: None,
            benefit,
            effective: Some(self.cycle()),
            months,
            requested_at: None,
        };
        let request = ChangeRequest::Grant(GrantRequest::Clause(grant));
        let proposal = self.view().propose(&root(), (request, &[]), self.cycle(), &self.machine.store).unwrap();
        proposal.warnings.iter().map(ToString::to_string).collect()
    }

    pub fn grant(&mut self, benefit: Benefit, months: Option<u32>) -> &mut Customer {
        let id = self.record(format!("{benefit:?} for {months:?} months"));
        let (effective, requested_at) = (Some(self.cycle()), Some(self.machine.stamp));
        self.amend(&GrantRequest::Clause(ClauseGrant { id, text: None, benefit, effective, months, requested_at }));
        self
    }

    /// Returns the sum of its invoices.
    pub fn top_up(&mut self, amount: &str) -> Money {
        self.run(self.cycle(), Cause::Purchases);
        let (id, before) = (self.record(format!("top-up of {amount}")), self.total());
        self.amend(&GrantRequest::TopUp {
            id,
            prepayment: None,
            amount: amount.parse().unwrap(),
            is_automatic: false,
            expires_after: None,
        });
        self.run(self.cycle(), Cause::Purchases);
        Money(self.total().0 - before.0)
    }

    /// The sum of all credits and prepayments that are left.
    pub fn balance(&mut self) -> Money {
        let (mut source, documents) = self.source(self.cycle());
        let now = self.machine.stamp;
        let left = |source: &FoldSource, documents: &[BillBody]| {
            let wallets = Rater::of(source, documents, now).watched_wallets().unwrap();
            let clauses = &source.contract.as_ref().unwrap().contract.clauses;
            Vec::from_iter(clauses.iter().filter_map(|clause| wallets.left(clause)))
        };
        let after_all_bills = left(&source, &documents);
        source.narrow_to_balances(&self.view().cycles(&root()).unwrap());
        let needed = self.bodies(source.earlier.iter().map(|bill| bill.body_hash));
        assert_eq!(left(&source, &needed), after_all_bills, "the recorded draws give another balance than the bills");
        Money(after_all_bills.iter().map(|left| left.0).sum())
    }

    /// The balance of the receivables ledger.
    pub fn owed(&mut self) -> Money {
        let books = self.view().payers(&root(), Some(&root()), (&self.machine.store, self.machine.stamp)).unwrap();
        books[0].payer.ledger.balance(CATALOGUE.currency)
    }

    /// The newest contract with another first clause.
    pub fn contract_with(&mut self, clause: Value) -> Value {
        self.record(format!("contract with {clause}"));
        let mut contract: Value =
            serde_json::from_slice(&self.view().contracts(&root()).unwrap().last().unwrap().json()).unwrap();
        contract["clauses"][0] = clause;
        contract
    }

    pub fn interim(&mut self) -> Money {
        self.record("interim bill".to_owned());
        self.run(self.cycle(), Cause::Asked)
    }

    /// Closes the running cycle, whose estimate must be its bill, and archives the old ones.
    pub fn close(&mut self) -> Money {
        self.record("close".to_owned());
        let (cycle, count, before) = (self.cycle(), self.documents.len(), self.total());
        let estimate = self.estimate(cycle);
        self.machine.stamp = cycle.end();
        self.machine.cut(&root(), cycle);
        self.bill(cycle);
        assert!(self.documents[count..] == estimate, "the bill differs from its estimate");
        self.machine.archive_cycles(&root());
        Money(self.total().0 - before.0)
    }

    pub fn estimate(&mut self, cycle: CycleId) -> Vec<BillBody> {
        let (source, earlier) = self.source(cycle);
        source.bills(&earlier).unwrap()
    }

    /// Returns the credited amount.
    pub fn credit(&mut self, number: usize, amount: &str, service: Option<&str>) -> Money {
        let reference = self.record(format!("credit note of {amount} for {service:?} on {number}"));
        let (amount, reason, service) = (amount.parse().unwrap(), "goodwill".to_owned(), service.map(str::to_owned));
        let refund = Refund {
            payer: root(),
            number: number as u64,
            amount,
            reason,
            reference,
            line: None,
            service,
            unspent: Vec::new(),
        };
        -self.run(self.documents[number - 1].cycle, Cause::Refund(refund))
    }

    /// Returns the change of the total.
    pub fn void(&mut self, number: usize, contract: Option<Value>) -> Money {
        self.record(format!("void of {number}"));
        let contract = contract.map(|contract| contract.to_string().into_bytes());
        let void = Void { contract, ..Void::new(root(), number as u64, "wrong address".to_owned()) };
        self.run(self.documents[number - 1].cycle, Cause::Void(void))
    }

    /// The numbers of the bills that can be credited or voided.
    pub fn bills(&self) -> Vec<usize> {
        let voids = self.documents.iter().filter(|body| body.is_void());
        let voided = Vec::from_iter(voids.filter_map(|body| Some(body.refund.as_ref()?.number as usize)));
        (1..=self.documents.len())
            .filter(|number| self.documents[number - 1].refund.is_none() && !voided.contains(number))
            .collect()
    }

    pub fn invoice(&self, body: &BillBody) -> Invoice {
        let credited = body.refund.as_ref().map(|refund| self.invoice(&self.documents[refund.number as usize - 1]));
        Invoice { refunds: credited.map(Box::new), ..invoice(body, None) }
    }

    /// A bill as it is printed, under the newest contract.
    pub fn printed(&mut self, number: usize, catalogue: &Value) -> Invoice {
        let contract = serde_json::from_slice(&self.view().contracts(&root()).unwrap().last().unwrap().json());
        let (seller, contract) = (Arc::new(Seller::of(read(catalogue))), Some(Arc::new(contract.unwrap())));
        Invoice { seller, contract, ..self.invoice(&self.documents[number - 1]) }
    }

    fn request(&self, id: &str, mut fields: Value) -> SubscriptionRequest {
        let today = self.machine.stamp;
        if fields.is_null() {
            return SubscriptionRequest::End(id.to_owned(), today);
        }
        fields["from"] = json!(today.date().to_string());
        if fields["at_once"].is_boolean() {
            fields["id"] = json!(id);
            return SubscriptionRequest::Start(read(&fields));
        }
        if fields["trial_until"].is_null() {
            fields["settle"] = json!("time");
        }
        SubscriptionRequest::Change(id.to_owned(), read(&fields))
    }

    /// Logs an action, and returns an id for it.
    fn record(&mut self, action: String) -> String {
        self.log.push((self.documents.len(), format!("{}: {action}", self.machine.stamp.date())));
        format!("id{}", self.log.len())
    }

    fn view(&mut self) -> View {
        self.machine.state.view_of(slot_of("acme"))
    }

    fn amend(&mut self, request: &GrantRequest) {
        self.change(ChangeRequest::Grant(request.clone())).unwrap();
    }

    fn change(&mut self, request: ChangeRequest) -> Result<(), Refusal> {
        let (view, cycle) = (self.view(), self.cycle());
        let documents = self.bodies(view.cycles(&root())?.balance_documents(cycle).map(|(_, bill)| bill.body_hash));
        let proposal = view.propose(&root(), (request, &documents), cycle, &self.machine.store)?;
        let Some(mut command) = proposal.command() else { return Ok(()) };
        if !supports(view.machine, Feature::CustomerChanges) {
            // The logs of older releases hold the whole contract.
            let replaces = view.contracts(&root())?.last().map_or(NO_CONTRACT, |newest| newest.hash);
            command = Command::AmendContract { document: proposal.document().to_vec(), replaces, event: None };
        }
        self.machine.done(command);

        let (cycles, index) = (self.view().cycles(&root())?, self.machine.state.index());
        if cycles.run.is_some() {
            self.bill(cycle);
        } else if let Some(issued) = cycles.off_cycle.last().filter(|issued| issued.run.index == index) {
            self.book(decode(&self.machine.contents[&issued.bills[0].body_hash]).unwrap());
        }
        Ok(())
    }

    fn bodies(&self, hashes: impl IntoIterator<Item = Hash>) -> Vec<BillBody> {
        hashes.into_iter().map(|hash| self.documents[self.positions[&hash]].clone()).collect()
    }

    fn source(&mut self, cycle: CycleId) -> (FoldSource, Vec<BillBody>) {
        self.machine.recall_cycles(&root(), cycle);
        let view = self.view();
        let archive = view
            .archives_of(&root(), cycle)
            .map(|all| Vec::from_iter(all.iter().flat_map(|hash| self.machine.contents[hash].clone())));
        let usage = match view.run_of(&root(), cycle) {
            Some(_) => UsageSelection::AtRun(archive.as_deref()),
            None => archive.as_deref().map_or(UsageSelection::OnTime, UsageSelection::WithLate),
        };
        let source = view.fold_source_for(&root(), cycle, &self.machine.store, usage).unwrap();
        let earlier = self.bodies(source.earlier.iter().map(|bill| bill.body_hash));
        (source, earlier)
    }

    /// Issues the documents of a run and the corrections that follow from it. Returns their sum.
    fn run(&mut self, cycle: CycleId, cause: Cause) -> Money {
        let (before, mut next) = (self.total(), Some((cycle, cause)));
        while let Some((cycle, cause)) = next {
            self.machine.recall_cycles(&root(), cycle);
            let outcome = self.machine.command(Command::StartBillingRun { root: root(), cycle, cause });
            assert!(matches!(outcome, CommandOutcome::Done(_)), "{outcome:?}");
            self.bill(cycle);
            next = self.view().cycles(&root()).unwrap().run_due(Default::default(), self.machine.stamp);
        }
        Money(self.total().0 - before.0)
    }

    fn bill(&mut self, cycle: CycleId) {
        let view = self.view();
        let (cycles, run) = (view.cycles(&root()).unwrap(), view.run_of(&root(), cycle));
        let (bodies, archive) = match run.as_ref().map(|run| &run.cause) {
            Some(Cause::Refund(asked)) => {
                let (billed, others) = cycles.refund_of(cycle, asked).unwrap();
                let note = refund_under(
                    view.machine,
                    &self.bodies([billed])[0],
                    &self.bodies(others),
                    &cycles.posted(),
                    asked,
                )
                .unwrap();
                (Vec::from_iter(note), None)
            }
            cause => {
                let (source, earlier) = self.source(cycle);
                let documents = |cause| source.documents(cause, &earlier, &self.bodies(cycles.bills_being_voided()));
                // These credit notes are goodwill.
                let decided = match documents(cause) {
                    Err(why) if why.contains("`credit_notes`") => {
                        documents(Some(&Cause::Decided(CreditedUsage::Separate)))
                    }
                    documents => documents,
                };
                let bodies = decided.unwrap().bodies;
                let archive = source.run.map_or_else(|| view.archive(&root(), cycle).unwrap(), |(_, archive)| archive);
                let hash = *blake3::hash(&archive).as_bytes();
                self.machine.contents.insert(hash, archive);
                (bodies, Some(hash))
            }
        };
        let (payables, postings) = (bodies.iter().map(|body| body.payable).collect(), postings(&bodies));
        let (bills, run) = (bodies.into_iter().map(|body| self.book(body)).collect(), run.map(|run| run.index));
        let (sales, unpriced, failure) = Default::default();
        let billed = BilledRoot {
            root: root(),
            cycle,
            bills,
            payables,
            taxed_at_zero: Vec::new(),
            bodies: Vec::new(),
            sales,
            postings,
            run,
            archive,
            unpriced,
            failure,
        };
        self.machine.done(Command::Billed { slot: slot_of("acme"), roots: vec![billed] });
    }

    fn book(&mut self, body: BillBody) -> BillHash {
        for ((account, _), amount) in transaction(&self.invoice(&body)) {
            *self.accounts.entry(account).or_default() += amount;
        }
        let hash = BillHash { payer: root(), currency: body.currency, body_hash: body_hash(&encode(&body)) };
        self.positions.insert(hash.body_hash, self.documents.len());
        self.documents.push(body);
        hash
    }
}

/// A failed test prints the customer's history.
impl Drop for Customer {
    fn drop(&mut self) {
        let ends = self.log.iter().skip(1).map(|(count, _)| *count).chain([self.documents.len()]);
        for ((first, action), end) in self.log.iter().zip(ends).filter(|_| std::thread::panicking()) {
            println!("{action}");
            for (body, number) in self.documents[*first..end].iter().zip(first + 1..) {
                let lines = body.lines.iter().filter(|_| !body.is_void()).filter_map(|line| {
                    Some(format!(
                        "{} {} {}",
                        line.kind().name(),
                        body.item(line)?.sku,
                        line.amount.round(3, Default::default())?
                    ))
                });
                println!("  #{number} {} {}: {}", body.cycle, body.payable, Vec::from_iter(lines).join(", "));
                let postings = body.balances.iter().map(|posting| format!("{} {}", posting.key, posting.change));
                println!("      posts {}", Vec::from_iter(postings).join(", "));
            }
        }
    }
}
