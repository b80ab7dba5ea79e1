//! The cluster's secret, and the certificate authority that follows from it. Every holder derives the same key and
//! signs its own certificates, so nodes need no ceremony to trust each other and no key ever touches a disk.

use std::fs;
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use p256::pkcs8::EncodePrivateKey as _;
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, ExtendedKeyUsagePurpose, IsCa, KeyPair,
    KeyUsagePurpose,
};
use reckoner_shard::base::hash::hex;
use reckoner_shard::base::time::Period;
use rustls::RootCertStore;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer, TrustAnchor};
use rustls::sign::CertifiedKey;

use super::token::sha256;
use crate::error::Error;

/// The name by which nodes call each other. Every member's certificate has it, wherever the node stands.
pub const NODE_NAME: &str = "node.reckoner.internal";

/// The name by which our own clients call a node.
pub const CLUSTER_NAME: &str = "cluster.reckoner.internal";

/// The secret of a cluster. Whoever holds it is a node or an administrator. Cheap to clone.
#[derive(Clone)]
pub struct Secret(Arc<Authority>);

struct Authority {
    issuer: CertifiedIssuer<'static, KeyPair>,
    roots: Arc<RootCertStore>,
    /// Valid from 1975 to 4096: no cluster stops because a clock is wrong or a date has passed.
    member: Arc<CertifiedKey>,
    /// From which keys for other purposes follow.
    seed: [u8; 32],
}

impl std::fmt::Debug for Secret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Secret of authority {}", self.fingerprint())
    }
}

impl Secret {
    /// The text of a new secret: 256 random bits.
    pub fn draw() -> String {
        hex(&rand::random::<[u8; 32]>())
    }

    /// The secret that has this text.
    pub fn new(text: &str) -> Secret {
        // One seed in four billion is no key; the next one is tried then.
        let seeds = (0..).map(|turn| blake3::derive_key("reckoner authority", format!("{turn} {text}").as_bytes()));
        let key = seeds.filter_map(|seed| p256::SecretKey::from_slice(&seed).ok()).next().expect("seeds never end");
        let key = key.to_pkcs8_der().ok().and_then(|key| KeyPair::try_from(key.as_bytes()).ok());

        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, "Reckoner cluster authority");
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        let issuer = CertifiedIssuer::self_signed(params, key.expect("a key of P-256")).expect("the key signs");
        let mut roots = RootCertStore::empty();
        roots.add(issuer.der().clone()).expect("the certificate is one of an authority");

        let mut member = CertificateParams::new([NODE_NAME.into(), CLUSTER_NAME.into()]).expect("these are names");
        member.extended_key_usages.push(ExtendedKeyUsagePurpose::ClientAuth);
        let member = sign(member, &issuer);
        Secret(Arc::new(Authority {
            issuer,
            roots: Arc::new(roots),
            member,
            seed: blake3::derive_key("reckoner keys", text.as_bytes()),
        }))
    }

    /// Reads the file of a secret.
    ///
    /// # Errors
    /// The file is missing, is no secret, or other users can read it.
    pub fn read(path: &Path) -> Result<Secret, Error> {
        let text = read_private(path)?;
        if text.len() < 64 || !text.bytes().all(|digit| digit.is_ascii_alphanumeric()) {
            let (path, next) = (path.display(), "generate one with 'reckoner secret > FILE'");
            return Err(Error::invalid(format!(
                "{path} does not contain a valid secret of at least 64 letters and digits; {next}"
            )));
        }
        Ok(Secret::new(&text))
    }

    /// The file that counts where none is named: nodes and commands of one user on one machine find each other by it.
    pub fn default_file() -> Option<PathBuf> {
        let set = |name| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
        Some(set("XDG_CONFIG_HOME").or_else(|| Some(set("HOME")?.join(".config")))?.join("reckoner/secret"))
    }

    /// Reads the default file, and makes it where it is missing.
    ///
    /// # Errors
    /// As [`Secret::read`]; there is no home directory, or it cannot be written.
    pub fn of_this_user() -> Result<Secret, Error> {
        let path = Secret::default_file()
            .ok_or_else(|| Error::invalid("HOME is not set; specify the secret file with --secret"))?;
        if let Some(error) = (!path.exists()).then(|| create(&path).err()).flatten().filter(|_| !path.exists()) {
            return Err(Error::invalid(format!(
                "cannot create {}: {error}; specify the secret file with --secret",
                path.display()
            )));
        }
        Secret::read(&path)
    }

    /// A key that follows from the secret and a purpose, and tells nothing of either.
    pub fn derive(&self, purpose: &str) -> [u8; 32] {
        *blake3::keyed_hash(&self.0.seed, purpose.as_bytes()).as_bytes()
    }

    /// The authority's certificate, for curl and other programs.
    pub fn authority_pem(&self) -> String {
        self.0.issuer.pem()
    }

    /// What tokens name the authority by.
    pub fn fingerprint(&self) -> String {
        fingerprint(&self.0.roots.roots[0])
    }

    /// The authority as the only one that is trusted.
    pub fn roots(&self) -> Arc<RootCertStore> {
        self.0.roots.clone()
    }

    /// The certificate that shows a holder of the secret, as a server and as a client.
    pub fn member(&self) -> Arc<CertifiedKey> {
        self.0.member.clone()
    }

    /// A server's certificate for other programs. What is no name or address is left out of it.
    pub fn certify(&self, names: &[String], valid: Period) -> Arc<CertifiedKey> {
        let names: Vec<String> = names.iter().filter(|name| name.is_ascii()).cloned().collect();
        let mut params = CertificateParams::new(names).expect("the names are ASCII");
        let date = |ns: i64| rcgen::date_time_ymd(1970, 1, 1) + Duration::from_nanos(ns.max(0).unsigned_abs());
        (params.not_before, params.not_after) = (date(valid.from.0), date(valid.until.0));
        sign(params, &self.0.issuer)
    }
}

