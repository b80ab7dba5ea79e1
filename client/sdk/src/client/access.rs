//! The calls about tokens and the audit log.

use super::{Client, Target};
use crate::error::Error;
use crate::proto;
use crate::proto::rpc;
use crate::trust::secret::Secret;

impl Client {
    /// Who this client is, and the certificate of the cluster's authority.
    pub async fn who_am_i(&self) -> Result<proto::WhoAmIReply, Error> {
        self.ask(Target::Any, rpc::access::WHO_AM_I, proto::WhoAmIRequest {}).await
    }

    /// Makes a token. The seed is drawn here where it is empty, so that a call that is repeated makes no second one.
    pub async fn create_token(&self, mut request: proto::CreateTokenRequest) -> Result<proto::NewToken, Error> {
        if request.seed.is_empty() {
            request.seed = Secret::draw();
        }
        self.ask(Target::Any, rpc::access::CREATE_TOKEN, request).await
    }

    /// Makes a link to a customer's own page that works for so many days.
    pub async fn create_link(&self, customer: String, days: u32) -> Result<proto::Link, Error> {
        let request = proto::CreateLinkRequest { customer, days, seed: Secret::draw() };
        self.ask(Target::Any, rpc::access::CREATE_LINK, request).await
    }

    /// Makes another token of that name; the old one goes on for `overlap`, such as `24h`.
    pub async fn rotate_token(&self, name: &str, overlap: &str) -> Result<proto::NewToken, Error> {
        let request = proto::RotateTokenRequest { name: name.into(), overlap: overlap.into(), seed: Secret::draw() };
        self.ask(Target::Any, rpc::access::ROTATE_TOKEN, request).await
    }

    /// Ends the tokens of a name or id, and answers which these were; none where there is no such token now.
    pub async fn revoke_token(&self, name: &str) -> Result<Vec<proto::Token>, Error> {
        match self.ask(Target::Any, rpc::access::REVOKE_TOKEN, proto::RevokeTokenRequest { name: name.into() }).await {
            // An earlier try may have ended them.
            Err(Error::Refused { code, .. }) if code == "NOT_FOUND" => Ok(Vec::new()),
            answer => Ok(answer?.tokens),
        }
    }

    /// The tokens that may do no more than this client.
    pub async fn list_tokens(&self) -> Result<Vec<proto::Token>, Error> {
        Ok(self.ask(Target::Any, rpc::access::LIST_TOKENS, proto::ListTokensRequest {}).await?.tokens)
    }

    /// A page of the audit log, after the entry of that number.
    pub async fn audit(&self, after: u64) -> Result<proto::AuditReply, Error> {
        let request = proto::ReadAuditRequest { after, page_size: 0 };
        self.ask(Target::Any, rpc::access::READ_AUDIT, request).await
    }

    /// A page of the audit records of sign-ups, subscription changes, grants and top-ups.
    pub async fn customer_audit(
        &self,
        request: proto::ReadCustomerAuditRequest,
    ) -> Result<proto::CustomerAuditReply, Error> {
        self.ask(Target::Any, rpc::access::READ_CUSTOMER_AUDIT, request).await
    }
}
