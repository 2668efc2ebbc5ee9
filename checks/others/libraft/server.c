/* A server around libraft, for `raftlab-others node`. checks/others/any-language/README.md specifies what it reads and writes.
 *
 * The library is used through raft_io and raft_fsm, as cowsql uses it. The disk, the network and the clock are in memory.
 * Entries, configurations and the disk are kept as JSON, so that they are part of the view as they are. */

#include <getopt.h>
#include <limits.h>

#include "codec.h"

/* Times in milliseconds. Any number of heartbeats fits into an election timeout. */
enum { HEARTBEAT = 10, ELECTION = 1000000 };

/* Calls the clients' callbacks. It is not in raft.h, but the library's own raft_io calls it in every turn of its loop. */
void LegacyFireCompletedRequests(struct raft *raft);

/* The library's private struct raft_progress. */
struct progress {
    unsigned short state, catch_up, features, capacity;
    raft_index next, matched;
    raft_time last_send, last_recv;
    raft_index snapshot_index;
    raft_time snapshot_sent;
};

/* A request of the library, whose callback has not been called yet. */
struct job {
    enum { SEND, LOAD, APPEND, TRUNCATE, SAVE } kind;
    void *request;
    union {
        raft_io_send_cb sent;
        raft_io_snapshot_get_cb loaded;
        raft_io_append_cb appended;
        raft_io_snapshot_put_cb saved;
    };
    json_t *disk; /* The log and the snapshot after the job, if it writes. */
    struct job *next;
};

/* The window, and the trail that a snapshot leaves, are numbers of entries. */
struct settings {
    int is_uniform, pre_vote, has_slow_disk;
    unsigned spare, window, trailing;
    const char *without;
};

static struct settings flags = {.window = 32, .trailing = 1, .without = ""};
static struct settings settings;

/* Returns the settings of a server. They differ from server to server, so that one search covers them all. */
static struct settings settings_of(raft_id id, raft_id servers) {
    struct settings chosen = flags;
    if (flags.is_uniform) return chosen;

    if (id == 2) {
        chosen.window = 1;
        chosen.trailing = 2;
    } else if (id == 3) {
        chosen.window = 2;
        chosen.has_slow_disk = true;
    }

    if (servers == 5) {
        chosen.pre_vote = true;
        chosen.spare = flags.spare ?: 2;
    }
    return chosen;
}

/* What outlives a crash: the disk, and the clients. */
static struct {
    raft_id id, servers, vote;
    raft_term term;
    json_t *disk; /* {"snapshot": null or a snapshot, "first": the index of the first entry, "entries": [...]} */
    unsigned commands;
    json_t *reads;
} lasting;

static struct {
    struct raft raft;
    struct raft_io io;
    struct raft_fsm fsm;
    raft_io_tick_cb tick;
    raft_io_recv_cb receive;
    raft_time now;
    json_t *written; /* The disk as it will be after all writes. */
    struct job *writes, *others;
    const char *commands; /* The state machine: all commands so far. */
    json_t *barriers;     /* The index that each unanswered read waits for. */
    json_t *outbox;
} s;

static struct job *enqueue(struct job **queue, struct job job) {
    while (*queue != NULL) queue = &(*queue)->next;
    *queue = raft_malloc(sizeof job);
    **queue = job;
    return *queue;
}

static void finish(struct job **queue) {
    struct job *job = *queue;
    *queue = job->next;
    if (job->disk != NULL) lasting.disk = job->disk;

    if (job->kind == SEND) job->sent(job->request, 0);
    if (job->kind == LOAD) job->loaded(job->request, decode_snapshot(get(lasting.disk, "snapshot")), 0);
    if (job->kind == APPEND) job->appended(job->request, 0);
    if (job->kind == SAVE) job->saved(job->request, 0);
}

/* Returns a disk that has this snapshot, and those entries of the written log whose index is in [first, end). */
static json_t *disk_with(json_t *snapshot, raft_index first, raft_index end) {
    json_t *entries = json_array(), *entry;
    size_t position;
    json_array_foreach(get(s.written, "entries"), position, entry) {
        raft_index index = number(s.written, "first") + position;
        if (first <= index && index < end) json_array_append(entries, entry);
    }
    return json_pack("{sO sI so}", "snapshot", snapshot, "first", first, "entries", entries);
}

