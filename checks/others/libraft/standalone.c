/* The defects of README.md in whole clusters, without raftlab. The program succeeds while all of them exist. */

#include <sys/wait.h>
#include <unistd.h>

#include "cluster.h"

/* The library's defaults, in entries. */
enum { SNAPSHOT_THRESHOLD = 1024, SNAPSHOT_TRAILING = 2048 };

static void submit_many(unsigned count, const char *group) {
    for (unsigned i = 0; i < count; i++) submit(1, '.', group);
}

static void commit(raft_id leader, char command, const char *group) {
    submit(leader, command, group);
    heartbeats(leader, group);
}

static void start_with_leader(raft_id voters, raft_id standbys) {
    start(voters, standbys);
    tick(1, ELECTION);
    run("12345");
    heartbeats(1, "12345");
}

static void a_snapshot_forgets_changes_that_came_in_a_batch(void) {
    start_with_leader(3, 2);

    /* Server 3 misses a command and two promotions, and then gets them in one message. */
    submit(1, '.', "1245");
    assign(1, 4, RAFT_VOTER, "1245");
    assign(1, 5, RAFT_VOTER, "1245");
    heartbeats(1, "12345");

    /* Any time after these entries have left its log, it restarts, and takes 1, 2 and 3 for the only voters. */
    submit_many(SNAPSHOT_THRESHOLD + SNAPSHOT_TRAILING, "12345");
    restart(3);

    commit(1, 'a', "145");
    elect(3, "23");
    commit(3, 'b', "23");
}

static void a_rollback_forgets_committed_changes(void) {
    start_with_leader(3, 2);

    /* Three changes follow each other without a heartbeat. Only server 3 gets the last one. */
    assign(1, 4, RAFT_VOTER, "12345");
    assign(1, 5, RAFT_VOTER, "12345");
    raft_add(raft(1), NEW(struct raft_change), 6, ADDRESSES[6], NULL);
    run("13");

    /* A new leader replaces that entry, and server 3 undoes all three. */
    elect(2, "245");
    commit(2, '.', "12345");

    commit(2, 'a', "245");
    elect(3, "13");
    commit(3, 'b', "13");
}

static void a_new_leader_changes_the_voters_too_early(void) {
    start_with_leader(4, 0);
    assign(1, 4, RAFT_SPARE, "1");

    /* Servers 2 and 4 are a majority of 2, 3 and 4. */
    elect(2, "234");
    assign(2, 1, RAFT_SPARE, "24");
    commit(2, 'a', "24");

    /* Servers 1 and 3 are a majority of 1, 2 and 3. */
    elect(1, "13");
    commit(1, 'b', "13");
}

static bool is_reply_to_1(const struct job *job) { return job->kind == MESSAGE && job->server == 1; }

static void a_sole_voter_leads_the_term_of_another_leader(void) {
    start_with_leader(2, 1);

    /* The leader demotes itself. The reply never arrives, so it stays in office. */
    should_delay = is_reply_to_1;
    assign(1, 1, RAFT_SPARE, "12");
    submit(1, 'a', "1");

    elect(2, "2");
    commit(2, 'b', "23");

    /* Server 2 is a follower again before it hears from server 1, so no assertion notices two leaders. */
    assign(2, 3, RAFT_VOTER, "23");
    restart(2);
    heartbeats(1, "12");
}

static bool is_install(const struct job *job) { return job->kind == MESSAGE && job->message.type == RAFT_INSTALL_SNAPSHOT; }

/* Leaves large numbers on the stack, as any earlier call may. */
static __attribute__((noinline)) void fill_stack(void) {
    char stack[8192];
    __asm__ volatile("" : : "r"(memset(stack, 0x7f, sizeof stack)) : "memory");
}

static void a_refusal_counts_as_an_acknowledgement(void) {
    start_with_leader(3, 0);
    submit_many(SNAPSHOT_THRESHOLD + SNAPSHOT_TRAILING, "12");
    should_delay = is_install;
    tick(1, HEARTBEAT);
    while (should_delay != NULL && step("123")) continue;

    /* While the snapshot is on its way, server 1 is elected again, and server 3 reaches the same term. */
    elect(1, "12");
    while (raft_current_term(raft(3)) < raft_current_term(raft(1))) tick(3, ELECTION);
    submit(1, 'a', "1");

    /* Server 3 refuses the snapshot. Only that reply arrives. */
    fill_stack();
    finish(&delayed);
    step("13");

    elect(2, "23");
    commit(2, 'b', "23");
}

static void a_promoted_server_refuses_to_vote(void) {
    start_with_leader(3, 1);
    assign(1, 4, RAFT_VOTER, "123");

    /* The leader fails before server 4 hears of its promotion. Three of the four voters are left. */
    for (raft_id id = 2; id <= 4; id++) {
        elect(id, "234");
        commit(id, 'a', "234");
    }
}

static void a_demoted_leader_refuses_to_campaign(void) {
    start_with_leader(2, 0);
    assign(1, 1, RAFT_STANDBY, "1");
    restart(1);

    /* Both servers are up. Server 2 needs the vote of server 1, whose log is longer. */
    for (raft_id id = 1; id <= 2; id++) {
        elect(id, "12");
        commit(id, 'a', "12");
    }
}

