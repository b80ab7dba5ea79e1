//! The balances that a customer's stored cycles leave to later ones, as a protobuf message and back.

use std::sync::Arc;

use prost::Message;
use reckoner_core::base::time::Timestamp;
use reckoner_rating::invoicing::cycle;

use super::wire::{Inputs, Posting};
use super::wire_values::{
    self, balance_to_wire, balances_from_wire, hash, inputs_from_wire, inputs_to_wire, posting_from_wire,
    posting_to_wire,
};

/// The balances and yearly tiers that later cycles need of the stored ones.
#[derive(Clone, PartialEq, Message)]
pub struct CarryForward {
    #[prost(uint32, tag = "1")]
    pub until: u32,
    #[prost(bytes = "vec", tag = "2")]
    pub latest: Vec<u8>,
    #[prost(message, repeated, tag = "3")]
    pub balances: Vec<Posting>,
    #[prost(message, repeated, tag = "4")]
    pub ladder_postings: Vec<LadderPostings>,
    #[prost(sint64, optional, tag = "5")]
    pub posted_at: Option<i64>,
}

#[derive(Clone, PartialEq, Message)]
pub struct LadderPostings {
    #[prost(uint32, tag = "1")]
    pub cycle: u32,
    #[prost(message, optional, tag = "2")]
    pub inputs: Option<Inputs>,
    #[prost(message, repeated, tag = "3")]
    pub postings: Vec<Posting>,
}

pub(in crate::machine) fn carried_to_wire(carried: &cycle::CarryForward) -> CarryForward {
    let of_cycle = |own: &cycle::LadderPostings| LadderPostings {
        cycle: own.cycle.ordinal(),
        inputs: Some(inputs_to_wire(&own.inputs)),
        postings: own.postings.iter().map(posting_to_wire).collect(),
    };
    CarryForward {
        until: carried.until.ordinal(),
        latest: carried.latest.to_vec(),
        balances: carried.balances.iter().map(balance_to_wire).collect(),
        ladder_postings: carried.ladder_postings.iter().map(of_cycle).collect(),
        posted_at: carried.posted_at.map(|at| at.0),
    }
}

pub(in crate::machine) fn carried_from_wire(carried: &CarryForward) -> Result<cycle::CarryForward, String> {
    let of_cycle = |own: &LadderPostings| {
        Ok(cycle::LadderPostings {
            cycle: wire_values::cycle(own.cycle)?,
            inputs: Arc::new(inputs_from_wire(own.inputs.as_ref())?),
            postings: own.postings.iter().map(posting_from_wire).collect::<Result<_, _>>()?,
        })
    };
    Ok(cycle::CarryForward {
        until: wire_values::cycle(carried.until)?,
        latest: hash(&carried.latest)?,
        balances: balances_from_wire(&carried.balances)?,
        ladder_postings: carried.ladder_postings.iter().map(of_cycle).collect::<Result<_, String>>()?,
        posted_at: carried.posted_at.map(Timestamp),
    })
}
