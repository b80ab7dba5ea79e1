//! The cluster's secret, and the certificate authority that follows from it. Every holder derives the same key and
//! signs its own certificates, so nodes need no ceremony to trust each other and no key ever touches a disk.
//!
//! During a rotation, the file lists several secrets. Their authorities do not cross-sign: clients of earlier releases
//! accept no intermediate certificate, and a certificate for the old key would outlive that key's retirement. Instead,
//! a node has a certificate from each authority, and the caller says which one it trusts.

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
use reckoner_core::base::hash::hex;
use reckoner_core::base::time::Period;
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

/// A caller offers this prefix and a fingerprint as an ALPN protocol to request that authority's certificate. No node
/// selects the protocol, and nodes of earlier releases ignore it.
pub(super) const AUTHORITY_PROTOCOL: &str = "reckoner-authority/";

const SECRET_LENGTH_MIN: usize = 64;

/// The secret of a cluster, with the other secrets of its file during a rotation. Each one that is not retired grants
/// node and administrator access. Cheap to clone.
#[derive(Clone)]
pub struct Secret(Arc<SecretSet>);

struct SecretSet {
    /// The secrets that are not retired. The first one signs.
    active: Vec<Authority>,
    /// The index of the authority for callers that request none.
    default: usize,
    roots: Arc<RootCertStore>,
    retired_seeds: Vec<[u8; 32]>,
}

struct Authority {
    issuer: CertifiedIssuer<'static, KeyPair>,
    anchor: TrustAnchor<'static>,
    fingerprint: String,
    /// Valid from 1975 to 4096: no cluster stops because a clock is wrong or a date has passed.
    member: Arc<CertifiedKey>,
    /// From which keys for other purposes follow.
    seed: [u8; 32],
}

impl Authority {
    fn new(text: &str) -> Authority {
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
        let anchor = roots.roots.remove(0);

        let mut member = CertificateParams::new([NODE_NAME.into(), CLUSTER_NAME.into()]).expect("these are names");
        member.extended_key_usages.push(ExtendedKeyUsagePurpose::ClientAuth);
        let member = sign(member, &issuer);
        Authority { issuer, fingerprint: fingerprint(&anchor), anchor, member, seed: seed_of(text) }
    }
}

