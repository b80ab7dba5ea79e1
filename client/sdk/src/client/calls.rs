//! What the plain calls share, which take the contract's request and answer its reply: their form, and their pages.

use reckoner_core::placement::slot_of;

use super::Target;
use crate::error::Error;

/// A method for each call of a service. `at customer` sends it to the slot of the request's customer, if it names one.
macro_rules! calls {
    ($service:ident: $($(#[$doc:meta])* $name:ident = $call:ident($request:ident) -> $reply:ident $(at $customer:ident)?;)*) => {
        impl Client {$(
            $(#[$doc])*
            pub async fn $name(&self, request: proto::$request) -> Result<proto::$reply, Error> {
                let target = super::calls::target_of(None$(.or(Some(request.$customer.as_str())))?);
                self.ask(target, crate::proto::rpc::$service::$call, request).await
            }
        )*}
    };
}
pub(super) use calls;

pub(super) fn target_of(customer: Option<&str>) -> Target {
    customer.filter(|name| !name.is_empty()).map_or(Target::Any, |name| Target::Slot(slot_of(name)))
}

/// Follows page tokens to the end. Only an empty token ends the list: a page may be empty before the last.
pub(super) async fn all_pages<Reply, Item, Call: Future<Output = Result<Reply, Error>>>(
    mut token: String,
    page: impl Fn(String) -> Call,
    split: fn(Reply) -> (Vec<Item>, String),
) -> Result<Vec<Item>, Error> {
    let mut all = Vec::new();
    loop {
        let (items, next) = split(page(token).await?);
        all.extend(items);
        if next.is_empty() {
            return Ok(all);
        }
        token = next;
    }
}
