//! What a node and a cluster say of themselves, case by case.

use Severity::{NotReady, Unprotected, Warning};

use super::*;

/// What is wrong with node 1, well but for `change`.
fn check(change: impl Fn(&mut NodeFacts), expected: &[(Severity, &str)]) {
    let replicas = (0..4).map(|shard| Replica { shard, ..Replica::default() }).collect();
    let mut facts = NodeFacts { node: 1, is_founded: true, replicas, ..NodeFacts::default() };
    change(&mut facts);
    let findings = of_node(&facts);
    let told: Vec<_> = findings.iter().map(|finding| (finding.severity, finding.to_string())).collect();
    let expected: Vec<_> = expected.iter().map(|(severity, text)| (*severity, (*text).to_owned())).collect();
    assert_eq!(told, expected);
    assert_eq!(is_ready(&findings), !expected.iter().any(|(severity, _)| *severity == NotReady));
}

#[test]
fn lost_record_ids_do_not_call_for_a_restore() {
    let lose = |missing_bills| {
        move |node: &mut NodeFacts| {
            node.is_alone = true;
            node.replicas[1] = Replica { shard: 1, missing_bills, lost_id_runs: 2, ..Replica::default() };
        }
    };
    let ids = "2 files of record ids or unpublished records of shard 1 are missing on node 1, and no reachable node \
               has a copy; late or repeated records whose ids could be in them are rejected until the files expire, \
               and a usage archive would lack the unpublished ones. Bills and counted usage do not depend on these \
               files";
    check(lose(2), &[(Warning, ids)]);
    let bills = "3 bills or archives of shard 1 are missing on node 1; no other node has a copy of the missing data, \
                 so restore a backup";
    check(lose(5), &[(Unprotected, bills), (Warning, ids)]);
}

#[test]
fn a_node_tells_what_is_wrong_with_it() {
    check(|_| (), &[]);

    // The node as a whole can be not ready.
    check(|node| node.is_stopping = true, &[(NotReady, "node 1 is stopping")]);
    let lost = "no reachable node has the document of catalogue aws; apply the same files again, or restore a backup";
    check(|node| node.lost_documents.push("aws".into()), &[(NotReady, lost)]);
    check(
        |node| node.stores.push("the log has not answered a small read for 3 s".into()),
        &[(NotReady, "the log has not answered a small read for 3 s on node 1; check the node's disk")],
    );

    // Findings about replicas name their shards, and equal findings are merged.
    check(
        |node| node.replicas[2].state = ReplicaState::LacksBills("the disk is full".into()),
        &[(
            NotReady,
            "the replica on node 1 cannot serve requests until its bills are available (the disk is full): shard 2",
        )],
    );
    check(
        |node| node.replicas[2].state = ReplicaState::Opens,
        &[(NotReady, "the replica on node 1 is not open yet: shard 2")],
    );
    check(
        |node| {
            node.replicas[1..].iter_mut().for_each(|replica| replica.state = ReplicaState::Opens);
            node.replicas[0].state = ReplicaState::HasNoLeader;
        },
        &[
            (NotReady, "the replica on node 1 has no leader: the metadata group"),
            (NotReady, "the replica on node 1 is not open yet: shards 1-3"),
        ],
    );
    check(
        |node| {
            let lacking = [(3, Lack::Silent), (4, Lack::Behind)];
            node.replicas[..2].iter_mut().for_each(|replica| replica.lacking = lacking.into());
        },
        &[
            (Unprotected, "node 3 is not responding to the leaders of: the metadata group and shard 1"),
            (
                Unprotected,
                "node 4 is still catching up and is far behind the leaders of: the metadata group and shard 1",
            ),
        ],
    );

    // A problem of one hierarchy is only a warning.
    check(
        |node| node.replicas[3].halted.push(("acme".into(), 7)),
        &[(Warning, "a software bug halted customer 'acme' at log entry 7 of shard 3; upgrade to a newer version")],
    );
    check(
        |node| node.replicas[3].unbillable.push(("acme".into(), "2024-09".into(), "too many lines".into())),
        &[(
            Warning,
            "the bills of customer 'acme' for 2024-09 cannot be computed: too many lines; correct that, then close \
             the cycle again",
        )],
    );
}

