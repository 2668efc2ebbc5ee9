//! The live page, on real processes.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::in_window;
use crate::page::{Lab, PHONE, PROJECTOR, Page};

/// Returns the different logs of the servers, each with its commitIndex.
fn logs(page: &Page) -> BTreeSet<String> {
    let servers = page.servers().into_iter();
    let logs = servers.filter_map(|server| Some(server.split_once("log entries")?.1.to_string()));
    logs.collect()
}

/// Controls three real server processes from the live page. This test needs no build of the page, so `.ci/run` runs it.
#[test]
fn the_live_page_crashes_the_real_leader_and_the_logs_agree_again() {
    in_window(PROJECTOR, &Lab::up(), |lab, page| {
        // The page opens at `#live=TOKEN`. It must remove the secret token from its address, and still work after a
        // reload.
        page.leader(&[]);
        assert_eq!(page.evaluate("location.hash"), "#live");
        page.reload();

        // Crash the leader from its menu, which also shows its process id, and wait for another leader.
        let leader = page.leader(&[]);
        page.click(&leader);
        page.see("process");
        page.click("Crash");
        page.see("Down");
        page.leader(&[&leader]);

        // The command line confirms that the process is really down.
        let (_, status) = lab.run(&["status"]);
        let is_down = |line: &str| line.contains(&leader) && line.contains("down");
        assert!(status.lines().any(is_down), "{status}");

        // The crashed server misses a write, so the logs differ until it is restarted.
        page.click("Write");
        assert_eq!(page.outcome("write x=1"), "done");
        assert!(logs(page).len() > 1);

        page.click(&leader);
        page.click("Restart");
        page.wait("equal logs", || (logs(page).len() == 1).then_some(()));
        // The write is in three logs, and in the client's list. The list of events spells it with spaces.
        assert_eq!(page.text().matches("x=1").count(), 4, "{}", page.text());
        page.check_screen();
        page.check_accessibility();

        // While all servers are paused, the page reports an outage. Afterwards its usual caption returns.
        for server in ["n1", "n2", "n3"] {
            lab.run(&["pause", server, "7s"]);
        }
        page.see("no leader has been able to confirm a write");
        page.see("The cluster is yours");
        lab.run(&["expect", "all", "caught", "up", "within", "30s"]);
        lab.run(&["wait", "3s"]);

        // Finishing the run shows its verdict, and a link to its report.
        page.click("Finish");
        page.see("No guarantee was broken, and the cluster has kept the one confirmed write.");
        let report = page.evaluate(
            "fetch(document.querySelector('#lesson a').href).then((page) => page.text())",
        );
        let html = report.as_str().expect("a page");
        assert!(html.contains("PASSED") && html.contains(&format!("try kill {leader}")));
    });
}

#[test]
fn the_live_page_accounts_for_each_write_during_an_outage() {
    in_window(PROJECTOR, &Lab::up(), |lab, page| {
        for value in 1..=6 {
            lab.run(&["put", "x", &value.to_string()]);
        }
        page.see("same");

        // The leader is down, and neither of the others can reach a majority. The isolation comes first, or they might
        // elect a new leader between the two faults.
        let leader = page.leader(&[]);
        let follower = if leader == "n1" { "n2" } else { "n1" };
        lab.run(&["isolate", follower]);
        lab.run(&["kill", &leader]);
        page.see("“Pre-vote” means");

        // A browser has fewer connections than this. No time passes between the clicks and the look at the list.
        let waiting = page.evaluate(
            "(Array.from({ length: 8 }, () => document.querySelector('#live-tools button').click()),
              document.querySelectorAll('.rv-requests .rv-waiting').length)",
        );
        assert_eq!(waiting, 8);
        for value in 7..=14 {
            assert_eq!(page.outcome(&format!("write x={value}")), "unconfirmed");
        }

        // A write's last attempt gives its reason. On a busy machine, that attempt can run into the deadline.
        let text = page.text();
        let refused = text.matches("failed · found no leader").count();
        let timed_out = text.matches("failed · it had no effect").count();
        assert!(refused > 0 && refused + timed_out == 8, "{text}");
        page.check_screen();

        let html = page.evaluate("document.querySelector('#lab').outerHTML + document.querySelector('#notice').outerHTML");
        for raw in ["127.0.0.1", "as write-"] {
            assert!(!html.to_string().contains(raw), "{raw}");
        }
    });
}

