//! Describes the holds that keep other work waiting, for `cluster status`.

use reckoner_cluster::metadata::command::StepKind;
use reckoner_cluster::routing::context::Context;
use reckoner_core::base::time::SECOND;

/// A job normally holds a catalogue for milliseconds.
const HOLD_NANOSECONDS_MAX: i64 = 3 * SECOND;

/// One sentence for each hold in a group that this node leads.
pub(super) fn blocking(context: &Context) -> Vec<String> {
    let (now, state, mut sentences) = (context.clock.now(), context.meta.state(), Vec::new());
    for shard in context.shards.all().iter().filter(|shard| shard.leads()) {
        let holds = shard.holds();
        let long = holds.values().filter(|hold| now.0 - hold.since().0 > HOLD_NANOSECONDS_MAX && now < hold.until);
        sentences.extend(long.map(|hold| {
            format!(
                "a hold for a new version of catalogue '{}' blocks its sign-ups, contract changes and closes; the hold \
                 ends with its job, which needs a leader in every shard",
                hold.name
            )
        }));
    }
    for job in state.jobs().iter().filter(|_| context.meta.leads()) {
        let is_move = job.next_step().is_some_and(|step| job.steps[step].kind() == StepKind::TransferAccount);
        if is_move && let Some(why) = context.waits.of(&job.id) {
            sentences.push(format!("job {} is moving an account, whose usage can be on hold meanwhile: {why}", job.id));
        }
    }
    sentences
}