/// 16 bytes of the SHA-256 of a public key: of the contents of its SubjectPublicKeyInfo, without tag and length.
pub fn fingerprint(authority: &TrustAnchor<'_>) -> String {
    hex(&sha256(&authority.subject_public_key_info)[..16])
}

/// The ciphers of all TLS here.
#[allow(deprecated)] // ring has no post-quantum exchange; its successor is a long C build
pub fn provider() -> Arc<CryptoProvider> {
    use rustls::crypto::ring::{default_provider, kx_group};
    // P-384 has no fast code in ring, and is no stronger than the authority's key: it comes last.
    let kx_groups = vec![kx_group::X25519, kx_group::SECP256R1, kx_group::SECP384R1];
    Arc::new(CryptoProvider { kx_groups, ..default_provider() })
}

/// The text of a file that other users may not read.
///
/// # Errors
/// It cannot be read, or they can.
pub fn read_private(path: &Path) -> Result<String, Error> {
    let failed = |error: io::Error| Error::invalid(format!("cannot read {}: {error}", path.display()));
    if fs::metadata(path).map_err(failed)?.permissions().mode() & 0o006 != 0 {
        return Err(Error::invalid(format!("other users can read {0}; run: chmod 600 {0}", path.display())));
    }
    Ok(fs::read_to_string(path).map_err(failed)?.trim().to_owned())
}

/// Signs a new key. The authority's certificate goes with it, since a token names it by its fingerprint alone.
fn sign(mut params: CertificateParams, issuer: &CertifiedIssuer<'static, KeyPair>) -> Arc<CertifiedKey> {
    params.distinguished_name.push(DnType::CommonName, "Reckoner node");
    params.extended_key_usages.push(ExtendedKeyUsagePurpose::ServerAuth);
    params.use_authority_key_identifier_extension = true;
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).expect("the system has random numbers");
    let certificate = params.signed_by(&key, issuer).expect("the key signs");
    let chain: Vec<CertificateDer<'static>> = vec![certificate.der().clone(), issuer.der().clone()];
    let key = PrivatePkcs8KeyDer::from(key.serialize_der()).into();
    Arc::new(CertifiedKey::from_der(chain, key, &provider()).expect("the key is that of the certificate"))
}

/// The file appears whole or not at all, and the first of several nodes that start together wins.
fn create(path: &Path) -> io::Result<()> {
    let folder = path.parent().expect("the file lies in a folder");
    fs::DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
    let mut file = tempfile::NamedTempFile::new_in(folder)?;
    writeln!(file, "{}", Secret::draw())?;
    file.as_file().sync_all()?;
    file.persist_noclobber(path)?;
    fs::File::open(folder)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_authority_follows_from_the_secret_alone() {
        assert_eq!(Secret::new("one").fingerprint(), Secret::new("one").fingerprint());
        assert_ne!(Secret::new("one").fingerprint(), Secret::new("two").fingerprint());
    }

    #[test]
    fn a_file_that_others_can_read_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("new/secret");
        create(&path).unwrap();
        let first = Secret::read(&path).unwrap().fingerprint();
        assert!(create(&path).is_err() && Secret::read(&path).unwrap().fingerprint() == first);
        fs::set_permissions(&path, fs::Permissions::from_mode(0o644)).unwrap();
        assert!(Secret::read(&path).unwrap_err().to_string().contains("chmod 600"));
    }
}
