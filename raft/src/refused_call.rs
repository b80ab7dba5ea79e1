//! Why a peer's call is not carried out, as its answer will say it.

use std::io;

use openraft::errors::{Fatal, RaftError};

use crate::formats::Malformed;
use crate::types::Types;
use crate::wire::proto::RefusalCode;

/// Why a call is not carried out.
pub(crate) struct RefusedCall(pub RefusalCode, pub String);

impl From<Malformed> for RefusedCall {
    fn from(error: Malformed) -> Self {
        RefusedCall(RefusalCode::Malformed, error.to_string())
    }
}

impl From<io::Error> for RefusedCall {
    fn from(error: io::Error) -> Self {
        RefusedCall(RefusalCode::Storage, error.to_string())
    }
}

impl From<Fatal<Types>> for RefusedCall {
    fn from(error: Fatal<Types>) -> Self {
        RefusedCall(RefusalCode::Stopped, error.to_string())
    }
}

impl From<RaftError<Types>> for RefusedCall {
    fn from(error: RaftError<Types>) -> Self {
        RefusedCall(RefusalCode::Stopped, error.to_string())
    }
}