static void a_refused_pre_vote_hides_the_term(void) {
    start_with_leader(3, 0);
    for (raft_id id = 1; id <= 3; id++) raft_set_pre_vote(raft(id), true);

    /* Server 2 gets an entry that server 3 lacks. Then it misses two elections, after which the leader sends nothing. */
    submit(1, 'x', "12");
    for (int i = 0; i < 2; i++) {
        elect(1, "13");
        run("");
    }

    /* Server 1 is down. Server 2 has the longer log, and server 3 the later term. */
    for (int i = 0; i < 10; i++) {
        raft_id id = 2 + i % 2;
        elect(id, "23");
        commit(id, 'a', "23");
    }
}

static bool is_rejection(const struct job *job) {
    const struct raft_message *message = &job->message;
    return job->kind == MESSAGE && message->type == RAFT_APPEND_ENTRIES_RESULT && message->append_entries_result.rejected > 0;
}

static void a_late_rejection_stops_the_replication(void) {
    start_with_leader(3, 0);

    /* Server 3 is down. Server 2 misses an entry, and catches up, while its first rejection is delayed. */
    submit(1, 'x', "1");
    should_delay = is_rejection;
    heartbeats(1, "12");

    /* It misses another, and rejects a heartbeat. The leader's probe is lost, and then the old rejection arrives. */
    submit(1, 'y', "1");
    struct job late = delayed;
    should_delay = is_rejection;
    tick(1, HEARTBEAT);
    run("12");
    finish(&delayed);
    run("1");
    finish(&late);

    submit(1, 'a', "12");
    for (int i = 0; i < 100; i++) heartbeats(1, "12");
}

static bool is_save_at_3(const struct job *job) { return job->kind == SAVE && job->server == 3; }

static void a_snapshot_arrives_while_one_is_taken(void) {
    start_with_leader(3, 0);
    should_delay = is_save_at_3;
    submit_many(SNAPSHOT_THRESHOLD, "123");

    /* Server 3 falls behind while it writes its own snapshot, and is sent the leader's. */
    submit_many(SNAPSHOT_THRESHOLD + SNAPSHOT_TRAILING, "12");
    heartbeats(1, "123");
    finish(&delayed);
    heartbeats(1, "123");
    commit(1, 'a', "13");
}

static bool is_start_of_log(const struct job *job) {
    const struct raft_message *message = &job->message;
    return job->kind == MESSAGE && message->type == RAFT_APPEND_ENTRIES && message->append_entries.prev_log_index == 0;
}

static void a_follower_appends_entries_from_before_its_snapshot(void) {
    /* The first entries for the standby are delayed, and the leader sends them again. */
    should_delay = is_start_of_log;
    start_with_leader(3, 1);
    submit_many(SNAPSHOT_THRESHOLD + SNAPSHOT_TRAILING, "1234");
    finish(&delayed);
    commit(1, 'a', "1234");
}

/* The exit code of a test. */
enum outcome { NO_HARM, LOST_WRITE, CRASH, NO_COMMIT };
static const char *const OUTCOMES[] = {"no harm", "lost write", "crash", "no commit"};

static bool is_applied_without(char command, char other) {
    for (raft_id id = 1; id <= 5; id++) {
        if (strchr(servers[id].state, command) && !strchr(servers[id].state, other)) return true;
    }
    return false;
}

/* A write is lost if clients were told that both a and b have succeeded, and each was applied without the other. */
static enum outcome outcome(void) {
    if (!is_confirmed['a'] && !is_confirmed['b']) return NO_COMMIT;
    bool have_diverged = is_applied_without('a', 'b') && is_applied_without('b', 'a');
    return is_confirmed['a'] && is_confirmed['b'] && have_diverged ? LOST_WRITE : NO_HARM;
}

/* Runs a test in a process of its own, and prints its outcome. */
static enum outcome run_test(void (*test)(void), const char *name) {
    if (fork() == 0) {
        test();
        _exit(outcome());
    }
    int status;
    wait(&status);
    enum outcome result = WIFSIGNALED(status) ? CRASH : WEXITSTATUS(status);
    printf("%-12s%s\n", OUTCOMES[result], name);
    return result;
}

#define RUN(test) run_test(test, #test)

int main(void) {
    int missing = 0;
    missing += RUN(a_snapshot_forgets_changes_that_came_in_a_batch) != LOST_WRITE;
    missing += RUN(a_rollback_forgets_committed_changes) != LOST_WRITE;
    missing += RUN(a_new_leader_changes_the_voters_too_early) != LOST_WRITE;
    missing += RUN(a_sole_voter_leads_the_term_of_another_leader) != LOST_WRITE;
    missing += RUN(a_refusal_counts_as_an_acknowledgement) != LOST_WRITE;
    missing += RUN(a_promoted_server_refuses_to_vote) != NO_COMMIT;
    missing += RUN(a_demoted_leader_refuses_to_campaign) != NO_COMMIT;
    missing += RUN(a_refused_pre_vote_hides_the_term) != NO_COMMIT;
    missing += RUN(a_late_rejection_stops_the_replication) != NO_COMMIT;
    missing += RUN(a_snapshot_arrives_while_one_is_taken) != CRASH;
    missing += RUN(a_follower_appends_entries_from_before_its_snapshot) != CRASH;
    return missing;
}
