//! `validate --cluster`: adds the cluster's checks to the offline ones.

use clap::Args;
use reckoner_files::documents::{expand, read_folder};
use reckoner_files::source::finding::Finding;
use reckoner_sdk::error::Error;

use super::documents::{self, Files};
use super::partition_drift::drop_superseded;
use super::{counterparts, diff, preview};
use crate::output::Out;
use crate::{Exit, Globals};

/// Arguments of `validate`.
#[derive(Args, Clone, Debug)]
pub struct ValidateArguments {
    #[command(flatten)]
    files: Files,
    /// Also run the checks that 'apply' would run in the cluster. Nothing is applied
    #[arg(long)]
    cluster: bool,
}

pub async fn run(
    ValidateArguments { files, cluster }: &ValidateArguments,
    globals: &Globals,
    out: &Out,
) -> Result<Exit, Error> {
    if !cluster {
        return documents::validate(files, out);
    }
    let folder = read_folder(&expand(&files.files)?)?;
    if !folder.findings.iter().any(Finding::is_error) {
        let (client, mut sent) = (globals.connect().await?, folder.documents.clone());
        if folder.partition.is_some() {
            drop_superseded(&mut sent);
            sent = diff::missing(&sent, &folder.findings, &client, out).await?;
        } else {
            counterparts::complete(&mut sent.clone(), &folder.findings, &client, out).await?;
        }
        preview::check(&sent, &client).await?.iter().for_each(|warning| out.warn(warning));
    }
    Ok(documents::report_validation(files, folder, out))
}
