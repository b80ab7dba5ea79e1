//! Files of usage against the pretended cluster: what counts, however often, in how many files and in which form it
//! comes.

use reckoner_cli::Exit;

use crate::cli::{reckoner, write};
use crate::fake::{Fake, Faults};

fn line(account: &str, quantity: &str) -> String {
    with_id("", account, quantity)
}

fn with_id(id: &str, account: &str, quantity: &str) -> String {
    let id = if id.is_empty() { String::new() } else { format!(r#""id":"{id}","#) };
    format!(
        r#"{{{id}"account":"{account}","service":"api","usage_type":"calls","quantity":{quantity},"start":"2024-09-18T22:00:00Z"}}"#
    ) + "\n"
}

/// A cluster, a folder, and files that are pushed from there.
struct PushTest {
    fake: Fake,
    folder: tempfile::TempDir,
}

impl PushTest {
    async fn new() -> PushTest {
        PushTest { fake: Fake::start(&["acme"], Faults::default(), 1).await, folder: tempfile::tempdir().unwrap() }
    }

    async fn push(&self, name: &str, text: &str, more: &[&str]) -> Exit {
        let (file, endpoint) = (write(self.folder.path(), name, text), self.fake.endpoints.join(","));
        let push = ["usage", "push", "-f", &file, "--endpoint", &endpoint];
        reckoner(&[&push, more].concat()).await
    }

    /// Records, and thousandths of calls.
    fn counted(&self) -> (u64, i128) {
        self.fake.counted("acme")
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_record_with_an_id_counts_once_in_all_files() {
    let pushing = PushTest::new().await;
    let (one, two, three) = (with_id("1", "acme", "1"), with_id("2", "acme", "2"), with_id("3", "acme", "3"));
    assert_eq!(pushing.push("monday.jsonl", &format!("{one}{two}"), &[]).await, Exit::Ok);
    assert_eq!(pushing.push("tuesday.jsonl", &format!("{two}{three}"), &[]).await, Exit::Ok, "exports overlap");
    assert_eq!(pushing.push("edited.jsonl", &format!("\n{three}{one}{one}"), &[]).await, Exit::Ok, "lines repeat");
    let csv = "id,account,service,usage_type,quantity,start\n2,acme,api,calls,2,2024-09-18T22:00:00Z\n";
    assert_eq!(pushing.push("as.csv", csv, &[]).await, Exit::Ok, "another form");
    assert_eq!(pushing.counted(), (3, 6_000));
    let changed = with_id("2", "acme", "20");
    assert_eq!(pushing.push("changed.jsonl", &changed, &[]).await, Exit::Failed, "changed content under an old id");
    assert_eq!(pushing.counted(), (3, 6_000));
    assert_eq!(
        pushing.push("others.jsonl", &changed, &["--producer", "meter-7"]).await,
        Exit::Ok,
        "ids are a producer's"
    );
    assert_eq!(pushing.counted(), (4, 26_000));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_cannot_be_known_is_told_before_anything_is_sent() {
    let pushing = PushTest::new().await;
    let some = format!("{}{}", with_id("1", "acme", "1"), line("acme", "1"));
    assert_eq!(pushing.push("some.jsonl", &some, &[]).await, Exit::Failed, "one has an id, one has none");
    assert_eq!(pushing.counted(), (0, 0));
    assert_eq!(pushing.push("some.jsonl", &some, &["--by-line"]).await, Exit::Ok);
    assert_eq!(pushing.counted(), (2, 2_000));

    // The memory for ids does not limit a file, because older ids move to disk.
    pushing.fake.world.lock().ids_bytes_max = 200 * reckoner_core::usage::ids::ID_BYTES;
    let many: String = (0..250).map(|id| with_id(&format!("m-{id}"), "acme", "1")).collect();
    assert_eq!(pushing.push("many.jsonl", &many, &[]).await, Exit::Ok);
    assert_eq!(pushing.push("twice.jsonl", &many.repeat(2), &[]).await, Exit::Ok);
    assert_eq!(pushing.counted(), (252, 252_000));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn columns_may_have_other_names() {
    let pushing = PushTest::new().await;
    let csv = "Kunde,service,usage_type,Menge,start,Notiz\nacme,api,calls,1.5,2024-09-18,x\n";
    assert_eq!(pushing.push("export.csv", csv, &[]).await, Exit::Failed);
    let named = ["--column", "account=Kunde", "--column", "quantity=Menge"];
    assert_eq!(pushing.push("export.csv", csv, &named).await, Exit::Ok);
    assert_eq!(pushing.counted(), (1, 1_500));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_file_counts_once_however_often_it_is_pushed() {
    let fake = Fake::start(&["acme"], Faults { lost_reply: 20, ..Faults::default() }, 1).await;
    let endpoint = fake.endpoints.join(",");
    let folder = tempfile::tempdir().unwrap();
    let text: String = (1..=500).map(|_| line("acme", "0.001")).collect();
    let file = write(folder.path(), "usage.jsonl", &text);
    let push = ["usage", "push", "-f", &file, "--endpoint", &endpoint];
    for _ in 0..2 {
        assert_eq!(reckoner(&push).await, Exit::Ok);
        assert_eq!(fake.counted("acme"), (500, 500));
    }
    // Another file is another producer.
    let csv = "account,service,usage_type,quantity,start\nacme,api,calls,0.002,2024-09-18\n";
    let file = write(folder.path(), "usage.csv", csv);
    assert_eq!(reckoner(&["usage", "push", "-f", &file, "--endpoint", &endpoint, "-o", "json"]).await, Exit::Ok);
    assert_eq!(fake.counted("acme"), (501, 502));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn of_a_file_with_ids_the_good_lines_stand() {
    let pushing = PushTest::new().await;
    let (one, two, three) = (with_id("1", "acme", "1"), with_id("2", "nobody", "1"), with_id("3", "acme", "1"));
    let bad = format!("{one}nonsense\n{two}{three}");
    assert_eq!(pushing.push("usage.jsonl", &bad, &[]).await, Exit::Failed);
    assert_eq!(pushing.counted(), (2, 2_000));
    let cut = format!("{one}{}{}", with_id("4", "acme", "1"), &three[..40]);
    assert_eq!(pushing.push("usage.jsonl", &cut, &[]).await, Exit::Failed);
    assert_eq!(pushing.counted(), (3, 3_000), "what came before the cut stands");
    assert_eq!(pushing.push("usage.jsonl", &format!("{one}{three}"), &[]).await, Exit::Ok, "repaired");
    assert_eq!(pushing.counted(), (3, 3_000));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn of_a_file_known_by_its_lines_nothing_is_sent_before_all_are_good() {
    let good = line("acme", "1");
    let bad = [
        ("nonsense", format!("{good}nonsense\n{good}")),
        ("a wrong field", format!("{good}{}{good}", line("acme", "\"many\""))),
        ("a name that is too long", format!("{good}{}{good}", good.replace("calls", &"c".repeat(2_000)))),
        ("a cut-off end", format!("{good}{good}{}", &good[..40])),
    ];
    for more in [&[][..], &["--producer", "log"], &["--by-line"], &["--by-line", "-o", "json"]] {
        for (what, bad) in &bad {
            let pushing = PushTest::new().await;
            assert_eq!(pushing.push("usage.jsonl", bad, more).await, Exit::Failed, "{what} {more:?}");
            // A named file may be growing: its whole lines do not wait for the last one.
            let is_growing = *what == "a cut-off end" && more.contains(&"--producer");
            let sent = if is_growing { (2, 2_000) } else { (0, 0) };
            assert_eq!(pushing.counted(), sent, "{what} {more:?}");
            assert_eq!(pushing.push("usage.jsonl", &good.repeat(3), more).await, Exit::Ok, "{what} {more:?}: repaired");
            assert_eq!(pushing.counted(), (3, 3_000), "{what} {more:?}: each line once");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_file_with_refused_lines_is_pushed_again_once_the_cluster_is_mended() {
    for more in [&[][..], &["--producer", "log"]] {
        let pushing = PushTest::new().await;
        let text = format!("{}{}{}", line("acme", "1"), line("globex", "5"), line("acme", "2"));
        assert_eq!(pushing.push("usage.jsonl", &text, more).await, Exit::Failed, "nobody knows globex");
        assert_eq!(pushing.counted(), (2, 3_000));
        pushing.fake.world.lock().add_root("globex");
        assert_eq!(pushing.push("usage.jsonl", &text, more).await, Exit::Ok);
        assert_eq!((pushing.counted(), pushing.fake.counted("globex")), ((2, 3_000), (1, 5_000)));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_push_that_breaks_off_ends_in_time_and_is_safe_to_repeat() {
    let pushing = PushTest::new().await;
    let texts = [line("acme", "1").repeat(3), with_id("1", "acme", "1")];
    for (at, text) in texts.iter().enumerate() {
        pushing.fake.world.lock().faults.dropped = 100;
        let name = format!("{at}.jsonl");
        assert_eq!(pushing.push(&name, text, &["--timeout", "1"]).await, Exit::Unavailable);
        // Attempts are up to 100 ms apart: about 15 in one second, and over 300 in the default timeout of 30 seconds.
        // A busy machine makes fewer.
        let attempts = std::mem::take(&mut pushing.fake.world.lock().dropped_batches);
        assert!(attempts < 75, "{attempts} attempts before the push gave up");
        pushing.fake.world.lock().faults.dropped = 0;
        assert_eq!(pushing.push(&name, text, &[]).await, Exit::Ok);
    }
    assert_eq!(pushing.counted(), (4, 4_000));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_growing_file_is_known_by_its_beginning() {
    let fake = Fake::start(&["acme"], Faults::default(), 1).await;
    let endpoint = fake.endpoints.join(",");
    let folder = tempfile::tempdir().unwrap();
    let push = async |text: &str| {
        let file = write(folder.path(), "log.jsonl", text);
        reckoner(&["usage", "push", "-f", &file, "--producer", "log", "--endpoint", &endpoint]).await
    };
    let (one, two) = (line("acme", "1"), line("acme", "2"));
    assert_eq!(push(&one).await, Exit::Ok);
    assert_eq!(push(&format!("{one}{two}")).await, Exit::Ok);
    assert_eq!(fake.counted("acme"), (2, 3_000));
    assert_eq!(push(&format!("{two}{two}{one}")).await, Exit::Failed, "the beginning was edited");
    assert_eq!(push(&one).await, Exit::Failed, "the file became shorter");
    assert_eq!(fake.counted("acme"), (2, 3_000));
    assert_eq!(push(&format!("{one}{two}{one}")).await, Exit::Ok);
    assert_eq!(fake.counted("acme"), (3, 4_000));
}
