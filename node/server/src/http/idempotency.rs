//! The `idempotency-key` header. The metadata group stores the first successful reply, and a repetition gets that reply
//! without running again. If the call recognises repetitions itself, or its reply is long or streamed, an empty marker
//! binds the key to its request instead.

use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;
use prost_reflect::DynamicMessage;
use reckoner_cluster::metadata::access_rows::{Change, ReplyRow};
use reckoner_cluster::peers::calls;
use reckoner_cluster::routing::context::Context;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::Form;
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};

use super::problem::Problem;
use crate::access::audit;
use crate::access::caller::{self, Caller};
use crate::schema::calls::Call;
use crate::schema::fields;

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
    /// The header's value is the request's own id or reference.
    has_own_key: bool,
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

    fn row_id(&self, is_marker: bool) -> (u64, u64) {
        (self.id.0, self.id.1 ^ u64::from(is_marker))
    }
}

impl KeyedRequest {
    /// `None` if the header is not needed: the call changes nothing, or its records have ids.
    pub async fn of(
        context: &Context,
        caller: &Caller,
        (call, request): (&Call, &DynamicMessage),
        key: &str,
    ) -> Result<Option<KeyedRequest>, Problem> {
        let all = fields::of(&call.method.input());
        let has_key =
            |field: &fields::Field| field.has(Form::Key) && request.get_field(&field.descriptor).as_str() == Some(key);
        if key.is_empty() || !call.stores_replies() {
            return Ok(None);
        }
        let has_own_key = all.iter().any(has_key);
        if key.len() > KEY_BYTES_MAX && !has_own_key {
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
        // A call with its own key compares the body itself, and knows that 5 equals "5.00".
        let is_ignored =
            |field: &&fields::Field| field.has(Form::Wait) || has_own_key && !call.has_in_path(&field.descriptor);
        all.iter().filter(is_ignored).for_each(|field| request.clear_field(&field.descriptor));
        let request = [call.path.as_bytes(), &[0], &request.encode_to_vec()].concat();
        Ok(Some(KeyedRequest { keys, request, has_own_key }))
    }

    /// The reply that this request has already got from any node.
    pub async fn stored_reply(&self, context: &Arc<Context>) -> Result<Option<Bytes>, Problem> {
        calls::latest_map(context).await?;
        let (state, now) = (context.meta.state(), caller::now(context).0);
        let mut rows = self.keys.iter().flat_map(|key| [(key, false), (key, true)]);
        let found = rows.find_map(|(key, is_marker)| {
            Some((key, is_marker, state.access().replies().get(key.row_id(is_marker), now)?))
        });
        let Some((key, is_marker, row)) = found else { return Ok(None) };
        let open = || {
            let (nonce, sealed) = row.sealed.split_first_chunk::<NONCE_LEN>()?;
            let (nonce, mut sealed) = (Nonce::assume_unique_for_key(*nonce), sealed.to_vec());
            Some(Bytes::copy_from_slice(key.cipher.open_in_place(nonce, Aad::from(&self.request), &mut sealed).ok()?))
        };
        let detail = "this idempotency key was used for a different request in the last 24 hours, and nothing was \
                      changed; use a new key for each request";
        open().map(|reply| (!is_marker).then_some(reply)).ok_or_else(|| Refusal::new(Reason::IdReused, detail).into())
    }

    /// The call has taken effect, so the caller gets its reply even if the reply cannot be stored.
    pub async fn store(self, context: &Arc<Context>, reply: Option<&[u8]>) {
        let reply = reply.filter(|reply| !self.has_own_key && reply.len() <= REPLY_BYTES_MAX);
        let (is_marker, mut sealed) = (reply.is_none(), reply.unwrap_or_default().to_vec());
        let nonce: [u8; NONCE_LEN] = rand::random();
        let key = &self.keys[0];
        key.cipher
            .seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::from(&self.request), &mut sealed)
            .expect("the reply is short");
        let ((key_high, key_low), sealed) = (key.row_id(is_marker), [&nonce[..], &sealed].concat().into());
        let row = ReplyRow { key_high, key_low, at_ns: caller::now(context).0, sealed };
        if let Err(error) = audit::change(context, Change::StoreReply(row)).await {
            tracing::warn!(reason = error.words().1, "could not store the reply for an idempotency key");
        }
    }
}
