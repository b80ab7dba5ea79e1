//! Contracts in files whose hierarchy or price list is in the cluster alone: what of them matches nothing there. Where
//! the files have both, it was told when they were read.

use std::collections::BTreeMap;

use reckoner_core::account::document::HierarchyDocument;
use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::refusal::Reason;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::pricing::document::WaveState;
use reckoner_files::documents::{Document, SourceDocument, check};
use reckoner_files::source::completion;
use reckoner_files::source::finding::Finding;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;

use crate::output::Out;

/// Joins plans and catalogues with what the cluster has of them, and shows what is found beside the `told` findings.
pub(crate) async fn complete(
    documents: &mut Vec<SourceDocument>,
    told: &[Finding],
    client: &Client,
    out: &Out,
) -> Result<(), Error> {
    if completion::complete_plans(client, documents, this_month()).await? {
        let mut findings = check(documents);
        findings.retain(|own| own.is_error() || told.is_empty());
        out.findings(&findings);
        if findings.iter().any(Finding::is_error) {
            return Err(Error::invalid("the documents are not consistent with their catalogue; nothing was applied"));
        }
    }
    out.findings(&warnings(documents, client).await?);
    tell_wave_changes(documents, client, out).await?;
    Ok(())
}

/// A wave decides whether its customers are charged, so a change is never made silently.
async fn tell_wave_changes(documents: &[SourceDocument], client: &Client, out: &Out) -> Result<(), Error> {
    let catalogues = documents.iter().filter_map(|own| match &own.document {
        Document::Catalogue(own) if !own.waves.is_empty() => Some(own),
        _ => None,
    });
    let mut catalogues = Vec::from_iter(catalogues);
    catalogues.sort_by_key(|own| own.effective);
    for (name, own) in BTreeMap::from_iter(catalogues.into_iter().map(|own| (&own.name, own))) {
        let Some(newest) =
            completion::newest_catalogue(client, name).await?.filter(|newest| newest.effective <= own.effective)
        else {
            continue;
        };
        let (month, was_live) = (own.effective, |wave| newest.waves.get(wave) == Some(&WaveState::Live));
        for (wave, state) in &own.waves {
            match (was_live(wave), state) {
                (false, WaveState::Live) => out.say(&format!("this version takes wave '{wave}' live from {month}")),
                (true, WaveState::Shadow) => out.warn(&format!(
                    "this version returns wave '{wave}' to shadow from {month}; its customers are not charged, except for \
                     cycles that are already closed or billed"
                )),
                _ => (),
            }
        }
    }
    Ok(())
}

/// By the clock of this machine, which only chooses among cycles that the cluster checks.
pub(crate) fn this_month() -> CycleId {
    Timestamp(i64::try_from(jiff::Timestamp::now().as_nanosecond()).unwrap_or_default()).cycle()
}

/// Warnings alone: what is refused is for the cluster to say.
async fn warnings(documents: &[SourceDocument], client: &Client) -> Result<Vec<Finding>, Error> {
    let (mut hierarchies, mut catalogues, mut findings) = (BTreeMap::new(), BTreeMap::new(), Vec::new());
    for placed in documents {
        match &placed.document {
            Document::Hierarchy(document) if document.partial => {}
            Document::Hierarchy(document) => drop(hierarchies.insert(&document.root, document)),
            Document::Catalogue(document) => drop(catalogues.insert(document.name.clone(), None)),
            Document::Contract(_) | Document::Plan(_) | Document::Shared(_) => {}
        }
    }

    for placed in documents {
        let Document::Contract(contract) = &placed.document else { continue };
        let of_files = hierarchies.get(&contract.root).map(|document| Hierarchy::create(document));
        let hierarchy = match &of_files {
            Some(hierarchy) if catalogues.get(&hierarchy.catalogue).is_some_and(Option::is_none) => continue,
            Some(hierarchy) => hierarchy.clone(),
            None => {
                let Some(reply) = found(client.recent_documents(&contract.root).await)? else { continue };
                Hierarchy::create(&HierarchyDocument::from_json(&reply.hierarchy).map_err(unreadable)?)
            }
        };
        let name = &hierarchy.catalogue;
        if !catalogues.get(name).is_some_and(Option::is_some) {
            let newest = completion::newest_catalogue(client, name).await?;
            catalogues.insert(name.clone(), newest.and_then(|document| Catalogue::read(&document).ok()));
        }
        let catalogue = catalogues.get(name).and_then(Option::as_ref);

        let told = contract.check(None, of_files.as_ref());
        let problems = contract.check(catalogue, Some(&hierarchy)).into_iter();
        let news = problems.filter(|problem| !problem.is_error() && !told.contains(problem));
        findings.extend(news.map(|problem| placed.finding(&problem)));
    }
    Ok(findings)
}

/// An answer, or nothing where the cluster does not know what was asked for.
pub(crate) fn found<T>(reply: Result<T, Error>) -> Result<Option<T>, Error> {
    match reply {
        Ok(reply) => Ok(Some(reply)),
        Err(error)
            if matches!(
                error.reason(),
                Some(Reason::UnknownCustomer | Reason::UnknownCatalogue | Reason::NotFound)
            ) =>
        {
            Ok(None)
        }
        Err(error) => Err(error),
    }
}

fn unreadable(error: serde_json::Error) -> Error {
    Error::invalid(format!("cannot read the document returned by the cluster: {error}"))
}
