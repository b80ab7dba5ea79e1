//! Notices an ignored column that a meter has as an attribute. Usage counted without it would miss its price.

use reckoner_core::base::id::AccountId;
use reckoner_core::base::time::Timestamp;
use tokio::time::Instant;

use crate::client::Client;
use crate::error::Error;
use crate::wording::is_alike;

/// A message if one of the ignored columns is named like one of these attributes, or holds all attributes at once.
pub fn forgotten_attribute<'a>(ignored: &[String], mut attributes: impl Iterator<Item = &'a str>) -> Option<String> {
    attributes.find_map(|attribute| {
        if let Some(column) = ignored.iter().find(|column| is_alike(column, "attributes")) {
            return Some(format!(
                "column '{column}' cannot be read as a whole, but a meter has the attribute '{attribute}'; export that \
                 as a column attributes.{attribute}, and remove the column '{column}'"
            ));
        }
        let is_meant = |column: &&String| {
            ["", "attribute", "attributes"].iter().any(|prefix| is_alike(column, &format!("{prefix}{attribute}")))
        };
        let column = ignored.iter().find(is_meant)?;
        Some(format!(
            "column '{column}' is not mapped, but a meter has the attribute '{attribute}'; to read it, name the column \
             attributes.{attribute} or use --column {}",
            shlex::try_quote(&format!("attributes.{attribute}={column}")).ok()?
        ))
    })
}

impl Client {
    /// [`forgotten_attribute`] for the meters of an account's catalogue, unless `may_see` is false for its customer.
    pub async fn forgotten_attribute(
        &self,
        ignored: &[String],
        (account, at): (&AccountId, Timestamp),
        may_see: &(dyn Fn(&str) -> bool + Sync),
    ) -> Result<Option<String>, Error> {
        let members = self.members(account, at, Instant::now()).await?;
        let Some(hash) =
            members.iter().filter(|member| may_see(member.root.as_str())).find_map(|member| member.catalogue)
        else {
            return Ok(None);
        };
        let catalogue = self.catalogue(&hash).await?;
        Ok(forgotten_attribute(
            ignored,
            catalogue.meters().iter().flat_map(|meter| &meter.attributes).map(|name| &**name),
        ))
    }
}
