//! Builds a message and hands it to the SMTP server of the settings.

use std::net::IpAddr;
use std::time::{Duration, SystemTime};

use http::Uri;
use lettre::message::header::{ContentType, HeaderName, HeaderValue};
use lettre::message::{Attachment, Mailbox, MultiPart, SinglePart};
use lettre::transport::smtp::authentication::Credentials;
use lettre::transport::smtp::client::{Tls, TlsParameters};
use lettre::transport::smtp::extension::ClientId;
use lettre::transport::smtp::{Error, PoolConfig};
use lettre::{Address, AsyncSmtpTransport, AsyncTransport as _, Message, Tokio1Executor};
use reckoner_core::base::time::Timestamp;
use reckoner_runtime::config::{BadSetting, Config};
use reckoner_sdk::trust::secret::read_private;
use tokio::sync::Semaphore;

use super::templates::Templates;
use crate::addresses::is_this_machine;

/// How long the server may take for one message.
const PATIENCE: Duration = Duration::from_secs(60);

/// Replies that concern the connection or our login, whatever the message: closing, no TLS, authentication.
const SERVER_CODES: [u16; 6] = [421, 454, 530, 534, 535, 538];

/// Relays have no common code for a quota, and many use a permanent one. These phrases mean the sender's quota.
const SENDER_QUOTA: [&str; 10] = [
    "5.4.5",
    "sending limit",
    "sending quota",
    "sending rate",
    "submissionquota",
    "relay limit",
    "relay quota",
    "daily",
    "hourly",
    "credits exceeded",
];

/// These mean the recipient's quota, whatever else the reply says.
const MAILBOX_QUOTA: [&str; 6] =
    ["4.2.2", "5.2.2", "mailbox full", "mailbox is full", "full mailbox", "receiving mail"];

/// These mean a quota of either.
const ANY_QUOTA: [&str; 6] = ["quota", "limit", "exceeded", "too many", "throttl", "storage"];

/// A message that is too large exceeds a limit too, but waiting does not help.
const SIZE_LIMIT: [&str; 5] = ["5.3.4", "5.2.3", "size", "too large", "too big"];

/// One email.
#[derive(Clone, Debug)]
pub struct Mail {
    /// The same whenever this email is sent, so that a mail program can hide a duplicate.
    pub id: String,
    pub name: String,
    pub address: String,
    pub subject: String,
    pub text: String,
    /// The file name and the content of each PDF or XML file.
    pub attachments: Vec<(String, Vec<u8>)>,
}

/// Why an email was not sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MailError {
    /// The server takes no email at all.
    Server(String),
    /// This email may be accepted later.
    Temporary(String),
    Permanent(String),
}

/// A node's SMTP client and templates.
pub struct Mailer {
    pub templates: Templates,
    transport: AsyncSmtpTransport<Tokio1Executor>,
    from: Mailbox,
    connections: Semaphore,
}

impl Mailer {
    /// `None` if the settings name no SMTP server.
    pub fn of(config: &Config) -> Result<Option<Mailer>, BadSetting> {
        let Some(url) = &config.smtp_server else { return Ok(None) };
        let bad = |setting| move |message: String| BadSetting { setting, message };
        let from = config.mail_from.as_deref().and_then(sender_of).ok_or_else(|| {
            bad("mail_from")(
                "email needs a valid sender; write it like: Example Cloud <billing@example.com>".to_owned(),
            )
        })?;
        let (host, port, tls) = server_in(url, config.smtp_plaintext).map_err(bad("smtp_server"))?;
        let pool = PoolConfig::new().max_size(config.smtp_connections);
        let mut transport = AsyncSmtpTransport::<Tokio1Executor>::builder_dangerous(host)
            .hello_name(greeting_name(config.public_url.as_deref(), &from.email))
            .port(port)
            .tls(tls)
            .pool_config(pool);
        if let (Some(user), Some(file)) = (&config.smtp_user, &config.smtp_password_file) {
            let password = read_private(file).map_err(|error| bad("smtp_password_file")(error.to_string()))?;
            transport = transport.credentials(Credentials::new(user.clone(), password));
        }
        let templates = Templates::read(config.mail_templates.as_deref()).map_err(bad("mail_templates"))?;
        let connections = Semaphore::new(config.smtp_connections as usize);
        Ok(Some(Mailer { templates, transport: transport.build(), from, connections }))
    }