static int io_init(struct raft_io *io, raft_id id, const char *address) { return 0; }
static int io_set_term(struct raft_io *io, raft_term term) { return lasting.term = term, lasting.vote = 0; }
static int io_set_vote(struct raft_io *io, raft_id id) { return lasting.vote = id, 0; }
static raft_time io_time(struct raft_io *io) { return s.now; }
static int io_random(struct raft_io *io, int min, int max) { return min; }

static int io_start(struct raft_io *io, unsigned period, raft_io_tick_cb tick, raft_io_recv_cb receive) {
    s.tick = tick;
    s.receive = receive;
    return 0;
}

static int io_load(struct raft_io *io, raft_term *term, raft_id *vote, struct raft_snapshot **snapshot, raft_index *first,
                   struct raft_entry **entries, size_t *count) {
    *term = lasting.term;
    *vote = lasting.vote;
    *snapshot = decode_snapshot(get(lasting.disk, "snapshot"));
    *first = number(lasting.disk, "first");
    *entries = decode_entries(get(lasting.disk, "entries"));
    *count = json_array_size(get(lasting.disk, "entries"));
    return 0;
}

static int io_send(struct raft_io *io, struct raft_io_send *request, const struct raft_message *message,
                   raft_io_send_cb done) {
    json_array_append_new(s.outbox, json_pack("[Io]", message->server_id, encode_message(message)));
    enqueue(&s.others, (struct job){SEND, request, .sent = done});
    return 0;
}

static int io_append(struct raft_io *io, struct raft_io_append *request, const struct raft_entry entries[], unsigned count,
                     raft_io_append_cb done) {
    s.written = disk_with(get(s.written, "snapshot"), number(s.written, "first"), ULLONG_MAX);
    json_array_extend(get(s.written, "entries"), encode_entries(entries, count));
    enqueue(&s.writes, (struct job){APPEND, request, .appended = done, .disk = s.written});
    return 0;
}

static int io_truncate(struct raft_io *io, raft_index index) {
    json_t *shorter = disk_with(get(s.written, "snapshot"), number(s.written, "first"), index);
    if (!json_equal(shorter, s.written)) {
        s.written = shorter;
        enqueue(&s.writes, (struct job){TRUNCATE, .disk = s.written});
    }
    return 0;
}

/* With `trailing` 0, the snapshot comes from a leader, and replaces the whole log. */
static int io_snapshot_put(struct raft_io *io, unsigned trailing, struct raft_io_snapshot_put *request,
                           const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb done) {
    raft_index first = number(s.written, "first");
    if (snapshot->index >= first + trailing) first = snapshot->index + 1 - trailing;
    s.written = disk_with(encode_snapshot(snapshot), first, trailing == 0 ? 0 : ULLONG_MAX);
    enqueue(&s.writes, (struct job){SAVE, request, .saved = done, .disk = s.written});
    return 0;
}

static int io_snapshot_get(struct raft_io *io, struct raft_io_snapshot_get *request, raft_io_snapshot_get_cb done) {
    enqueue(&s.others, (struct job){LOAD, request, .loaded = done});
    return 0;
}

static int fsm_apply(struct raft_fsm *fsm, const struct raft_buffer *command, void **result) {
    s.commands = format("%s%s ", s.commands, (char *)command->base);
    return 0;
}

static int fsm_snapshot(struct raft_fsm *fsm, struct raft_buffer *buffers[], unsigned *count) {
    *buffers = raft_malloc(sizeof **buffers);
    **buffers = buffer_of(s.commands);
    *count = 1;
    return 0;
}

static int fsm_restore(struct raft_fsm *fsm, struct raft_buffer *buffer) { return s.commands = buffer->base, 0; }

