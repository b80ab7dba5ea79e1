//! When a node writes by newer formats: once every node of the cluster reads them. What a shard's machine does is
//! raised by itself, in [`super::versions`].

use std::sync::Weak;
use std::time::Duration;

use reckoner_runtime::datadir::DataDir;
use tokio::time::sleep;

use crate::peers::calls;
use crate::routing::context::Context;

/// Between two times that the others are asked. It is short because the format must rise about as soon as the machine
/// version does: only the format makes an older program reject the directory before it opens the log.
const ASK_INTERVAL: Duration = Duration::from_millis(250);

/// Asks the other nodes until this one writes the newest format that it knows. What it may write is kept in `data`
/// before anything has it.
pub async fn watch(context: Weak<Context>, data: Weak<DataDir>) {
    loop {
        {
            let (Some(context), Some(data)) = (context.upgrade(), data.upgrade()) else { return };
            let formats = context.host.formats();
            if formats.written() >= formats.newest() {
                return;
            }
            let format = read_by_all(&context).await.unwrap_or_default();
            if format > formats.written() {
                match data.write_format(format) {
                    Ok(()) => {
                        formats.raise(format);
                        tracing::info!(format, "every node supports this storage format; switching to it");
                    }
                    Err(error) => {
                        tracing::warn!(%error, format, "could not switch to the newer storage format; retrying")
                    }
                }
            }
        }
        sleep(ASK_INTERVAL).await;
    }
}

/// The newest format that every node reads. One that does not answer may be an older program.
async fn read_by_all(context: &Context) -> Option<u32> {
    let others = calls::greet_others(context).await?;
    others.iter().map(|reply| reply.format).chain([context.host.formats().newest()]).min()
}
