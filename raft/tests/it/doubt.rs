//! Replicas that lack a part of what they acknowledged: an older copy of a disk, a damaged log.

use std::time::Duration;

use reckoner_raft::error::Error;
use reckoner_raft::group::Group;
use reckoner_raft::store::memory::MemoryDisk;
use reckoner_raft::store::snapshot::SnapshotStore as _;
use reckoner_raft::types::GroupId;

use crate::harness::*;
use crate::pledge::somebody_leads;

/// Of {1, 2, 3} one starts on an older copy of its disk, one was away, and the one with everything is down.
async fn an_old_copy(is_doubted: bool) {
    let (wires, mut nodes, mut groups) = three().await;
    let led = leader(&groups).await;
    let (copied, away) = ((led + 1) % 3, (led + 2) % 3);
    propose(&groups, b"everybody").await;
    until("the line everywhere", || nodes.iter().all(|node| node.book(1).lines().len() == 1).then_some(())).await;
    let copy = nodes[copied].disk.copy();
    wires.cut(nodes[away].id);
    for number in 0..5 {
        propose(&groups[led..=led], format!("two of three {number}").as_bytes()).await;
    }

    wires.cut(nodes[led].id);
    nodes[copied].host.stop().await;
    nodes[copied] = memory_node(nodes[copied].id.0, &wires, copy);
    if is_doubted {
        nodes[copied].host.doubt_all().await.expect("doubted");
    }
    groups[copied] = nodes[copied].open(1, None).await.expect("opened");
    wires.heal(nodes[away].id);
    let is_lost = somebody_leads(&[&groups[copied], &groups[away]]).await;
    assert_eq!(is_lost, !is_doubted, "who leads these two lacks what was acknowledged");
    if is_lost {
        return;
    }

    // It goes on once all were heard, and is sent again what it had before.
    wires.heal(nodes[led].id);
    propose(&groups, b"all again").await;
    same_books(&nodes.iter().collect::<Vec<_>>(), 7).await;
    assert!(!groups[copied].is_in_doubt());
    let at = leader(&groups).await;
    if at != copied {
        groups[at].transfer_leader(nodes[copied].id, SOON).await.expect("leadership is transferred");
    }
}

#[tokio::test(start_paused = true)]
async fn an_old_copy_of_a_disk_takes_part_once_all_others_were_heard() {
    an_old_copy(true).await;
}

/// The story before is one in which acknowledged lines would go.
#[tokio::test(start_paused = true)]
async fn an_old_copy_that_nobody_doubts_loses_what_was_acknowledged() {
    an_old_copy(false).await;
}

/// Not even who the members are is left, and a founder must not found its group again.
#[tokio::test(start_paused = true)]
async fn a_replica_of_which_nothing_is_left_comes_again_from_the_others() {
    let (wires, mut nodes, mut groups) = three().await;
    for number in 0..5 {
        propose(&groups, format!("{number}").as_bytes()).await;
    }
    let led = leader(&groups).await;
    let (hurt, down) = ((led + 1) % 3, (led + 2) % 3);
    wires.cut(nodes[down].id);
    propose(&groups, b"two of three").await;
    nodes[hurt].host.stop().await;
    let emptied = MemoryDisk::new();
    // What tells that the group was here.
    emptied.snapshots().load(GroupId(1)).expect("looked for");
    nodes[hurt] = memory_node(nodes[hurt].id.0, &wires, emptied);
    nodes[hurt].host.doubt_all().await.expect("doubted");
    let others = [led, down].map(|at| (nodes[at].id, format!("n{}", nodes[at].id)));
    nodes[hurt].host.meet(others.into_iter().collect());
    groups[hurt] = nodes[hurt].open(1, Some(&members(&[1, 2, 3]))).await.expect("opened");

    // Who the voters are is told by those it met; one of them is not heard.
    tokio::time::sleep(Duration::from_secs(30)).await;
    assert!(groups[hurt].is_in_doubt());
    assert!(nodes[hurt].book(1).lines().is_empty());
    wires.heal(nodes[down].id);
    propose(&groups, b"all again").await;
    same_books(&nodes.iter().collect::<Vec<_>>(), 7).await;
    until("no doubt", || (!groups[hurt].is_in_doubt()).then_some(())).await;
}