static void restart(void) {
    s = (typeof(s)){.written = lasting.disk, .commands = "", .barriers = json_object(), .outbox = s.outbox};
    s.io = (struct raft_io){.version = 2, .capacity = CAPACITY, .init = io_init, .load = io_load, .start = io_start,
                            .set_term = io_set_term, .set_vote = io_set_vote, .send = io_send, .append = io_append,
                            .truncate = io_truncate, .snapshot_put = io_snapshot_put, .snapshot_get = io_snapshot_get,
                            .time = io_time, .random = io_random};
    s.fsm = (struct raft_fsm){.version = 1, .apply = fsm_apply, .snapshot = fsm_snapshot, .restore = fsm_restore};

    raft_init(&s.raft, &s.io, &s.fsm, lasting.id, ADDRESS);
    raft_set_election_timeout(&s.raft, ELECTION);
    raft_set_heartbeat_timeout(&s.raft, HEARTBEAT);
    raft_set_install_snapshot_timeout(&s.raft, ELECTION);
    raft_set_max_catch_up_round_duration(&s.raft, ELECTION - 1);
    raft_set_snapshot_trailing(&s.raft, settings.trailing);
    raft_set_max_inflight_entries(&s.raft, settings.window);
    raft_set_pre_vote(&s.raft, settings.pre_vote);
    if (raft_start(&s.raft) != 0) abort();
}

/* A founder starts with what raft_bootstrap writes: term 1, and the configuration as the first entry. */
static void start(raft_id id, raft_id servers) {
    settings = settings_of(id, servers);
    lasting = (typeof(lasting)){.id = id, .servers = servers, .reads = json_array()};
    lasting.disk = json_pack("{sn si s[]}", "snapshot", "first", 1, "entries");
    if (id <= servers - settings.spare) {
        const char *members = "change";
        for (raft_id founder = 1; founder <= servers - settings.spare; founder++) {
            members = format("%s %lluv", members, founder);
        }
        json_array_append_new(get(lasting.disk, "entries"), json_pack("[is]", 1, members));
        lasting.term = 1;
    }
    restart();
}

/* The library has no reads of its own. A client reads the state machine once a barrier is applied. */
static void answer_read(struct raft_barrier *request, int status) {
    json_object_del(s.barriers, format("%zu", (size_t)request->data));
    if (status == 0) json_array_set_new(lasting.reads, (size_t)request->data, json_integer(raft_last_applied(&s.raft)));
}

static void tick_after(raft_time time) {
    s.now += time;
    s.tick(&s.io);
}

/* Handles an input. The library may refuse it, which changes nothing. */
static void input(const char *text) {
    struct raft *raft = &s.raft;
    raft_id id = atoi(strrchr(text, ' ') ?: "0");
    char role;

    if (strcmp(text, "timeout") == 0) {
        tick_after(2 * ELECTION);
    } else if (strcmp(text, "expire") == 0) {
        tick_after(ELECTION);
    } else if (strcmp(text, "heartbeat") == 0) {
        tick_after(HEARTBEAT);
    } else if (strcmp(text, "sync") == 0) {
        finish(&s.writes);
    } else if (strcmp(text, "compact") == 0) {
        raft_set_snapshot_threshold(raft, 1);
        tick_after(0);
        raft_set_snapshot_threshold(raft, UINT_MAX);
    } else if (strcmp(text, "propose") == 0) {
        struct raft_buffer command = buffer_of(format("x%llu.%u", lasting.id, lasting.commands));
        lasting.commands += raft_apply(raft, NEW(struct raft_apply), &command, 1, NULL) == 0;
    } else if (strcmp(text, "read") == 0) {
        struct raft_barrier *request = NEW(struct raft_barrier);
        request->data = (void *)json_array_size(lasting.reads);
        if (raft_barrier(raft, request, answer_read) != 0) return;
        json_array_append(lasting.reads, json_null());
        json_object_set_new(s.barriers, format("%zu", (size_t)request->data), json_integer(request->index));
    } else if (strncmp(text, "transfer", 8) == 0) {
        raft_transfer(raft, NEW(struct raft_transfer), id, NULL);
    } else if (strncmp(text, "change add", 10) == 0) {
        raft_add(raft, NEW(struct raft_change), id, format("%llu", id), NULL);
    } else if (strncmp(text, "change remove", 13) == 0) {
        raft_remove(raft, NEW(struct raft_change), id, NULL);
    } else if (sscanf(text, "change to %c", &role) == 1) {
        raft_assign(raft, NEW(struct raft_change), id, strchr(ROLES, role) - ROLES, NULL);
    }
}

