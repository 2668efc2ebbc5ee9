//! Recovery on real processes. Servers lose their data, move, or are left over from an earlier cluster, and the data
//! is compared afterwards.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::operator::{Machine, Shell, ask_leader, fill, initial_cluster, machines, wait_for};
use crate::support::all_output;

const TIMEOUTS: &str = "--heartbeat-interval 30ms --election-timeout 300ms";

/// Servers n1, n2 and so on, as an operator has set them up.
struct Cluster {
    machines: Vec<Machine>,
    /// Number of servers in `--initial-cluster`. The others join.
    initial: usize,
    /// Directory that contains the data directories.
    dir: &'static str,
    /// Further flags of every server.
    flags: &'static str,
}

impl Cluster {
    fn of(count: usize) -> Cluster {
        Cluster {
            machines: machines(count),
            initial: count,
            dir: "data",
            flags: "",
        }
    }

    /// Returns the command line of the server with this number, from 1.
    fn command(&self, number: usize) -> String {
        let Machine { peer, http } = self.machines[number - 1];
        let members = initial_cluster(&self.machines[..self.initial]);
        let state = if number > self.initial {
            "existing"
        } else {
            "new"
        };
        let Cluster { dir, flags, .. } = self;
        format!(
            "raftlab-server --name n{number} --data-dir {dir}/n{number} --listen-peer 127.0.0.1:{peer} \
             --listen-http=127.0.0.1:{http} --initial-cluster {members} --initial-cluster-state {state} {TIMEOUTS} {flags}"
        )
    }

    /// Returns the name of a server's job and log.
    fn job(&self, number: usize) -> String {
        format!("{}-n{number}", self.dir)
    }

    fn start(&self, shell: &mut Shell, numbers: &[usize]) {
        for number in numbers {
            shell.start(&self.job(*number), &self.command(*number));
        }
    }

    fn client(&self, arguments: &str) -> String {
        let endpoint = |machine: &Machine| format!("127.0.0.1:{}", machine.http);
        let endpoints: Vec<_> = self.machines.iter().map(endpoint).collect();
        format!(
            "raftlab client --timeout 30s --endpoints {} {arguments}",
            endpoints.join(",")
        )
    }

    /// Follows the advice for lost data: removes a server, and adds an empty one under a new name on its machine.
    fn replace(&self, shell: &mut Shell, number: usize, refusal: &str) {
        assert!(refusal.contains("under a new name"), "{refusal}");
        // A leader changes the membership only after its first commit, which a read waits for.
        shell.run(&self.client("get ready"));
        shell.run(&self.client(&format!("member remove n{number}")));

        let Machine { peer, http } = self.machines[number - 1];
        let others: Vec<_> = (1..)
            .zip(&self.machines)
            .filter(|(other, _)| *other != number)
            .map(|(other, machine)| format!("n{other}=127.0.0.1:{}", machine.peer))
            .collect();
        let start = format!(
            "raftlab-server --name n9 --data-dir new --listen-peer 127.0.0.1:{peer} --listen-http 127.0.0.1:{http} \
             --initial-cluster {} --initial-cluster-state existing {TIMEOUTS}",
            others.join(",")
        );
        shell.start("replacement", &start);
        shell.run(&self.client(&format!("member add n9 --peer 127.0.0.1:{peer}")));
    }

    fn add(&self, shell: &mut Shell, number: usize) {
        self.start(shell, &[number]);
        // A leader changes the membership only after its first commit, which a read waits for.
        shell.run(&self.client("get ready"));
        shell.run(&self.client(&format!(
            "member add n{number} --peer 127.0.0.1:{}",
            self.machines[number - 1].peer
        )));
    }

    /// Writes 50 keys, and waits until these servers have them.
    fn fill(&self, value: &str, numbers: &[usize]) -> BTreeMap<String, String> {
        let data = fill(&self.machines, 50, value);
        for number in numbers {
            self.machines[number - 1].expect_data(&data);
        }
        data
    }

