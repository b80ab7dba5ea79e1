//! When a node writes by newer formats: once every node of the cluster reads them. What a shard's machine does is
//! raised by itself, in [`crate::drive::versions`].

use std::sync::Weak;
use std::time::Duration;

use futures::future::join_all;
use tokio::time::sleep;

use crate::base::datadir::DataDir;
use crate::peers::calls;
use crate::routing::context::Context;

/// Between two times that the others are asked.
const ASK_INTERVAL: Duration = Duration::from_secs(5);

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
                        tracing::info!(format, "every node reads this format; it is written from now on");
                    }
                    Err(error) => tracing::warn!(%error, format, "a newer format is not written yet"),
                }
            }
        }
        sleep(ASK_INTERVAL).await;
    }
}

/// The newest format that every node reads. One that does not answer may be an older program.
async fn read_by_all(context: &Context) -> Option<u32> {
    let state = context.meta.state();
    let own = context.host.formats().newest();
    let others = state.nodes().filter(|row| row.id != context.node);
    let asked = others.map(|row| async { calls::greet(context, row).await.map(|reply| reply.format) });
    let read: Option<Vec<u32>> = join_all(asked).await.into_iter().collect();
    // A meta group that is only starting names nobody.
    state.nodes().next()?;
    read?.into_iter().chain([own]).min()
}