/// The word before a secret in the file.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Mark {
    None,
    /// Still certifies the node to callers that request no authority.
    Previous,
    /// Counts only for [`Secret::derive_all`].
    Retired,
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
        Secret::of_parts(vec![Authority::new(text)], 0, Vec::new())
    }

    fn of_parts(active: Vec<Authority>, default: usize, retired_seeds: Vec<[u8; 32]>) -> Secret {
        let roots = RootCertStore { roots: active.iter().map(|authority| authority.anchor.clone()).collect() };
        Secret(Arc::new(SecretSet { active, default, roots: Arc::new(roots), retired_seeds }))
    }

    /// Reads a secret file. It has one secret on each line, and the first one without a mark signs. A secret that is
    /// being replaced is marked `previous`, and later `retired`. A comment starts with `#`.
    ///
    /// # Errors
    /// The file is missing, has an invalid line or no secret, or other users can read it.
    pub fn read(path: &Path) -> Result<Secret, Error> {
        Secret::parse(&read_untrimmed(path)?)
            .map_err(|why| Error::invalid(format!("cannot use {}: {why}", path.display())))
    }

    /// Reads the contents of a secret file. An error never quotes them.
    #[doc(hidden)]
    pub fn parse(contents: &str) -> Result<Secret, String> {
        let contents = contents.replace("\r\n", "\n");
        let mut entries: Vec<(Mark, &str)> = Vec::new();
        for (index, line) in contents.split(['\n', '\r']).enumerate() {
            let at_line = |why: &str| format!("line {} {why}", index + 1);
            let Some((mark, text)) = parse_line(line).map_err(at_line)? else { continue };
            if entries.iter().any(|(_, earlier)| *earlier == text) {
                return Err(at_line("repeats an earlier secret; list each secret once"));
            }
            if mark == Mark::Previous && entries.iter().any(|(earlier, _)| *earlier == mark) {
                return Err(at_line("is the second one marked 'previous'; mark the older secret 'retired'"));
            }
            entries.push((mark, text));
        }

        let marked = |wanted: Mark| entries.iter().filter(move |entry| entry.0 == wanted).map(|entry| entry.1);
        let mut active: Vec<Authority> = marked(Mark::None).map(Authority::new).collect();
        if active.is_empty() {
            return Err("it has no current secret; add a line with the output of 'reckoner secret'".to_owned());
        }
        let mut default = 0;
        if let Some(text) = marked(Mark::Previous).next() {
            default = active.len();
            active.push(Authority::new(text));
        }
        Ok(Secret::of_parts(active, default, marked(Mark::Retired).map(seed_of).collect()))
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

    /// A key that follows from the signing secret and a purpose, and tells nothing of either.
    pub fn derive(&self, purpose: &str) -> [u8; 32] {
        key_of(&self.0.active[0].seed, purpose)
    }

    /// The key of each secret that is not retired, starting with that of [`Secret::derive`].
    #[doc(hidden)]
    pub fn derive_active(&self, purpose: &str) -> Vec<[u8; 32]> {
        self.0.active.iter().map(|authority| key_of(&authority.seed, purpose)).collect()
    }

    /// The keys of [`Secret::derive_active`], and then those of the retired secrets.
    #[doc(hidden)]
    pub fn derive_all(&self, purpose: &str) -> Vec<[u8; 32]> {
        let mut keys = self.derive_active(purpose);
        keys.extend(self.0.retired_seeds.iter().map(|seed| key_of(seed, purpose)));
        keys
    }

    /// Whether more than one secret grants access.
    #[doc(hidden)]
    pub fn is_rotating(&self) -> bool {
        self.0.active.len() > 1
    }

    /// The authority's certificate, for curl and other programs. During a rotation, those of all authorities.
    pub fn authority_pem(&self) -> String {
        self.0.active.iter().map(|authority| authority.issuer.pem()).collect()
    }

    /// The certificate of one authority: the one with this fingerprint, or else the default one.
    #[doc(hidden)]
    pub fn authority_pem_for(&self, fingerprint: Option<&str>) -> String {
        self.authority(fingerprint.map(str::as_bytes)).issuer.pem()
    }

    /// The authority's fingerprint in new tokens.
    pub fn fingerprint(&self) -> String {
        self.0.active[0].fingerprint.clone()
    }

    /// The authorities of the secrets that are not retired, as the only ones that are trusted.
    pub fn roots(&self) -> Arc<RootCertStore> {
        self.0.roots.clone()
    }

    /// The certificate that shows a holder of the signing secret, as a server and as a client.
    pub fn member(&self) -> Arc<CertifiedKey> {
        self.0.active[0].member.clone()
    }

    /// The member's certificate for a caller that offers these ALPN protocols.
    #[doc(hidden)]
    pub fn member_for<'a>(&self, mut protocols: impl Iterator<Item = &'a [u8]>) -> Arc<CertifiedKey> {
        let requested = protocols.find_map(|protocol| protocol.strip_prefix(AUTHORITY_PROTOCOL.as_bytes()));
        self.authority(requested).member.clone()
    }

    fn authority(&self, requested: Option<&[u8]>) -> &Authority {
        let found = self.0.active.iter().find(|authority| Some(authority.fingerprint.as_bytes()) == requested);
        found.unwrap_or(&self.0.active[self.0.default])
    }

    /// A server's certificate for other programs. What is no name or address is left out of it.
    pub fn certify(&self, names: &[String], valid: Period) -> Arc<CertifiedKey> {
        let names: Vec<String> = names.iter().filter(|name| name.is_ascii()).cloned().collect();
        let mut params = CertificateParams::new(names).expect("the names are ASCII");
        let date = |ns: i64| rcgen::date_time_ymd(1970, 1, 1) + Duration::from_nanos(ns.max(0).unsigned_abs());
        (params.not_before, params.not_after) = (date(valid.from.0), date(valid.until.0));
        sign(params, &self.authority(None).issuer)
    }
}