    fn expect_data(&self, data: &BTreeMap<String, String>) {
        for machine in &self.machines {
            machine.expect_data(data);
        }
    }

    /// Lets a server lead. It then hears of every write that the others acknowledge.
    fn make_leader(&self, shell: &Shell, number: usize) {
        let transfer = self.client(&format!("move-leader n{number}"));
        wait_for("a transfer", || {
            shell.try_run(&transfer).status.success().then_some(())
        });
    }
}

fn wait_for_ten_election_timeouts(machine: Machine) {
    let uptime_ms = || machine.status()?["uptime_ms"].as_u64();
    wait_for("ten election timeouts", || {
        uptime_ms().filter(|uptime_ms| *uptime_ms > 3000)
    });
}

#[test]
fn a_majority_that_returns_empty_is_stopped_by_the_survivor() {
    let mut shell = Shell::new("majority");
    let cluster = Cluster::of(3);
    cluster.start(&mut shell, &[1, 2, 3]);
    cluster.fill("old", &[1, 2, 3]);
    cluster.make_leader(&shell, 3);
    cluster.fill("acknowledged", &[1, 2, 3]);
    shell.kill_all();
    shell.run("rm -r data/n1 data/n2");

    cluster.start(&mut shell, &[3]);
    wait_for("n3", || cluster.machines[2].status());
    cluster.start(&mut shell, &[1, 2]);
    shell.expect_refusal("data-n1");
    shell.expect_refusal("data-n2");
    assert!(shell.is_running("data-n3"));
}

#[test]
fn empty_servers_that_start_first_do_not_touch_the_survivor() {
    let mut shell = Shell::new("survivor-last");
    let cluster = Cluster::of(3);
    cluster.start(&mut shell, &[1, 2, 3]);
    cluster.fill("acknowledged", &[1, 2, 3]);
    shell.kill_all();
    shell.run("rm -r data/n1 data/n2");
    let verified = shell.run("raftlab client wal verify data/n3 -w json");
    let saved: Value = serde_json::from_str(&verified).unwrap();

    cluster.start(&mut shell, &[1, 2]);
    let other_data = cluster.fill("of the empty servers", &[1, 2]);
    cluster.start(&mut shell, &[3]);
    shell.expect_log("data-n1", "have formed a new, empty cluster");
    shell.expect_log("data-n3", "n3 cannot reach n1");
    cluster.machines[0].expect_data(&other_data);

    let survivor = cluster.machines[2].status().unwrap();
    assert_eq!(survivor["last"], saved["last"]);
    assert_eq!(survivor["leader"], Value::Null);
}

#[test]
fn a_server_names_the_wrong_address_at_which_it_looks_for_a_member() {
    let mut shell = Shell::new("wrong-address");
    let cluster = Cluster::of(3);
    cluster.start(&mut shell, &[1, 2]);

    // Nothing listens at the address of n3.
    let address = format!("127.0.0.1:{}", cluster.machines[2].peer);
    let log = shell.expect_log("data-n1", &format!("n1 cannot reach n3 at {address}: "));

    let section = log.rsplit('"').nth(1).expect("a section of the guide");
    let guide = include_str!("../../../../impl/README.md");
    assert!(guide.contains(&format!("## {section}\n")), "{section}");
}

#[test]
#[ignore = "slow"]
fn a_server_that_has_lost_its_data_is_replaced() {
    let losses = [
        ("wiped", "rm -r data/n2"),
        ("log-gone", "rm -r data/n2/log"),
        (
            "truncated",
            "for file in data/n2/log/log-*; do : > $file; done",
        ),
    ];
    for (name, loss) in losses {
        let mut shell = Shell::new(name);
        let cluster = Cluster::of(3);
        cluster.start(&mut shell, &[1, 2, 3]);
        let data = cluster.fill("acknowledged", &[1, 2, 3]);
        shell.kill("data-n2");
        shell.run(loss);

        cluster.start(&mut shell, &[2]);
        let refusal = shell.expect_refusal("data-n2");
        cluster.replace(&mut shell, 2, &refusal);
        cluster.expect_data(&data);

        // The replacement votes: the cluster survives the next failure.
        shell.kill("data-n1");
        cluster.fill("later", &[2, 3]);
    }
}