static void offer(json_t *inputs, bool is_possible, const char *name, const char *argument) {
    if (is_possible && strstr(flags.without, name) == NULL) {
        json_array_append_new(inputs, json_sprintf("%s%s", name, argument));
    }
}

static json_t *inputs(json_t *voters) {
    json_t *inputs = json_array();
    bool is_leader = raft_state(&s.raft) == RAFT_LEADER;
    offer(inputs, !is_leader, "timeout", "");
    offer(inputs, s.writes != NULL, "sync", "");
    offer(inputs, s.raft.commit_index > number(get(s.written, "snapshot"), "index"), "compact", "");
    if (!is_leader) return inputs;

    const char *always[] = {"propose", "heartbeat", "read", "expire"};
    for (int i = 0; i < 4; i++) offer(inputs, true, always[i], "");
    for (raft_id id = 1; id <= lasting.servers; id++) {
        int role = role_of(&s.raft.configuration, id);
        bool can_change = role >= 0 && (role != RAFT_VOTER || json_array_size(voters) > 1);
        offer(inputs, role == RAFT_VOTER && id != lasting.id, "transfer", format(" %llu", id));
        offer(inputs, role < 0, "change", format(" add %llu", id));
        offer(inputs, can_change, "change", format(" remove %llu", id));
        offer(inputs, can_change && role != RAFT_VOTER, "change", format(" to voter %llu", id));
        offer(inputs, can_change && role != RAFT_STANDBY, "change", format(" to standby %llu", id));
        offer(inputs, can_change && role != RAFT_SPARE, "change", format(" to passive spare %llu", id));
    }
    return inputs;
}

/* Returns which of the library's timeouts have passed since a time. */
static int age(raft_time time) { return time == ULLONG_MAX ? -1 : (s.now - time >= HEARTBEAT) + (s.now - time >= ELECTION); }

/* Returns the variables of the present role, and fills in a leader's progress. */
static const char *role_state(json_t *progress, unsigned voters) {
    struct raft *r = &s.raft;
    if (r->state == RAFT_FOLLOWER) return format("%llu", r->follower_state.match);
    if (r->state == RAFT_CANDIDATE) {
        const char *text = format("%d ", r->candidate_state.disrupt_leader);
        for (unsigned i = 0; i < voters; i++) text = format("%s%d", text, r->candidate_state.votes[i].grant);
        return text;
    }

    /* A leader that hears from another leader of its term overwrites this field with an address. */
    typeof(r->leader_state) *leader = &r->leader_state;
    raft_id promotee = leader->promotee_id > INDEX_MAX ? INDEX_MAX : leader->promotee_id;
    const char *text = format("%d %llu %llu %d", age(r->election_timer_start) > 1, promotee, leader->round_index,
                              leader->transferring);
    for (unsigned i = 0; i < r->configuration.n; i++) {
        struct progress *p = (struct progress *)leader->progress + i;
        if (r->configuration.servers[i].id == r->id) continue;
        json_object_set_new(progress, format("%llu", r->configuration.servers[i].id),
                            json_pack("{sI sI}", "matched", p->matched, "next", p->next));
        bool has_contact = p->last_recv != ULLONG_MAX && p->last_recv >= r->election_timer_start;
        bool is_snapshot_overdue = p->snapshot_index > 0 && age(p->snapshot_sent) > 1;

        text = format("%s; %d %d %d %d %d %llu %d", text, p->state, p->catch_up, age(p->last_send) == 0, has_contact,
                      age(p->last_recv), p->snapshot_index, is_snapshot_overdue);
    }
    return text;
}

/* Returns what a snapshot would record, or NULL if the library's configuration is ahead of the state machine. */
static json_t *applied(void) {
    raft_index index = raft_last_applied(&s.raft);
    if (s.raft.configuration_committed_index > index) return NULL;
    const char *state = format("%s%s", s.commands, encode_members(&s.raft.configuration_committed));
    return json_pack("{sI ss}", "index", index, "state", state);
}