    pub async fn send(&self, mail: Mail, now: Timestamp) -> Result<(), MailError> {
        let invalid = || "the customer's email address is not valid; correct it in the profile".to_owned();
        let address =
            mail.address.parse().ok().and_then(with_ascii_domain).ok_or_else(|| MailError::Permanent(invalid()))?;
        let message = message_of(mail, (&self.from, &address), now).map_err(MailError::Permanent)?;
        let _connection = self.connections.acquire().await;
        let silent = |_| MailError::Server(format!("the SMTP server did not answer within {PATIENCE:?}"));
        let sent = tokio::time::timeout(PATIENCE, self.transport.send(message)).await.map_err(silent)?;
        match sent.map(drop).map_err(|error| error_of(&error, address.as_ref())) {
            // The error does not say whether the server has rejected this email, or already our greeting or login.
            Err(MailError::Permanent(why)) => {
                match tokio::time::timeout(PATIENCE, self.transport.test_connection()).await {
                    Ok(Err(error)) if error.is_permanent() => Err(MailError::Server(why)),
                    _ => Err(MailError::Permanent(why)),
                }
            }
            result => result,
        }
    }
}

fn sender_of(text: &str) -> Option<Mailbox> {
    let Mailbox { name, email } = text.parse().ok()?;
    Some(Mailbox::new(name, with_ascii_domain(email)?))
}

/// Writes an international domain in Punycode, which every server takes. Only SMTPUTF8 can carry it as it is.
fn with_ascii_domain(address: Address) -> Option<Address> {
    if address.domain().is_ascii() {
        return Some(address);
    }
    Address::new(address.user(), idna::domain_to_ascii(address.domain()).ok()?).ok()
}

/// The name in `EHLO`. Relays reject a name that is not a full domain, as the host name of a container is.
fn greeting_name(public_url: Option<&str>, sender: &Address) -> ClientId {
    let host = public_url.and_then(|url| url.split_once("://")?.1.split(['/', ':']).next());
    let is_domain = |name: &String| name.contains('.') && !name.contains(['@', '[']) && name.parse::<IpAddr>().is_err();
    let domain = host.and_then(|host| idna::domain_to_ascii(host).ok()).filter(is_domain);
    ClientId::Domain(domain.unwrap_or_else(|| sender.domain().to_owned()))
}

/// The host, the port and the encryption of an `smtp://` or `smtps://` URL.
fn server_in(url: &str, is_plaintext: bool) -> Result<(String, u16, Tls), String> {
    let form =
        "use the form smtp://HOST:587 for STARTTLS or smtps://HOST:465 for TLS, and put the login in `smtp_user`";
    let uri = url.parse::<Uri>().ok().filter(|uri| uri.path().len() <= 1 && !url.contains(['@', '?']));
    let parts = uri.as_ref().and_then(|uri| Some((uri.scheme_str()?, uri.authority()?)));
    let parts = parts.filter(|(_, own)| own.port_u16().is_some() || own.as_str() == own.host());
    let Some((scheme @ ("smtp" | "smtps"), authority)) = parts else {
        return Err(format!("the URL is not valid; {form}"));
    };
    let host = authority.host().trim_matches(['[', ']']).to_owned();
    let parameters = || TlsParameters::new(host.clone()).map_err(|error| error.to_string());
    let (tls, port) = match scheme {
        "smtps" => (Tls::Wrapper(parameters()?), 465),
        _ if is_plaintext || is_this_machine(&host) => (Tls::None, 25),
        _ => (Tls::Required(parameters()?), 587),
    };
    Ok((host, authority.port_u16().unwrap_or(port), tls))
}

fn message_of(mail: Mail, (from, to): (&Mailbox, &Address), now: Timestamp) -> Result<Message, String> {
    let to = Mailbox::new(Some(header_text(&mail.name)), to.clone());
    let automatic = HeaderValue::new(HeaderName::new_from_ascii_str("Auto-Submitted"), "auto-generated".to_owned());
    let head = Message::builder()
        .date(SystemTime::UNIX_EPOCH + Duration::from_nanos(now.0.unsigned_abs()))
        .message_id(Some(format!("<{}@{}>", mail.id, from.email.domain())))
        .from(from.clone())
        .to(to)
        .subject(header_text(&mail.subject))
        .raw_header(automatic);

    let text = SinglePart::plain(mail.text);
    let attach = |parts: MultiPart, (name, bytes): (String, Vec<u8>)| {
        let name = name.replace(|own: char| !own.is_alphanumeric() && !"-_.".contains(own), "-");
        let media_type = if name.ends_with(".xml") { "application/xml" } else { "application/pdf" };
        parts.singlepart(Attachment::new(name).body(bytes, ContentType::parse(media_type).expect("a valid media type")))
    };
    let message = match mail.attachments.is_empty() {
        true => head.singlepart(text),
        false => head.multipart(mail.attachments.into_iter().fold(MultiPart::mixed().singlepart(text), attach)),
    };
    message.map_err(|error| format!("the email cannot be built: {error}"))
}