#[test]
fn a_lost_voter_counts_until_it_is_none_and_has_a_successor() {
    let check = |desired: &[u64], voters: &[u64], answering: &[u64], expected: &[(u64, Lack)]| {
        let matched = [(1, Some(5_000)), (2, Some(4_900)), (3, Some(5_000)), (4, Some(100)), (5, None)];
        let status = Status {
            committed: Some(5_000),
            matched: matched.map(|(node, matched)| (NodeId(node), matched)).into(),
            voters: voters.iter().copied().map(NodeId).collect(),
            ..Status::default()
        };
        let answering = answering.iter().copied().map(NodeId).collect();
        assert_eq!(lacking(1, desired, &status, &answering), expected, "{desired:?} {voters:?} {answering:?}");
    };
    check(&[1], &[1], &[], &[]);
    check(&[1, 2, 3], &[1, 2, 3], &[1, 2, 3], &[]);
    check(&[1, 2, 3], &[1, 2, 3], &[1, 2], &[(3, Lack::Silent)]);
    check(&[1, 2, 4], &[1, 2, 3], &[1, 2, 4], &[(3, Lack::Silent), (4, Lack::Behind)]);
    check(&[1, 2, 4], &[1, 2, 4], &[1, 2, 4], &[(4, Lack::Behind)]);
    check(&[1, 2, 5], &[1, 2], &[1, 2, 5], &[(5, Lack::Behind)]);
    // All three are there while one of them is exchanged.
    check(&[1, 2, 4], &[1, 2, 3], &[1, 2, 3, 4], &[]);
}

#[test]
fn a_cluster_is_as_well_as_its_nodes_say() {
    let check = |change: &dyn Fn(&mut ClusterFacts), grade: &str, is_complete: bool, expected: &[&str]| {
        let seen = |node| ObservedNode { node, address: format!("n{node}"), findings: Some(Vec::new()) };
        let votes = |shard| Votes { shard, voters: vec![1, 2, 3], leader: 1 };
        let mut facts = ClusterFacts {
            is_founded: true,
            nodes: [1, 2, 3].map(seen).into(),
            shards: [1, 2].map(votes).into(),
            ..ClusterFacts::default()
        };
        change(&mut facts);
        let health = of_cluster(&facts);
        let told: Vec<String> = health.findings.iter().map(Finding::to_string).collect();
        assert_eq!((health.grade, health.is_complete()), (grade, is_complete), "{told:?}");
        assert_eq!(told, expected);
    };
    check(&|_| (), "healthy", true, &[]);

    // The findings of the nodes are merged, and they degrade the cluster.
    check(
        &|facts| {
            // Each tells of it.
            let own = Finding::new(Warning, "a clock is off");
            facts.nodes.iter_mut().for_each(|node| node.findings = Some(vec![own.clone()]));
        },
        "degraded",
        true,
        &["a clock is off"],
    );
    check(
        &|facts| {
            let own = Finding::new(NotReady, "the replica on node 2 is not open yet: shard 1");
            facts.nodes[1].findings = Some(vec![own]);
        },
        "degraded",
        false,
        &["the replica on node 2 is not open yet: shard 1"],
    );
    check(
        &|facts| {
            for (shard, node) in facts.nodes[..2].iter_mut().enumerate() {
                let text = "node 3 is not responding to the leaders of".to_owned();
                let shards = BTreeSet::from([shard as u32 + 1]);
                node.findings = Some(vec![Finding { severity: Unprotected, text, shards }]);
            }
        },
        "degraded",
        false,
        &["node 3 is not responding to the leaders of: shards 1-2"],
    );

    // A silent minority degrades the cluster; a silent majority makes it unavailable.
    check(&|facts| facts.nodes[2].findings = None, "degraded", false, &["node 3 at n3 is not responding"]);
    check(
        &|facts| facts.nodes[1..].iter_mut().for_each(|node| node.findings = None),
        "unavailable",
        false,
        &[
            "shard 1 has no majority: nodes [2, 3] are not responding",
            "shard 2 has no majority: nodes [2, 3] are not responding",
            "node 2 at n2 is not responding",
            "node 3 at n3 is not responding",
        ],
    );

    // One that the node asked cannot reach, or does not know, leads as long as others follow.
    check(&|facts| facts.shards[0].leader = 0, "healthy", true, &[]);
    check(&|facts| facts.nodes[0].findings = None, "degraded", false, &["node 1 at n1 is not responding"]);
    check(
        &|facts| {
            let text = "has no leader".to_owned();
            let own = Finding { severity: NotReady, text, shards: BTreeSet::from([1]) };
            facts.nodes.iter_mut().for_each(|node| node.findings = Some(vec![own.clone()]));
            facts.shards[0].leader = 0;
        },
        "degraded",
        false,
        &["no node is the leader of shard 1", "has no leader: shard 1"],
    );

    // Each node still names another one as the leader that there was.
    check(
        &|facts| {
            facts.nodes[2].findings = None;
            for (node, text) in facts.nodes[..2].iter_mut().zip(["may be stale", "has no leader"]) {
                node.findings =
                    Some(vec![Finding { severity: NotReady, text: text.into(), shards: BTreeSet::from([1, 2]) }]);
            }
        },
        "unavailable",
        false,
        &[
            "no node is serving shard 1",
            "no node is serving shard 2",
            "has no leader: shards 1-2",
            "may be stale: shards 1-2",
            "node 3 at n3 is not responding",
        ],
    );

    check(
        &|facts| *facts = ClusterFacts::default(),
        "unavailable",
        false,
        &["the cluster is not initialised; check that a majority of its members are running"],
    );
}
