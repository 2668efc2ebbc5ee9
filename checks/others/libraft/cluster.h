/* A cluster in memory for standalone.c. It uses the library through raft_io and raft_fsm, with all default settings.
 * A group of servers is a text such as "145": they reach each other, and all other messages are lost. */

#include <assert.h>
#include <raft.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define NEW(type) ((type *)calloc(1, sizeof(type)))

/* The longest log, and the library's default heartbeat interval and longest election timeout in milliseconds. */
enum { LOG_MAX = 8192, HEARTBEAT = 100, ELECTION = 2000 };
static const char *const ADDRESSES[] = {"", "1", "2", "3", "4", "5", "6"};

static struct server {
    struct raft raft;
    struct raft_io io;
    struct raft_fsm fsm;
    raft_io_tick_cb tick;
    raft_io_recv_cb receive;
    raft_time now;
    char state[LOG_MAX]; /* All applied commands. Each is one character. */

    /* The disk. */
    raft_term term;
    raft_id vote;
    struct raft_snapshot *snapshot;
    struct raft_entry log[LOG_MAX];
    raft_index first, end;
} servers[7];

/* A message on its way, or a request whose callback is due. */
struct job {
    enum { NONE, MESSAGE, APPEND, SAVE, LOAD } kind;
    raft_id server;
    struct raft_message message;
    struct raft_io_append *append;
    struct raft_io_snapshot_put *save;
    struct raft_io_snapshot_get *load;
};

static struct job jobs[1024];
static unsigned jobs_added, jobs_done;

/* The first job for which `should_delay` holds waits in `delayed`. */
static bool (*should_delay)(const struct job *);
static struct job delayed;

static int enqueue(struct job job) {
    assert(jobs_added - jobs_done < 1024);
    jobs[jobs_added++ % 1024] = job;
    return 0;
}

static struct raft_buffer copy(const void *bytes, size_t size) {
    return (struct raft_buffer){memcpy(raft_malloc(size), bytes, size), size};
}

static struct raft_entry *copy_entries(const struct raft_entry *entries, size_t count) {
    struct raft_entry *copies = copy(entries, count * sizeof *entries).base;
    void *batch = raft_malloc(1);
    for (size_t i = 0; i < count; i++) {
        copies[i].buf = copy(entries[i].buf.base, entries[i].buf.len);
        copies[i].batch = batch;
    }
    return copies;
}

static struct raft_snapshot *copy_snapshot(const struct raft_snapshot *original) {
    if (original == NULL) return NULL;
    struct raft_snapshot *snapshot = copy(original, sizeof *original).base;
    snapshot->bufs = NEW(struct raft_buffer);
    snapshot->bufs[0] = copy(original->bufs[0].base, original->bufs[0].len);

    struct raft_buffer members;
    raft_configuration_encode(&original->configuration, &members);
    raft_configuration_decode(&members, &snapshot->configuration);
    return snapshot;
}

static struct server *of(struct raft_io *io) { return io->impl; }
static int io_init(struct raft_io *io, raft_id id, const char *address) { return 0; }
static raft_time io_time(struct raft_io *io) { return of(io)->now; }
static int io_random(struct raft_io *io, int min, int max) { return min; }

static int io_set_vote(struct raft_io *io, raft_id id) {
    of(io)->vote = id;
    return 0;
}

static int io_set_term(struct raft_io *io, raft_term term) {
    of(io)->term = term;
    return io_set_vote(io, 0);
}

static int io_start(struct raft_io *io, unsigned period, raft_io_tick_cb tick, raft_io_recv_cb receive) {
    of(io)->tick = tick;
    of(io)->receive = receive;
    return 0;
}

static int io_load(struct raft_io *io, raft_term *term, raft_id *vote, struct raft_snapshot **snapshot, raft_index *first,
                   struct raft_entry **entries, size_t *count) {
    *term = of(io)->term;
    *vote = of(io)->vote;
    *snapshot = copy_snapshot(of(io)->snapshot);
    *first = of(io)->first;
    *count = of(io)->end - *first;
    *entries = copy_entries(&of(io)->log[*first], *count);
    return 0;
}

/* The callback would only free the message, which the receiver takes over instead. */
static int io_send(struct raft_io *io, struct raft_io_send *request, const struct raft_message *sent, raft_io_send_cb done) {
    struct raft_message message = *sent;
    message.server_id = of(io)->raft.id;
    message.server_address = ADDRESSES[message.server_id];
    if (message.type == RAFT_APPEND_ENTRIES) {
        message.append_entries.entries = copy_entries(sent->append_entries.entries, sent->append_entries.n_entries);
    }
    return enqueue((struct job){MESSAGE, sent->server_id, message});
}

static int io_append(struct raft_io *io, struct raft_io_append *request, const struct raft_entry entries[], unsigned count,
                     raft_io_append_cb done) {
    memcpy(&of(io)->log[of(io)->end], copy_entries(entries, count), count * sizeof *entries);
    of(io)->end += count;
    request->cb = done;
    return enqueue((struct job){APPEND, of(io)->raft.id, .append = request});
}

static int io_truncate(struct raft_io *io, raft_index index) {
    of(io)->end = index;
    return 0;
}

static int io_snapshot_put(struct raft_io *io, unsigned trailing, struct raft_io_snapshot_put *request,
                           const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb done) {
    of(io)->snapshot = copy_snapshot(snapshot);
    if (snapshot->index >= of(io)->first + trailing) of(io)->first = snapshot->index + 1 - trailing;
    if (trailing == 0) of(io)->end = snapshot->index + 1;
    request->cb = done;
    return enqueue((struct job){SAVE, of(io)->raft.id, .save = request});
}

