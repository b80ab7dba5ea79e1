//! The encoding of every object in a repository: compressed, and either encrypted or protected by a checksum.
//!
//! ```text
//! plain       "RKB1" 0x00  zstd(content)  blake3(name, all bytes before)
//! encrypted   "RKB1" 0x01  key id (8)  salt (32)  ChaCha20-Poly1305(zstd(content))
//! ```
//!
//! Both forms cover the object's name, so one object cannot stand in for another.

use std::path::Path;

use reckoner_core::base::hash::hex;
use reckoner_sdk::error::Error;
use reckoner_sdk::trust::secret::Secret;
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};

const PLAIN: &[u8] = b"RKB1\x00";
const ENCRYPTED: &[u8] = b"RKB1\x01";

const COMPRESSION_LEVEL: i32 = 3;

/// The keys of a repository. The first encrypts new backups, and all decrypt. Without any, backups are not encrypted.
#[derive(Clone, Default)]
pub struct BackupKeys(pub(super) Vec<[u8; 32]>);

impl BackupKeys {
    /// Reads a key file, which has the format of a cluster secret.
    ///
    /// # Errors
    /// The file is missing, has no key, or other users can read it.
    pub fn read(file: Option<&Path>) -> Result<BackupKeys, Error> {
        let secret = file.map(Secret::read).transpose()?;
        Ok(BackupKeys(secret.map(|secret| secret.derive_all("backup")).unwrap_or_default()))
    }

    /// The id of the key that encrypts new backups.
    pub(super) fn current_id(&self) -> Option<String> {
        self.0.first().map(|key| hex(&id_of(key)))
    }

    pub(super) fn has(&self, id: &str) -> bool {
        self.0.iter().any(|key| hex(&id_of(key)) == id)
    }

    pub(super) fn seal(&self, name: &str, content: &[u8]) -> Vec<u8> {
        let mut body = zstd::bulk::compress(content, COMPRESSION_LEVEL).expect("compression in memory succeeds");
        let Some(key) = self.0.first() else {
            let mut object = [PLAIN, &body].concat();
            object.extend(checksum(name, &object));
            return object;
        };
        let salt: [u8; 32] = rand::random();
        let (cipher, nonce) = cipher_of(key, &salt);
        cipher.seal_in_place_append_tag(nonce, Aad::from(name), &mut body).expect("an object is far below the limit");
        [ENCRYPTED, &id_of(key), &salt, &body].concat()
    }

    /// The content of an object, or `None` if it is damaged or its key is unknown.
    pub(super) fn open(&self, name: &str, object: &[u8]) -> Option<Vec<u8>> {
        let Some(rest) = object.strip_prefix(ENCRYPTED) else {
            let (checked, sum) = object.split_last_chunk::<32>()?;
            let body = checked.strip_prefix(PLAIN).filter(|_| checksum(name, checked) == *sum)?;
            return zstd::decode_all(body).ok();
        };
        let (id, rest) = rest.split_first_chunk::<8>()?;
        let (salt, body) = rest.split_first_chunk::<32>()?;
        let (cipher, nonce) = cipher_of(self.0.iter().find(|key| id_of(key) == *id)?, salt);
        zstd::decode_all(&*cipher.open_in_place(nonce, Aad::from(name), &mut body.to_vec()).ok()?).ok()
    }
}

pub(super) fn is_encrypted(object: &[u8]) -> bool {
    object.starts_with(ENCRYPTED)
}

fn id_of(key: &[u8; 32]) -> [u8; 8] {
    *blake3::derive_key("reckoner backup key id", key).first_chunk().expect("8 of 32 bytes")
}

/// The random salt gives each object a key of its own, so the nonce can be constant.
fn cipher_of(key: &[u8; 32], salt: &[u8; 32]) -> (LessSafeKey, Nonce) {
    let key = UnboundKey::new(&CHACHA20_POLY1305, blake3::keyed_hash(key, salt).as_bytes()).expect("32 bytes");
    (LessSafeKey::new(key), Nonce::assume_unique_for_key([0; NONCE_LEN]))
}

fn checksum(name: &str, bytes: &[u8]) -> [u8; 32] {
    blake3::Hasher::new().update(name.as_bytes()).update(bytes).finalize().into()
}