#[tokio::test(start_paused = true)]
async fn disks_that_were_all_copied_go_on_together() {
    let (wires, nodes, groups) = three().await;
    propose(&groups, b"before").await;
    until("the line everywhere", || nodes.iter().all(|node| node.book(1).lines().len() == 1).then_some(())).await;
    let (mut copies, mut again): (Vec<Node>, Vec<Group>) = (Vec::new(), Vec::new());
    for node in &nodes {
        node.host.stop().await;
        copies.push(memory_node(node.id.0, &wires, node.disk.copy()));
    }
    for copy in &mut copies {
        copy.host.doubt_all().await.expect("doubted");
        again.push(copy.open(1, None).await.expect("opened"));
    }
    propose(&again, b"after").await;
    same_books(&copies.iter().collect::<Vec<_>>(), 2).await;
}

/// One of them lost its state as well, and cannot open before a leader has sent it: its log tells the others enough.
#[tokio::test(start_paused = true)]
async fn disks_that_were_all_copied_do_not_wait_for_a_replica_that_waits_for_them() {
    let (wires, nodes, groups) = three().await;
    propose(&groups, b"before").await;
    until("the line everywhere", || nodes.iter().all(|node| node.book(1).lines().len() == 1).then_some(())).await;
    let (mut copies, mut again): (Vec<Node>, Vec<Group>) = (Vec::new(), Vec::new());
    for node in &nodes {
        node.host.stop().await;
        copies.push(memory_node(node.id.0, &wires, node.disk.copy()));
    }
    for (index, copy) in copies.iter_mut().enumerate() {
        copy.host.doubt_all().await.expect("doubted");
        if index > 0 {
            again.push(copy.open(1, None).await.expect("opened"));
        }
    }
    propose(&again, b"after").await;
    same_books(&copies[1..].iter().collect::<Vec<_>>(), 2).await;
}

#[tokio::test(start_paused = true)]
async fn one_alone_doubts_only_for_a_moment() {
    let wires = Wires::default();
    let mut node = memory_node(1, &wires, MemoryDisk::new());
    let group = node.open(1, Some(&members(&[1]))).await.expect("opened");
    propose(&[group], b"alone").await;
    node.host.stop().await;
    let mut copy = memory_node(1, &wires, node.disk.copy());
    copy.host.doubt_all().await.expect("doubted");
    let group = copy.open(1, None).await.expect("opened");
    propose(&[group], b"still alone").await;
    assert_eq!(copy.book(1).lines().len(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_damaged_log_comes_again_from_the_others() {
    let (wires, mut nodes, mut groups) = three().await;
    for number in 0..5 {
        propose(&groups, format!("{number}").as_bytes()).await;
    }
    let led = leader(&groups).await;
    let (hurt, from) = ((led + 1) % 3, (led + 2) % 3);
    until("all lines", || nodes.iter().all(|node| node.book(1).lines().len() == 5).then_some(())).await;
    nodes[hurt].host.stop().await;
    assert!(nodes[hurt].disk.corrupt_log(GroupId(1)));
    nodes[hurt] = memory_node(nodes[hurt].id.0, &wires, nodes[hurt].disk.clone());
    let refused = nodes[hurt].open(1, None).await.map(|group| group.status());
    assert!(matches!(refused, Err(Error::LogDamaged { .. })), "{refused:?}");

    let (host, source) = (nodes[hurt].host.clone(), nodes[from].id);
    host.forget_log(GroupId(1)).await.expect("forgotten");
    let own = format!("n{}", nodes[hurt].id);
    host.fetch_state(GroupId(1), source, &format!("n{source}"), &own).await.expect("fetched");
    groups[hurt] = nodes[hurt].open(1, None).await.expect("opened");
    propose(&groups, b"all again").await;
    same_books(&nodes.iter().collect::<Vec<_>>(), 6).await;
}
