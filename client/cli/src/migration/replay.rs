//! `accounts replay`: rebuilds an exported customer in this cluster, and checks it against the source.

use std::collections::BTreeMap;
use std::path::PathBuf;

use clap::Args;
use prost::Message as _;
use reckoner_core::account::document::HierarchyDocument;
use reckoner_core::base::id::WaveName;
use reckoner_core::base::money::Money;
use reckoner_core::base::time::CycleId;
use reckoner_files::bundle::{Bundle, BundledBill, Documents, unhex};
use reckoner_render::wire::SHADOW;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::UpdateProfileRequest;
use reckoner_sdk::wire::profiles::metadata_out;
use reckoner_shard::machine::encoding::wire_state::Archive;
use reckoner_terms::balance::{BalanceKey, BalanceKind};
use serde_json::json;

use crate::output::{Out, count};
use crate::replay::files::{CustomerFile, ExportFolder, Profile};
use crate::replay::rebuild::{Rebuild, closed_by_hand};
use crate::replay::state::{Amounts, Mismatch, add_totals, catalogue_at, is_live, mismatches};
use crate::{Exit, Globals};

/// Arguments of `accounts replay`.
#[derive(Args, Clone, Debug)]
pub struct ReplayArguments {
    /// Directory written by 'accounts export'
    #[arg(value_name = "DIR")]
    folder: PathBuf,
    /// Migration wave for the customer in this cluster. The wave must be in shadow for the cycles that the source
    /// billed
    #[arg(long, value_name = "NAME")]
    wave: WaveName,
}

/// One run of the command.
struct Replay<'a> {
    client: &'a Client,
    folder: ExportFolder<'a>,
    file: &'a CustomerFile,
    wave: &'a WaveName,
}

/// What the source has billed, and what this cluster must reproduce.
struct Plan {
    cycles: Vec<CycleId>,
    /// The cycle after them.
    next: CycleId,
    is_next_live_at_source: bool,
    amounts: Amounts,
}

/// Runs `accounts replay`. Exits with 2 if totals or balances differ from the source's.
pub async fn run(arguments: &ReplayArguments, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let folder = ExportFolder(&arguments.folder);
    let (file, client, wave) = (&folder.read_customer()?, &globals.connect().await?, &arguments.wave);
    let (replay, customer) = (Replay { client, folder, file, wave }, &file.customer);
    let mut rebuild = Rebuild::begin(client, customer).await?;
    if client.refresh_routes().await?.cluster == file.cluster {
        return Err(Error::invalid(
            "this is the cluster that the customer was exported from; name the other one with --endpoint",
        ));
    }
    if rebuild.hierarchy().is_some_and(|own| own.wave.as_deref() != Some(wave.as_str())) {
        return Err(Error::invalid(format!(
            "this cluster already has a customer '{customer}' that is not in wave '{wave}'; nothing was changed"
        )));
    }

    let plan = replay.plan().await?;
    let replayed = Vec::from_iter(plan.cycles.iter().copied().filter(|own| !rebuild.is_closed(*own)));
    for cycle in &replayed {
        replay.close(&mut rebuild, *cycle).await?;
    }
    let is_live = match rebuild.is_closed(plan.next) {
        true => !rebuild.state.is_shadow(&rebuild.state.hierarchy(None).await?, plan.next).await?,
        false => replay.finish(&mut rebuild, plan.next).await?,
    };
    let mut amounts = comparable(rebuild.state.balances(plan.next).await?);
    for cycle in &plan.cycles {
        add_totals(&mut amounts, &rebuild.state.bills(*cycle).await?);
    }

    let (differences, next) = (mismatches(&plan.amounts, &amounts), plan.next);
    if out.is_json() {
        let equal = differences.is_empty();
        out.json(&json!({ "customer": customer, "equal": equal, "replayed": replayed, "next": next, "is_live": is_live, "differences": differences }));
    }
    out.line(&format!(
        "customer {customer}: {} replayed, {} checked",
        count(replayed.len(), "cycle"),
        plan.cycles.len()
    ));
    if is_live && plan.is_next_live_at_source {
        out.warn(&format!(
            "{next} is live in both clusters; put the customer into a shadow wave at the source, or it is billed twice"
        ));
    }
    if !differences.is_empty() {
        show_mismatches(&differences, out);
        out.next("a credit note at the source can change a balance; correct the clause's amount here before the wave goes live");
        return Ok(Exit::Differences);
    }
    out.line(&format!(
        "its totals and balances equal the source's; {next} is {} here",
        if is_live { "live" } else { "in shadow" }
    ));
    if !is_live {
        out.next("its cycles do not close automatically yet; after the cut-over, export and replay it once more");
    }
    Ok(Exit::Ok)
}

fn show_mismatches(differences: &[Mismatch], out: &Out) {
    let row = |own: &Mismatch| vec![own.name.clone(), own.source.to_string(), own.target.to_string()];
    if !out.is_json() {
        out.table(&["differs", "source", "here"], &[1, 2], differences.iter().map(row).collect());
    }
}

/// The balances that can change the amount of a later bill. The payments for one charge are added up over its months
/// and means, because a correction at the source can have drawn on a credit in another order than the replay.
fn comparable(balances: BTreeMap<BalanceKey, Money>) -> Amounts {
    let mut amounts = Amounts::new();
    let is_memo =
        |key: &BalanceKey| key.is_valuation() || key.is_rounding() || key.is_explanation() || key.is_follower();
    for (key, amount) in balances.into_iter().filter(|(key, _)| !is_memo(key) && key.kind != BalanceKind::Expiry) {
        let until = key.period.map_or_else(String::new, |own| format!(" until {}", own.until.date()));
        let name = match (key.paid(), &key.payer) {
            (Some((charge, _)), Some(payer)) => format!("paid by {payer} for {charge}"),
            _ => BalanceKey { period: None, ..key }.to_string(),
        };
        amounts.entry(name + &until).or_default().0 += amount.0;
    }
    amounts
}