#[test]
fn a_wiped_founder_is_stopped_by_the_servers_that_joined_later() {
    let mut shell = Shell::new("founder");
    let cluster = Cluster {
        initial: 1,
        ..Cluster::of(3)
    };
    cluster.start(&mut shell, &[1]);
    cluster.add(&mut shell, 2);
    cluster.add(&mut shell, 3);
    cluster.fill("old", &[1, 2, 3]);
    cluster.make_leader(&shell, 2);
    let data = cluster.fill("acknowledged", &[1, 2, 3]);
    shell.kill("data-n1");
    shell.run("rm -r data/n1");

    cluster.start(&mut shell, &[1]);
    let refusal = shell.expect_refusal("data-n1");
    cluster.replace(&mut shell, 1, &refusal);
    cluster.expect_data(&data);
}

#[test]
fn a_removed_server_that_boots_again_misses_no_member() {
    let mut shell = Shell::new("removed");
    let cluster = Cluster::of(3);
    cluster.start(&mut shell, &[1, 2, 3]);
    cluster.fill("old", &[1, 2, 3]);
    cluster.make_leader(&shell, 1);
    shell.run(&cluster.client("member remove n3"));
    wait_for("n3 to learn of its removal", || {
        shell.dir.join("data/n3/removed").exists().then_some(())
    });
    shell.kill("data-n3");
    cluster.fill("acknowledged", &[1, 2]);

    // Nobody is left to tell n3 again. A member would warn after five election timeouts.
    shell.kill_all();
    cluster.start(&mut shell, &[3]);
    wait_for_ten_election_timeouts(cluster.machines[2]);
    assert!(
        !shell.log("data-n3").contains("cannot reach"),
        "{}",
        shell.log("data-n3")
    );
}

#[test]
fn a_refused_server_stays_refused_while_its_witness_is_down() {
    let mut shell = Shell::new("refused");
    let cluster = Cluster::of(3);
    cluster.start(&mut shell, &[1, 2, 3]);
    cluster.fill("old", &[1, 2, 3]);
    cluster.make_leader(&shell, 1);
    shell.kill("data-n3");
    shell.kill("data-n2");
    shell.run("cp -r data/n2 old-copy");
    cluster.start(&mut shell, &[2]);
    let data = cluster.fill("acknowledged", &[1, 2]);

    shell.kill("data-n2");
    shell.run("rm -r data/n2 && mv old-copy data/n2");
    cluster.start(&mut shell, &[2]);
    shell.expect_refusal("data-n2");

    // n3 has heard of none of the lost writes, and would vote for n2.
    shell.kill("data-n1");
    cluster.start(&mut shell, &[2, 3]);
    let refusal = shell.expect_refusal("data-n2");
    assert_eq!(
        shell
            .try_run("raftlab client wal verify data/n2")
            .status
            .code(),
        Some(65)
    );

    cluster.start(&mut shell, &[1]);
    cluster.machines[2].expect_data(&data);
    cluster.replace(&mut shell, 2, &refusal);
    cluster.expect_data(&data);
}