#[test]
fn a_real_leader_steps_down_and_is_removed_and_writes_count_on() {
    in_window(PROJECTOR, &Lab::up(), |lab, page| {
        lab.run(&["put", "x", "1"]);
        page.click("← Course");
        page.click("← Back to your real servers.");
        page.see("The cluster is yours");

        let cut_off = page.leader(&[]);
        lab.run(&["isolate", &cut_off]);
        page.see(&format!("{cut_off} has stepped down"));
        page.leader(&[&cut_off]);
        page.click(&cut_off);
        page.click("Remove");
        page.see("2 voters · quorum 2");

        lab.run(&["kill", "leader"]);
        page.see("no majority, so no write can be confirmed");
        page.click("Write");
        page.see("write x=2");
    });
}

/// Strands a write on the `leader` from the menu that is open, and follows the write until it is overwritten.
fn strand_a_write(page: &Page, leader: &str) {
    page.click("Strand a write");
    page.see(&format!("x=1 is stranded on {leader}"));
    page.see(&format!("{leader} is cut off from all other servers"));
    page.check_screen();

    page.click("Heal");
    page.see(&format!("{leader} deletes an uncommitted entry: x=1"));
    page.see("was x=1");
}

#[test]
fn the_live_page_strands_a_write_in_two_clicks_and_tells_its_end() {
    in_window(PROJECTOR, &Lab::up(), |_, page| {
        let leader = page.leader(&[]);
        page.click(&leader);
        strand_a_write(page, &leader);
    });
}

#[test]
fn the_live_page_also_strands_a_write_from_the_form_for_a_partition() {
    in_window(PROJECTOR, &Lab::up(), |_, page| {
        let leader = page.leader(&[]);
        page.click("Partition");
        strand_a_write(page, &leader);
    });
}

#[test]
fn the_live_page_says_that_a_script_runs_until_the_user_takes_over() {
    in_window(PROJECTOR, &Lab::demo(), |_, page| {
        page.see("A script breaks it");

        page.click("Write");
        page.see("The cluster is yours");
        assert!(!page.text().contains("A script breaks it"));
    });
}

/// Returns what the page says about the run, without what changes at each heartbeat.
fn summary(page: &Page) -> Value {
    page.evaluate(
        "['#lesson', '.rv-quorum', '.rv-requests', '.rv-table', '#live-events']
            .map((part) => document.querySelector(part)?.innerText)",
    )
}

#[test]
fn the_live_page_is_the_same_whenever_it_was_opened() {
    // With so many heartbeats, seconds have as many events as minutes would.
    let lab = Lab::live(&["up", "--set", "heartbeat-interval=10ms"]);
    in_window(PROJECTOR, &lab, |lab, page| {
        let leader = page.leader(&[]);
        lab.run(&["kill", if leader == "n1" { "n2" } else { "n1" }]);
        lab.run(&["start", "all"]);
        for value in 1..=5 {
            page.click("Write");
            assert_eq!(page.outcome(&format!("write x={value}")), "done");
        }

        // The viewer starts again when it has too many events.
        page.evaluate("document.querySelector('.rv-stage').dataset.isFirst = true");
        page.until("!document.querySelector('.rv-stage').dataset.isFirst");
        page.see("write x=1 confirmed");

        let late = Page::open(lab, PROJECTOR);
        late.wait("the same as on the page that was open all along", || {
            (summary(&late) == summary(page)).then_some(())
        });
        late.close();
    });
}

#[test]
fn the_live_page_refuses_a_change_of_membership_at_once() {
    in_window(PROJECTOR, &Lab::up(), |lab, page| {
        let leader = page.leader(&[]);
        let mut followers = ["n1", "n2", "n3"]
            .into_iter()
            .filter(|name| *name != leader);
        let (absent, present) = (followers.next().unwrap(), followers.next().unwrap());
        lab.run(&["isolate", absent]);
        page.see(&format!("{absent} is cut off"));
        page.click("Add a server");
        page.see("Press “Heal” first");

        // The others would be no majority.
        lab.run(&["wait", "3s"]);
        page.click(present);
        page.click("Remove");
        page.see("The request had no effect");

        lab.run(&["heal"]);
        lab.run(&["kill", absent]);
        lab.run(&["kill", &leader]);
        page.see("no majority");
        page.click("Add a server");
        page.see("The members cannot change now");
    });
}

#[test]
fn the_live_page_stays_legible_with_five_servers_and_many_faults() {
    for window in [PROJECTOR, PHONE] {
        in_window(
            window,
            &Lab::live(&["up", "--servers", "5"]),
            |lab, page| {
                for value in 1..=8 {
                    lab.run(&["put", "x", &value.to_string()]);
                }
                lab.run(&["slow-disk", "n2", "300ms"]);
                lab.run(&["isolate", "n3"]);
                lab.run(&["kill", "n4"]);
                page.see("n4 crashes");
                page.see("Pre-vote");

                page.check_legibility();
                page.check_screen();
                page.until("document.querySelector('#live-tools').getBoundingClientRect().bottom <= innerHeight");
            },
        );
    }
}
