/* The defects of README.md, through the public interface of libraft alone. The test passes while they exist. */

#include <assert.h>
#include <raft.h>
#include <stdio.h>

static struct raft server;
static struct raft_update update;
static raft_time now;

static void step(struct raft_event event) {
    event.time = now;
    assert(raft_step(&server, &event, &update) == 0);
}

/* Returns an entry whose configuration has the voters from `first` to `last`. */
static struct raft_entry voters(raft_term term, raft_id first, raft_id last) {
    struct raft_configuration members;
    raft_configuration_init(&members);
    for (raft_id id = first; id <= last; id++) raft_configuration_add(&members, id, (char[]){'0' + id, 0}, RAFT_VOTER);

    struct raft_entry entry = {.term = term, .type = RAFT_CHANGE};
    raft_configuration_encode(&members, &entry.buf);
    entry.batch = entry.buf.base;
    return entry;
}

/* Starts server 2 in term 2, as a follower of server 1. Its log has the configuration and this many commands. */
static void start(unsigned commands) {
    struct raft_entry *entries = raft_calloc(1 + commands, sizeof *entries);
    entries[0] = voters(1, 1, 2);
    for (unsigned i = 1; i <= commands; i++) entries[i] = (struct raft_entry){.term = 2, .type = RAFT_COMMAND};

    raft_init(&server, NULL, NULL, 2, "2");
    step((struct raft_event){
        .type = RAFT_START,
        .start = {.term = 2, .voted_for = 1, .start_index = 1, .entries = entries, .n_entries = 1 + commands},
    });
}

static void receive_from_leader(struct raft_append_entries request) {
    struct raft_message message = {.type = RAFT_APPEND_ENTRIES, .server_id = 1, .server_address = "1"};
    message.append_entries = request;
    step((struct raft_event){.type = RAFT_RECEIVE, .receive = {&message}});
}

static void a_sole_voter_leads_the_term_of_another_leader(void) {
    start(0);

    /* The leader of term 2 removes itself. It stays in office until it learns that this entry is committed. */
    struct raft_entry removal = voters(2, 2, 2);
    receive_from_leader((struct raft_append_entries){
        .term = 2, .prev_log_index = 1, .prev_log_term = 1, .entries = &removal, .n_entries = 1});
    step((struct raft_event){.type = RAFT_PERSISTED_ENTRIES, .persisted_entries = {2}});

    now = raft_timeout(&server);
    step((struct raft_event){.type = RAFT_TIMEOUT});
    assert(raft_state(&server) == RAFT_LEADER && raft_current_term(&server) == 2);
}

static void commit_index_decreases(void) {
    start(3);
    receive_from_leader((struct raft_append_entries){
        .term = 2, .prev_log_index = 4, .prev_log_term = 2, .leader_commit = 3});
    assert(raft_commit_index(&server) == 3);

    /* The leader has gone back in the log, and has committed one more entry meanwhile. */
    receive_from_leader((struct raft_append_entries){
        .term = 2, .prev_log_index = 2, .prev_log_term = 2, .leader_commit = 4});
    assert(raft_commit_index(&server) == 2);
}

static void a_follower_appends_entries_from_before_its_snapshot(void) {
    start(1);
    receive_from_leader((struct raft_append_entries){
        .term = 2, .prev_log_index = 2, .prev_log_term = 2, .leader_commit = 2});
    struct raft_snapshot_metadata snapshot = {.index = 2, .term = 2, .configuration_index = 1};
    step((struct raft_event){.type = RAFT_SNAPSHOT, .snapshot = {.metadata = snapshot, .trailing = 1}});

    /* The follower has rejected a repeated message, so the leader goes back to the start of the log. */
    struct raft_entry entries[] = {voters(1, 1, 2), {.term = 2, .type = RAFT_COMMAND}};
    receive_from_leader((struct raft_append_entries){.term = 2, .entries = entries, .n_entries = 2});
    assert(raft_last_index(&server) == 4 && update.entries.n == 4);
}

int main(void) {
    a_sole_voter_leads_the_term_of_another_leader();
    commit_index_decreases();
    a_follower_appends_entries_from_before_its_snapshot();
    puts("All three defects exist.");
}