impl Replay<'_> {
    /// Checks every cycle before anything is changed, because a closed cycle cannot be replayed again.
    async fn plan(&self) -> Result<Plan, Error> {
        let (file, wave, hierarchy) = (self.file, self.wave, self.file.hierarchy()?);
        let (mut cycles, mut amounts, mut cycle) = (Vec::new(), Amounts::new(), hierarchy.cycles.first);
        while cycle < file.open {
            let bundle = self.folder.read_cycle(&file.customer, cycle)?.rated()?;
            let catalogue = catalogue_at(self.client, &hierarchy.catalogue, cycle).await?;
            if is_live(&catalogue, wave.as_str()) {
                if bundle.bills.iter().any(|bill| bill.status != SHADOW) {
                    return Err(Error::invalid(format!(
                        "the source has billed {cycle}, and wave '{wave}' is live here in that cycle; use a wave that is \
                         in shadow, so that the customer is not billed twice"
                    )));
                }
                amounts.extend(comparable(bundle.balances));
                return Ok(Plan { cycles, next: cycle, is_next_live_at_source: false, amounts });
            }
            check_prices(&bundle, Documents { catalogue: &catalogue, ..bundle.documents() })?;
            add_totals(&mut amounts, &bundle.bills.iter().map(BundledBill::body).collect::<Result<Vec<_>, _>>()?);
            cycles.push(cycle);
            cycle = cycle.next();
        }
        amounts.extend(comparable(file.balances.clone()));
        Ok(Plan { cycles, next: cycle, is_next_live_at_source: !file.is_open_shadow, amounts })
    }

    fn in_wave(&self, hierarchy: HierarchyDocument) -> HierarchyDocument {
        HierarchyDocument { wave: Some(self.wave.to_string()), ..hierarchy }
    }

    async fn close(&self, rebuild: &mut Rebuild<'_>, cycle: CycleId) -> Result<(), Error> {
        let bundle = Bundle::read(&self.folder.cycle_path(cycle))?;
        rebuild.put_hierarchy(closed_by_hand(self.in_wave(bundle.hierarchy)), cycle).await?;
        self.put_profile().await?;
        if let Some(contract) = &bundle.contract {
            rebuild.put_contract(contract, cycle).await?;
        }
        let archive = unhex(&bundle.archive).and_then(|bytes| Archive::decode(&bytes[..]).ok());
        rebuild
            .close(
                cycle,
                archive.ok_or_else(|| Error::invalid(format!("the counters of {cycle} cannot be read")))?.series,
            )
            .await
    }

    /// Sets up the first cycle that is not replayed, and returns whether it is live. While it is in shadow, it stays
    /// open for the next replay.
    async fn finish(&self, rebuild: &mut Rebuild<'_>, next: CycleId) -> Result<bool, Error> {
        let (mut hierarchy, mut contracts) = (self.file.hierarchy()?, self.file.contracts_from(next)?);
        if next < self.file.open {
            hierarchy = Bundle::read(&self.folder.cycle_path(next))?.hierarchy;
        }
        let is_live = is_live(&catalogue_at(self.client, &hierarchy.catalogue, next).await?, self.wave.as_str());
        if !is_live {
            // The source may still replace a later version, and versions only go forward.
            contracts.retain(|(from, _)| *from == next);
        }
        let hierarchy = self.in_wave(hierarchy);
        rebuild.put_hierarchy(closed_by_hand(hierarchy.clone()), next).await?;
        self.put_profile().await?;
        rebuild.continue_bill_ids(&self.file.bill_counts).await?;
        for (from, contract) in &contracts {
            rebuild.put_contract(contract, *from).await?;
        }
        if is_live {
            rebuild.put_hierarchy(hierarchy, next).await?;
        }
        Ok(is_live)
    }

    async fn put_profile(&self) -> Result<(), Error> {
        if self.file.profile == Profile::default() {
            return Ok(());
        }
        let Profile { name, email, address, country, tax_id, language, metadata, city, postal_code, state } =
            self.file.profile.clone();
        let [name, email, country, tax_id, language] = [name, email, country, tax_id, language].map(Some);
        let (customer, metadata) = (self.file.customer.to_string(), metadata_out(&metadata));
        let [city, postal_code, state] = [city, postal_code, state].map(|text| (!text.is_empty()).then_some(text));
        let request = UpdateProfileRequest {
            customer,
            name,
            email,
            address,
            country,
            tax_id,
            language,
            metadata,
            city,
            postal_code,
            state,
        };
        self.client.update_profile(request).await.map(drop)
    }
}

/// The catalogues may differ, for example in their issuer, as long as they give the same amounts.
fn check_prices(bundle: &Bundle, here: Documents<'_>) -> Result<(), Error> {
    let totals = |documents| {
        let mut totals = Amounts::new();
        bundle.fold(documents).map(|bodies| add_totals(&mut totals, &bodies)).map(|()| totals)
    };
    let why = match totals(here).map(|here| Ok::<_, Error>(mismatches(&totals(bundle.documents())?, &here))) {
        Ok(differences) => differences?
            .first()
            .map(|own| format!("the {} is {} here and {} at the source", own.name, own.target, own.source)),
        Err(error) => Some(error.to_string()),
    };
    why.map_or(Ok(()), |why| {
        Err(Error::invalid(format!(
            "catalogue '{}' prices {} differently in this cluster: {why}; nothing was changed. The source's versions are in \
             the export's `catalogue` directory",
            bundle.catalogue.name, bundle.cycle
        )))
    })
}