#[test]
#[ignore = "slow"]
fn machines_of_an_earlier_cluster_do_not_disturb_a_new_one() {
    let mut shell = Shell::new("strangers");
    // The earlier cluster grows to five servers, writes data, and stops. Its directories stay. The founding id tells it
    // from a later cluster with the same flags.
    let old = Cluster {
        initial: 3,
        dir: "old",
        ..Cluster::of(5)
    };
    old.start(&mut shell, &[1, 2, 3]);
    old.add(&mut shell, 4);
    old.add(&mut shell, 5);
    old.fill("old", &[1, 2, 3, 4, 5]);
    let old_id = old.machines[0].status().unwrap()["founding_id"].clone();
    shell.kill_all();

    // The new cluster has the same flags and the same key, but empty directories.
    let new = Cluster {
        machines: old.machines[..3].to_vec(),
        initial: 3,
        dir: "new",
        ..old
    };

    // The old n5 is already running when the new n1 and n2 start. To them, that looks as if they had lost their data
    // and n5 had survived, so they must warn and hold no election.
    old.start(&mut shell, &[5]);
    wait_for("the old n5", || old.machines[4].status());
    new.start(&mut shell, &[1, 2]);
    shell.expect_log(
        "new-n1",
        "If n5 is left over from an earlier cluster, stop it",
    );
    wait_for_ten_election_timeouts(new.machines[0]);
    assert_eq!(new.machines[0].status().unwrap()["term"], 0);

    // Once n5 is gone, they found a cluster of their own.
    shell.kill("old-n5");
    new.fill("new", &[1, 2]);
    assert_ne!(new.machines[0].status().unwrap()["founding_id"], old_id);

    // The new cluster adds a learner n4 at the old n4's address. So the old n3 and n4 match members that have not
    // started yet. When the old n3, n4 and n5 start, the new cluster must ignore all three, and they must keep running.
    shell.run(&new.client(&format!(
        "member add n4 --learner --peer 127.0.0.1:{}",
        old.machines[3].peer
    )));
    old.start(&mut shell, &[3, 4, 5]);
    for stranger in ["n3", "n4", "n5"] {
        shell.expect_log("new-n1", &format!("ignoring {stranger}"));
    }
    assert!(
        ["old-n3", "old-n4", "old-n5"]
            .iter()
            .all(|name| shell.is_running(name))
    );

    // The real n3 can still take its place.
    shell.kill("old-n3");
    new.start(&mut shell, &[3]);
    new.fill("still healthy", &[1, 2, 3]);
}

#[test]
fn a_new_cluster_of_three_starts_beside_a_server_of_an_old_cluster_of_five() {
    let mut shell = Shell::new("old-five");
    let old = Cluster {
        dir: "old",
        ..Cluster::of(5)
    };
    old.start(&mut shell, &[1, 2, 3, 4, 5]);
    old.fill("old", &[1, 2, 3, 4, 5]);
    shell.kill_all();

    let new = Cluster {
        machines: old.machines[..3].to_vec(),
        initial: 3,
        dir: "new",
        ..old
    };
    old.start(&mut shell, &[5]);
    wait_for("the old n5", || old.machines[4].status());
    new.start(&mut shell, &[1, 2, 3]);
    new.fill("new", &[1, 2, 3]);
}

#[test]
fn a_new_cluster_gives_out_no_session_id_of_an_earlier_one() {
    let mut shell = Shell::new("sessions");
    let cluster = Cluster::of(1);
    let open = || {
        ask_leader(&cluster.machines, &json!({"op": "open"})).1["session"]
            .as_u64()
            .unwrap()
    };
    let put = |id: u64, value: &str| {
        let session = json!({"id": id, "sequence": 1, "unanswered": 1});
        ask_leader(
            &cluster.machines,
            &json!({"op": "put", "key": "x", "value": value, "session": session}),
        )
        .0
    };

    cluster.start(&mut shell, &[1]);
    let earlier_sessions: Vec<u64> = (0..10).map(|_| open()).collect();
    shell.kill_all();
    shell.run("rm -r data/n1");

    cluster.start(&mut shell, &[1]);
    let sessions: Vec<u64> = (0..10).map(|_| open()).collect();
    for session in sessions {
        assert_eq!(put(session, "of a new client"), 200);
    }
    for session in earlier_sessions {
        assert_eq!(put(session, "of an old client"), 410, "it has expired");
    }
}

