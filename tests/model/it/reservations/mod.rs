//! Reserved capacity and savings plans: published examples, and random families beside a naive hourly model.

mod examples;
mod family;
mod naive;