/// Keeps text on one line. An invisible word joiner stops mail programs from decoding text such as `=?utf-8?q?x?=`.
fn header_text(text: &str) -> String {
    text.replace(char::is_control, " ").replace("=?", "=\u{2060}?")
}

/// The reason is stored, so the customer's address is taken out of it.
fn error_of(error: &Error, address: &str) -> MailError {
    let reply = error.to_string().replace(address, "ADDRESS").replace(char::is_control, " ");
    match error.status().map(u16::from) {
        Some(code) => error_of_reply(code, &reply),
        None if error.is_client() && !address.is_ascii() => MailError::Permanent(
            "the address has non-ASCII characters before the @, and the SMTP server does not support that (SMTPUTF8); \
             use another address in the profile"
                .to_owned(),
        ),
        None => MailError::Server(format!("{reply:.200}")),
    }
}

fn error_of_reply(code: u16, reply: &str) -> MailError {
    let (why, reply) = (format!("{reply:.200}"), reply.to_lowercase());
    let has = |phrases: &[&str]| phrases.iter().any(|phrase| reply.contains(phrase));
    match code {
        _ if SERVER_CODES.contains(&code) => MailError::Server(why),
        _ if has(&MAILBOX_QUOTA) => MailError::Temporary(why),
        500.. if has(&SIZE_LIMIT) => MailError::Permanent(why),
        _ if has(&SENDER_QUOTA) && has(&ANY_QUOTA) => MailError::Server(why),
        500.. if !has(&ANY_QUOTA) => MailError::Permanent(why),
        _ => MailError::Temporary(why),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quota_is_waited_for_whatever_its_code() {
        let [server, temporary, permanent] = [MailError::Server, MailError::Temporary, MailError::Permanent];
        for (code, reply, expected) in [
            (550, "5.4.5 Daily user sending limit exceeded", server),
            (550, "5.7.0 Daily SMTP relay limit exceeded for user", server),
            (554, "5.2.0 STOREDRV.Submission.Exception:SubmissionQuotaExceededException", server),
            (451, "Authentication failed: Maximum credits exceeded", server),
            (454, "Throttling failure: Daily message quota exceeded", server),
            (550, "5.4.6 mail rate exceeded limit", temporary),
            (554, "5.7.1 <ADDRESS>: Recipient address rejected: You have exceeded your quota", temporary),
            (552, "5.2.2 The recipient is over its daily quota", temporary),
            (552, "Requested mail action aborted: exceeded storage allocation", temporary),
            (450, "4.2.0 greylisted", temporary),
            (552, "5.3.4 Message size exceeds fixed limit", permanent),
            (550, "5.1.1 no such user at dailynews.example", permanent),
        ] {
            assert_eq!(error_of_reply(code, reply), expected(reply.to_owned()));
        }
    }

    #[test]
    fn the_greeting_names_a_full_domain_in_ascii() {
        let sender = sender_of("Bücher <rechnung@bücher.example>").unwrap().email;
        for (public_url, name) in [
            (None, "xn--bcher-kva.example"),
            (Some("https://billing.example.com:8443/shop"), "billing.example.com"),
            (Some("https://münchen.example"), "xn--mnchen-3ya.example"),
            (Some("http://localhost:7400"), "xn--bcher-kva.example"),
            (Some("http://10.0.0.1"), "xn--bcher-kva.example"),
            (Some("http://[::1]:7400"), "xn--bcher-kva.example"),
        ] {
            assert_eq!(greeting_name(public_url, &sender).to_string(), name);
        }
    }

    #[test]
    fn only_this_machine_gets_plain_text_unless_the_settings_allow_it() {
        let read = |url, is_plaintext| {
            server_in(url, is_plaintext)
                .ok()
                .map(|(_, port, tls)| (port, matches!(tls, Tls::None), matches!(tls, Tls::Wrapper(_))))
        };
        assert_eq!(read("smtp://mail.example", false), Some((587, false, false)));
        assert_eq!(read("smtps://mail.example", true), Some((465, false, true)));
        assert_eq!(read("smtp://mail.example:2525", true), Some((2525, true, false)));
        assert_eq!(read("smtp://127.0.0.1", false), Some((25, true, false)));
        for url in
            ["mail.example:587", "smtp://me:secret@mail.example", "smtp://mail.example:70000", "https://mail.example"]
        {
            assert_eq!(read(url, false), None, "{url}");
        }
    }
}
