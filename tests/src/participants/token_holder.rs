//! In a run with whole nodes: a caller whose tokens are made, used and revoked while the storm goes on. A token works
//! from the moment that it is made; once it is revoked, no node changes anything for it, however little that node has
//! heard; and the audit log stays one chain that holds every revocation.

use std::time::Duration;

use rand::Rng as _;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{CreateTokenRequest, Grant, Role};
use reckoner_sdk::trust::audit::verify;
use reckoner_sdk::trust::credentials::Credentials;
use tokio::time::sleep;

use crate::world::World;

/// The name of its machine.
pub const NAME: &str = "holder";

/// The number of its clients and random numbers.
const NUMBER: u64 = 77;

/// Goes on until the storm is over, and once more.
pub async fn work(world: World) -> turmoil::Result {
    world.opened().await;
    let (admin, mut random) = (world.client(NUMBER), world.random(NUMBER));
    let mut names = Vec::new();
    for round in 0.. {
        let (is_last, name) = (!world.stormy(), format!("token-{round}"));
        let grant = Some(Grant { roles: vec![Role::Grant.into()], ..Grant::default() });
        let (lifetime, seed) = ("never".to_owned(), format!("{:032x}", random.random::<u128>()));
        let request = CreateTokenRequest { name: name.clone(), grant, lifetime, seed };
        let text = insist(async || admin.create_token(request.clone()).await).await?.text;
        let holder = world.client_with(NUMBER, Credentials::Token(text)).with_deadline(Duration::from_secs(1));
        if let Err(refused @ Error::Refused { .. }) = holder.who_am_i().await {
            world.violated(format!("{name} was made and is refused: {refused}"));
        }

        sleep(Duration::from_millis(random.random_range(0..2_000))).await;
        insist(async || admin.revoke_token(&name).await).await?;
        match holder.revoke_token("any").await {
            Err(Error::Unavailable { .. }) => (),
            Err(Error::Refused { code, .. }) if code == "UNAUTHENTICATED" => (),
            other => world.violated(format!("{name} was revoked and is answered {other:?}")),
        }
        names.push(name);
        if is_last {
            break;
        }
    }
    world.check(check_audit(&admin, &names).await);
    Ok(())
}

async fn check_audit(admin: &Client, revoked: &[String]) -> Result<(), String> {
    let mut lines: Vec<String> = Vec::new();
    loop {
        let page = insist(async || admin.audit(lines.len() as u64).await).await.map_err(|error| error.to_string())?;
        if page.lines.is_empty() {
            break;
        }
        lines.extend(page.lines);
    }
    verify(&lines.join("\n"), Some(&"0".repeat(64)))?;
    let is_written =
        |name: &&String| lines.iter().any(|line| line.contains(&format!(r#"RevokeToken","about":{{"name":"{name}""#)));
    revoked.iter().find(|name| !is_written(name)).map_or(Ok(()), |name| Err(format!("no audit entry revokes {name}")))
}

/// Repeats a call until somebody answers.
async fn insist<T>(call: impl AsyncFn() -> Result<T, Error>) -> Result<T, Error> {
    loop {
        match call().await {
            Err(Error::Unavailable { .. }) => sleep(Duration::from_millis(100)).await,
            answer => return answer,
        }
    }
}
