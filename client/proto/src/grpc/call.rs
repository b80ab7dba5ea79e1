//! The name of a call, with the types of its messages.

use std::marker::PhantomData;

/// A call of a service. A side that is a stream has the type [`tonic::Streaming`] of its messages.
pub struct Call<Request, Reply> {
    /// `/package.Service/Method`
    pub path: &'static str,
    messages: PhantomData<fn(Request) -> Reply>,
}

// Derived ones would ask the same of the messages.
impl<Request, Reply> Clone for Call<Request, Reply> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<Request, Reply> Copy for Call<Request, Reply> {}

impl<Request, Reply> Call<Request, Reply> {
    pub const fn at(path: &'static str) -> Self {
        Call { path, messages: PhantomData }
    }
}