/// `None` for a blank line or a comment.
fn parse_line(line: &str) -> Result<Option<(Mark, &str)>, &'static str> {
    let words = line.trim_start_matches('\u{feff}').split_whitespace();
    let words: Vec<&str> = words.take_while(|word| !word.starts_with('#')).collect();
    let is_mark = |word: &str, mark: &str| word.trim_end_matches(':').eq_ignore_ascii_case(mark);
    let (mark, text) = match words[..] {
        [] => return Ok(None),
        [text] => (Mark::None, text),
        [word, text] if is_mark(word, "previous") => (Mark::Previous, text),
        [word, text] if is_mark(word, "retired") => (Mark::Retired, text),
        _ => return Err("must be 'SECRET', 'previous SECRET', 'retired SECRET', or a comment that starts with #"),
    };
    if text.len() < SECRET_LENGTH_MIN || !text.bytes().all(|digit| digit.is_ascii_alphanumeric()) {
        return Err("is not a valid secret of at least 64 letters and digits; generate one with 'reckoner secret'");
    }
    Ok(Some((mark, text)))
}

fn seed_of(text: &str) -> [u8; 32] {
    blake3::derive_key("reckoner keys", text.as_bytes())
}

fn key_of(seed: &[u8; 32], purpose: &str) -> [u8; 32] {
    *blake3::keyed_hash(seed, purpose.as_bytes()).as_bytes()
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
    Ok(read_untrimmed(path)?.trim().to_owned())
}

fn read_untrimmed(path: &Path) -> Result<String, Error> {
    let failed = |error: io::Error| Error::invalid(format!("cannot read {}: {error}", path.display()));
    if fs::metadata(path).map_err(failed)?.permissions().mode() & 0o006 != 0 {
        return Err(Error::invalid(format!("other users can read {0}; run: chmod 600 {0}", path.display())));
    }
    String::from_utf8(fs::read(path).map_err(failed)?)
        .map_err(|_| Error::invalid(format!("{} is not UTF-8 text; save it as UTF-8", path.display())))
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

    /// `A`, `B` and `C` stand for secrets.
    fn parse(contents: &str) -> Result<Secret, String> {
        let expand = |text: String, name: &str| text.replace(name, &name.repeat(64));
        Secret::parse(&["A", "B", "C"].into_iter().fold(contents.to_owned(), expand))
    }

    fn keys(names: &str) -> Vec<[u8; 32]> {
        names.chars().map(|name| Secret::new(&name.to_string().repeat(64)).derive("test")).collect()
    }

    #[test]
    fn the_first_secret_without_a_mark_signs() {
        for (contents, active, all) in [
            ("A", "A", "A"),
            ("\u{feff}A\r\n", "A", "A"),
            ("# production\r\r  A\t# since 2026\r", "A", "A"),
            ("A\n\nB\n", "AB", "AB"),
            ("previous A\r\nB\r\n", "BA", "BA"),
            ("Retired: A\nprevious\tB\nC", "CB", "CBA"),
        ] {
            let secret = parse(contents).unwrap();
            assert_eq!(secret.derive("test"), keys(active)[0], "{contents:?}");
            assert_eq!(secret.derive_active("test"), keys(active), "{contents:?}");
            assert_eq!(secret.derive_all("test"), keys(all), "{contents:?}");
            assert_eq!(secret.is_rotating(), active.len() > 1, "{contents:?}");
            assert_eq!(secret.authority_pem().matches("-----BEGIN").count(), active.len(), "{contents:?}");
        }
    }

    #[test]
    fn an_error_names_the_line_and_shows_no_secret() {
        for (contents, expected) in [
            ("# empty\n", "it has no current secret"),
            ("previous A\nretired B", "it has no current secret"),
            ("\r\nA\r\nshort", "line 3 is not a valid secret"),
            ("\"A\"", "line 1 is not a valid secret"),
            ("A#B", "line 1 is not a valid secret"),
            ("A\nretierd B", "line 2 must be"),
            ("A\nB retired", "line 2 must be"),
            ("A\nretired A", "line 2 repeats"),
            ("previous A\nprevious B\nC", "line 2 is the second"),
        ] {
            let error = parse(contents).unwrap_err();
            assert!(error.starts_with(expected) && !error.contains("AAA") && !error.contains("BBB"), "{error}");
        }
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