static json_t *view(void) {
    struct raft *r = &s.raft;
    const char *role = raft_state_name(r->state), *address;
    if (r->state == RAFT_CANDIDATE && r->candidate_state.in_pre_vote) role = "pre-candidate";
    raft_id leader;
    raft_leader(r, &leader, &address);

    json_t *voters = ids_with_role(&r->configuration, RAFT_VOTER), *progress = json_object(), *writes = json_array();
    const char *of_role = role_state(progress, json_array_size(voters));
    for (struct job *job = s.writes; job != NULL; job = job->next) {
        json_array_append_new(writes, json_pack("[iO]", job->kind, job->disk));
    }
    json_t *library = json_pack("[s s s I I I I b b O]", of_role, encode_members(&r->configuration),
                                encode_members(&r->configuration_committed), r->configuration_committed_index,
                                r->configuration_uncommitted_index, r->last_stored,
                                r->legacy.change == NULL ? -1 : r->legacy.change->catch_up_id, r->snapshot.installing,
                                r->transfer != NULL, s.barriers);

    return json_pack("{ss sI sI sI sI sO sI so s{sO so} sI so* sO so so s[O O o i]}",
                     "role", role, "term", r->current_term, "vote", r->voted_for, "leader", leader,
                     "snapshot", number(s.written, "first") - 1,
                     "log", get(s.written, "entries"), "commit", r->commit_index, "progress", progress,
                     "configuration", "voters", voters, "learners", ids_with_role(&r->configuration, RAFT_STANDBY),
                     "transfer", raft_transferee(r), "applied", applied(),
                     "reads", lasting.reads, "inputs", inputs(voters), "library", library,
                     "application", lasting.disk, get(s.written, "snapshot"), writes, lasting.commands);
}

/* The library sends a variable that it has not set: see README.md. This gives that variable the same value in every run. */
static __attribute__((noinline)) void fill_stack(void) {
    char stack[8192];
    __asm__ volatile("" : : "r"(memset(stack, 0xff, sizeof stack)) : "memory");
}

static json_t *answer(json_t *request) {
    const char *op = json_string_value(get(request, "op"));
    if (strcmp(op, "view") == 0) return view();

    s.outbox = json_array();
    if (strcmp(op, "start") == 0) {
        start(number(request, "id"), json_array_size(get(request, "nodes")));
    } else if (strcmp(op, "restart") == 0) {
        restart();
    } else if (strcmp(op, "input") == 0) {
        input(json_string_value(get(request, "input")));
    } else if (number(request, "from") > 0) {
        struct raft_message *message = decode_message(number(request, "from"), get(request, "message"));
        fill_stack();
        s.receive(&s.io, message);
    }

    while (s.others != NULL || (s.writes != NULL && !settings.has_slow_disk)) {
        finish(s.others != NULL ? &s.others : &s.writes);
    }
    LegacyFireCompletedRequests(&s.raft);
    return json_pack("{so}", "send", s.outbox);
}

int main(int count, char *arguments[]) {
    struct option options[] = {{"uniform", no_argument, &flags.is_uniform, 1},
                               {"pre-vote", no_argument, &flags.pre_vote, 1},
                               {"slow-disk", no_argument, &flags.has_slow_disk, 1},
                               {"spare", required_argument, NULL, 's'},
                               {"without", required_argument, NULL, 'w'},
                               {0}};
    for (int option; (option = getopt_long(count, arguments, "", options, NULL)) != -1;) {
        if (option == 's') flags.spare = atoi(optarg);
        if (option == 'w') flags.without = optarg;
        if (option == '?') return 2;
    }
    use_arena();

    char *line = NULL;
    size_t size;
    while (getline(&line, &size, stdin) > 0) {
        if (strstr(line, "\"op\":\"start\"") != NULL) clear_arena();
        puts(json_dumps(answer(json_loads(line, 0, NULL)), JSON_COMPACT));
        /* An assertion of the library ends the program at once. The missing answer tells which request has caused it. */
        fflush(stdout);
    }
}
