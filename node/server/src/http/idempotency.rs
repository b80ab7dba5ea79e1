//! The `idempotency-key` header of a call that has no key field of its own. The metadata group stores the first
//! successful reply, and a repetition gets that reply without running again.

use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;
use prost_reflect::DynamicMessage;
use reckoner_sdk::proto::Form;
use reckoner_shard::base::refusal::{Reason, Refusal};
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};

use super::problem::Problem;
use crate::base::error::ApiError;
use crate::contract::calls::Call;
use crate::contract::fields;
use crate::gate::audit;
use crate::gate::caller::{self, Caller};
use crate::peers::calls;
use crate::routing::context::Context;
use crate::tables::access_rows::{Change, ReplyRow};

pub const HEADER: &str = "idempotency-key";

/// Marks a stored reply.
pub const REPLAYED_HEADER: &str = "idempotent-replayed";

const KEY_BYTES_MAX: usize = 255;

/// A longer reply is not stored, so its repetition runs again.
const REPLY_BYTES_MAX: usize = 64 << 10;

/// One request with its idempotency key.
pub struct KeyedRequest {
    /// One for each secret in the secret file, so that a repetition is recognised across a rotation. The first stores.
    keys: Vec<ReplyKey>,
    /// A reply can be decrypted only together with the request that it answered.
    request: Vec<u8>,
}

/// Finds and decrypts a stored reply.
struct ReplyKey {
    id: (u64, u64),
    /// Replies can hold tokens and personal data. The cipher's key follows from the caller's key, which is not stored.
    cipher: LessSafeKey,
}

impl ReplyKey {
    fn new(id: &[u8; 32], cipher: &[u8; 32]) -> ReplyKey {
        let half = |at: usize| u64::from_be_bytes(id[at..at + 8].try_into().expect("these are eight bytes"));
        let cipher = UnboundKey::new(&CHACHA20_POLY1305, cipher).expect("the key has 32 bytes");
        ReplyKey { id: (half(0), half(8)), cipher: LessSafeKey::new(cipher) }
    }
}

impl KeyedRequest {
    /// `None` if the header is not needed: the call changes nothing, or its key field has taken the header's value.
    pub async fn of(
        context: &Context,
        caller: &Caller,
        (call, request): (&Call, &DynamicMessage),
        key: &str,
    ) -> Result<Option<KeyedRequest>, Problem> {
        let all = fields::of(&call.method.input());
        let has_key =
            |field: &fields::Field| field.has(Form::Key) && request.get_field(&field.descriptor).as_str() == Some(key);
        if key.is_empty() || !call.stores_replies() || all.iter().any(has_key) {
            return Ok(None);
        }
        if key.len() > KEY_BYTES_MAX {
            return Err(
                ApiError::invalid(format!("{HEADER}: use at most {KEY_BYTES_MAX} bytes, such as a UUID")).into()
            );
        }

        // Only a caller with the same name and permissions gets the reply.
        let grant = blake3::hash(&caller.grant().encode_to_vec());
        let scope = blake3::hash(format!("{grant} {:?} {key}", caller.token().name).as_bytes());
        let derive = |purpose: &str| context.secret.derive_all(&format!("idempotency {purpose} {scope}"));
        let (ids, ciphers) = (derive("id"), derive("cipher"));
        let keys = ids.iter().zip(&ciphers).map(|(id, cipher)| ReplyKey::new(id, cipher)).collect();

        let mut request = request.clone();
        all.iter().filter(|field| field.has(Form::Wait)).for_each(|field| request.clear_field(&field.descriptor));
        let request = [call.path.as_bytes(), &[0], &request.encode_to_vec()].concat();
        Ok(Some(KeyedRequest { keys, request }))
    }

    /// The reply that this request has already got from any node.
    pub async fn stored_reply(&self, context: &Arc<Context>) -> Result<Option<Bytes>, Problem> {
        calls::latest_map(context).await?;
        let (state, now) = (context.meta.state(), caller::now(context).0);
        let found = self.keys.iter().find_map(|key| state.access().replies().get(key.id, now).map(|row| (key, row)));
        let Some((key, row)) = found else { return Ok(None) };
        let open = || {
            let (nonce, sealed) = row.sealed.split_first_chunk::<NONCE_LEN>()?;
            let (nonce, mut sealed) = (Nonce::assume_unique_for_key(*nonce), sealed.to_vec());
            Some(Bytes::copy_from_slice(key.cipher.open_in_place(nonce, Aad::from(&self.request), &mut sealed).ok()?))
        };
        let detail = "this idempotency key was used for a different request in the last 24 hours, and nothing was \
                      changed; use a new key for each request";
        open().map(Some).ok_or_else(|| Refusal::new(Reason::IdReused, detail).into())
    }

    /// The call has taken effect, so the caller gets its reply even if the reply cannot be stored.
    pub async fn store(self, context: &Arc<Context>, reply: &[u8]) {
        if reply.len() > REPLY_BYTES_MAX {
            return;
        }
        let (nonce, mut sealed): ([u8; NONCE_LEN], _) = (rand::random(), reply.to_vec());
        let key = &self.keys[0];
        key.cipher
            .seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::from(&self.request), &mut sealed)
            .expect("the reply is short");
        let ((key_high, key_low), sealed) = (key.id, [&nonce[..], &sealed].concat().into());
        let row = ReplyRow { key_high, key_low, at_ns: caller::now(context).0, sealed };
        if let Err(error) = audit::change(context, Change::StoreReply(row)).await {
            tracing::warn!(reason = error.words().1, "could not store the reply for an idempotency key");
        }
    }
}