#[test]
#[ignore = "slow"]
fn a_whole_cluster_moves_to_other_addresses() {
    let mut shell = Shell::new("move");
    // Get the old addresses into the stored state of all five servers. With frequent snapshots, a restarted server
    // knows these addresses at once, before it learns which entries are committed.
    let before = Cluster {
        initial: 3,
        flags: "--snapshot-count 10",
        ..Cluster::of(5)
    };
    before.start(&mut shell, &[1, 2, 3]);
    before.add(&mut shell, 4);
    before.add(&mut shell, 5);
    // Adding n4 and n5 has put their addresses into the log. n1 to n3 each put their own there when they lead.
    for number in 1..=3 {
        before.make_leader(&shell, number);
    }
    let data = before.fill("before", &[1, 2, 3, 4, 5]);
    shell.kill_all();

    // Restart all servers with the same data directories, but on other ports. They must still have their data.
    let after = Cluster {
        machines: machines(5),
        ..before
    };
    // `--initial-cluster` lists only n1 to n3, so no flag tells n4 and n5 of each other. n1 to n4 get a longer timeout,
    // so that n5 starts elections first, and must find n4 while the log still has the old address.
    for number in 1..=4 {
        shell.start(
            &after.job(number),
            &format!("{} --election-timeout 1s", after.command(number)),
        );
    }
    after.start(&mut shell, &[5]);
    after.expect_data(&data);
    after.fill("after", &[1, 2, 3, 4, 5]);

    // Without n1 and n2, a majority needs both n4 and n5, so a write shows that they have found each other.
    shell.kill("data-n1");
    shell.kill("data-n2");
    after.make_leader(&shell, 4);
    after.fill("led by n4", &[3, 4, 5]);
}

#[test]
#[ignore = "slow"]
fn one_server_moves_and_its_old_machine_boots_again() {
    let mut shell = Shell::new("move-one");
    let before = Cluster::of(3);
    before.start(&mut shell, &[1, 2, 3]);
    before.fill("before", &[1, 2, 3]);
    shell.kill("data-n2");
    shell.run("mkdir moved && cp -r data/n2 moved/n2");

    let machines = vec![before.machines[0], machines(1)[0], before.machines[2]];
    let after = Cluster {
        machines,
        dir: "moved",
        ..Cluster::of(3)
    };
    after.start(&mut shell, &[2]);
    shell.kill("data-n3");
    after.fill("after", &[1, 2]);

    before.start(&mut shell, &[2]);
    shell.expect_refusal("data-n2");
    after.fill("n2 still counts", &[1, 2]);

    // The flags of n1 still have the old address of n2, but a restart must not go back to it.
    shell.kill("data-n1");
    before.start(&mut shell, &[1]);
    after.fill("after a restart", &[1, 2]);
    assert!(!shell.log("data-n1").contains("although --initial-cluster"));
    shell.kill_all();
    before.start(&mut shell, &[1]);
    let new_address = format!("n2 at 127.0.0.1:{}", after.machines[1].peer);
    shell.expect_log("data-n1", &new_address);
}

#[test]
fn a_promotion_that_timed_out_is_finished_as_printed() {
    let mut shell = Shell::new("promote");
    let cluster = Cluster {
        initial: 1,
        ..Cluster::of(2)
    };
    cluster.start(&mut shell, &[1]);
    let data = cluster.fill("acknowledged", &[1]);
    let add = format!(
        "member add n2 --wait 200ms --peer 127.0.0.1:{}",
        cluster.machines[1].peer
    );
    let failure = all_output(&shell.try_run(&cluster.client(&add)));

    cluster.start(&mut shell, &[2]);
    cluster.expect_data(&data);
    let members = shell.run(failure.rsplit('`').nth(1).unwrap());
    assert_eq!(members.matches("voter").count(), 2, "{members}");
}

#[test]
fn a_missing_key_is_created_as_printed() {
    let mut shell = Shell::new("key");
    let cluster = Cluster::of(1);
    let on_all_interfaces = format!(
        "{} --listen-peer 0.0.0.0:{}",
        cluster.command(1),
        cluster.machines[0].peer
    );
    let failure = all_output(&shell.try_run(&on_all_interfaces));

    shell.run(failure.split('`').nth(1).unwrap());
    shell.start("n1", &on_all_interfaces);
    cluster.fill("with the key", &[1]);
}