static int io_snapshot_get(struct raft_io *io, struct raft_io_snapshot_get *request, raft_io_snapshot_get_cb done) {
    request->cb = done;
    return enqueue((struct job){LOAD, of(io)->raft.id, .load = request});
}

static int fsm_apply(struct raft_fsm *fsm, const struct raft_buffer *command, void **result) {
    strncat(fsm->data, command->base, 1);
    return 0;
}

static int fsm_snapshot(struct raft_fsm *fsm, struct raft_buffer *buffers[], unsigned *count) {
    *buffers = NEW(struct raft_buffer);
    **buffers = copy(fsm->data, LOG_MAX);
    *count = 1;
    return 0;
}

static int fsm_restore(struct raft_fsm *fsm, struct raft_buffer *buffer) {
    strcpy(fsm->data, buffer->base);
    return 0;
}

static struct raft *raft(raft_id id) { return &servers[id].raft; }

/* Starts a server from its disk. */
static void restart(raft_id id) {
    struct server *s = &servers[id];
    s->state[0] = '\0';
    s->io = (struct raft_io){.version = 2, .capacity = 8192, .impl = s, .init = io_init, .load = io_load, .start = io_start,
                             .set_term = io_set_term, .set_vote = io_set_vote, .send = io_send, .append = io_append,
                             .truncate = io_truncate, .snapshot_put = io_snapshot_put, .snapshot_get = io_snapshot_get,
                             .time = io_time, .random = io_random};
    s->fsm = (struct raft_fsm){1, s->state, .apply = fsm_apply, .snapshot = fsm_snapshot, .restore = fsm_restore};
    raft_init(raft(id), &s->io, &s->fsm, id, ADDRESSES[id]);
    if (raft_start(raft(id)) != 0) abort();
}

/* Bootstraps the voters. The standbys come after them, and start with an empty disk. */
static void start(raft_id voters, raft_id standbys) {
    struct raft_configuration members;
    raft_configuration_init(&members);
    for (raft_id id = 1; id <= voters + standbys; id++) {
        raft_configuration_add(&members, id, ADDRESSES[id], id <= voters ? RAFT_VOTER : RAFT_STANDBY);
    }
    struct raft_entry entry = {.term = 1, .type = RAFT_CHANGE};
    raft_configuration_encode(&members, &entry.buf);

    for (raft_id id = 1; id <= voters + standbys; id++) {
        struct server *s = &servers[id];
        s->first = s->end = 1;
        if (id <= voters) {
            s->term = 1;
            s->log[s->end++] = entry;
        }
        restart(id);
    }
}

/* Calls the clients' callbacks. It is not in raft.h, but the library's own raft_io calls it in every turn of its loop. */
void LegacyFireCompletedRequests(struct raft *raft);

static void finish(struct job *job) {
    struct server *s = &servers[job->server];
    if (job->kind == MESSAGE) s->receive(&s->io, &job->message);
    if (job->kind == APPEND) job->append->cb(job->append, 0);
    if (job->kind == SAVE) job->save->cb(job->save, 0);
    if (job->kind == LOAD) job->load->cb(job->load, copy_snapshot(s->snapshot), 0);
    LegacyFireCompletedRequests(&s->raft);
}

/* Does the oldest job. Returns false if there is none. */
static bool step(const char *group) {
    if (jobs_done == jobs_added) return false;
    struct job job = jobs[jobs_done++ % 1024];
    bool is_connected = strchr(group, '0' + job.server) && strchr(group, '0' + job.message.server_id);

    if (should_delay != NULL && should_delay(&job)) {
        delayed = job;
        should_delay = NULL;
    } else if (job.kind != MESSAGE || is_connected) {
        finish(&job);
    }
    return true;
}

static void run(const char *group) {
    while (step(group)) continue;
}

static void tick(raft_id id, raft_time elapsed) {
    servers[id].now += elapsed;
    servers[id].tick(&servers[id].io);
}

static void heartbeats(raft_id leader, const char *group) {
    for (int i = 0; i < 2; i++) {
        tick(leader, HEARTBEAT);
        run(group);
    }
}

/* Lets a server campaign in a group until it leads, or has failed ten times. Its first heartbeats are still on their way. */
static void elect(raft_id id, const char *group) {
    /* A server only votes after it has given up on its leader. A leader may need two timeouts for that. */
    for (const char *member = group; *member != '\0'; member++) {
        tick(*member - '0', ELECTION);
        tick(*member - '0', ELECTION);
    }
    run("");

    for (int i = 0; i < 10 && raft_state(raft(id)) != RAFT_LEADER; i++) {
        tick(id, ELECTION);
        while (raft_state(raft(id)) != RAFT_LEADER && step(group)) continue;
    }
}

/* Has an element for each command, which is true once a client was told that the command has succeeded. */
static bool is_confirmed[128];

static void confirm(struct raft_apply *request, int status, void *result) { *(bool *)request->data = status == 0; }

static void submit(raft_id leader, char command, const char *group) {
    struct raft_apply *request = NEW(struct raft_apply);
    request->data = &is_confirmed[(int)command];
    struct raft_buffer buffer = copy((char[8]){command}, 8);
    raft_apply(raft(leader), request, &buffer, 1, confirm);
    run(group);
}

static void assign(raft_id leader, raft_id id, int role, const char *group) {
    raft_assign(raft(leader), NEW(struct raft_change), id, role, NULL);
    run(group);
}
