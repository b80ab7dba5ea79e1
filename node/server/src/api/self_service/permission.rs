//! The kinds of change that a link can allow.

use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::Role;

use crate::access::caller::Caller;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Permission {
    Credits,
    Plans,
    Cancel,
    Offers,
    Address,
}

impl Permission {
    pub const ALL: [Permission; 5] =
        [Permission::Credits, Permission::Plans, Permission::Cancel, Permission::Offers, Permission::Address];

    /// Its name in a link's `allow`, and its key in the catalogue's `self_service`.
    pub fn name(self) -> &'static str {
        match self {
            Permission::Credits => "credits",
            Permission::Plans => "plans",
            Permission::Cancel => "cancel",
            Permission::Offers => "offers",
            Permission::Address => "address",
        }
    }

    pub fn is_held_by(self, caller: &Caller) -> bool {
        caller.grant().roles().any(|role| role == Role::Billing)
            || caller.token().allow.iter().any(|name| name == self.name())
    }

    pub fn check(self, caller: &Caller) -> Result<(), ApiError> {
        if self.is_held_by(caller) {
            return Ok(());
        }
        let name = self.name();
        Err(ApiError::forbidden(format!("this link does not allow the change; ask for a link that allows `{name}`")))
    }

    /// The rejection of a change that the catalogue does not offer.
    pub fn not_offered(self, problem: &str) -> ApiError {
        ApiError::forbidden(format!("{problem}; the catalogue's `self_service.{}` does not allow it", self.name()))
    }
}
