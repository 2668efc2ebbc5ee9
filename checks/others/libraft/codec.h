/* Memory, and the library's values as JSON. */

#include <jansson.h>
#include <raft.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#define NEW(type) ((type *)raft_calloc(1, sizeof(type)))
#define ADDRESS "server"

/* Free space on every disk, in KB. It is above the library's threshold. */
enum { CAPACITY = 8192 };

/* Stands for every index beyond all logs. Such an index may be an address, which differs from run to run. */
static const raft_index INDEX_MAX = 9999;

/* One letter for each of RAFT_STANDBY, RAFT_VOTER and RAFT_SPARE. */
static const char ROLES[] = "svp";

/* All memory comes from an arena, which is cleared when a server starts. So a crash needs no cleaning up. */
static struct {
    _Alignas(16) char bytes[1 << 28];
    size_t used;
} arena;

static void *allocate(void *data, size_t size) {
    /* A follower reads the second byte of an address as if it were a candidate's flag. So that byte is never 0 here. */
    while (((size_t)&arena.bytes[arena.used + 16] & 0xff00) == 0) arena.used += 16;

    size_t *block = (size_t *)&arena.bytes[arena.used];
    arena.used += 16 + (size + 15) / 16 * 16;
    if (arena.used > sizeof arena.bytes) abort();
    block[0] = size;
    return memset(&block[2], 0, size);
}

static void *allocate_array(void *data, size_t count, size_t size) { return allocate(data, count * size); }
static void *allocate_json(size_t size) { return allocate(NULL, size); }
static void keep(void *data, void *block) {}
static void keep_json(void *block) {}

static void *reallocate(void *data, void *old, size_t size) {
    size_t old_size = old == NULL ? 0 : ((size_t *)old)[-2];
    return memcpy(allocate(data, size), old, old_size < size ? old_size : size);
}

static void use_arena(void) {
    static struct raft_heap heap = {.malloc = allocate, .free = keep, .calloc = allocate_array, .realloc = reallocate};
    raft_heap_set(&heap);
    json_set_alloc_funcs(allocate_json, keep_json);
}

static void clear_arena(void) { arena.used = 0; }

static char *format(const char *pattern, ...) {
    char text[1024];
    va_list arguments;
    va_start(arguments, pattern);
    size_t length = vsnprintf(text, sizeof text, pattern, arguments);
    va_end(arguments);
    if (length >= sizeof text) abort();
    return strcpy(raft_malloc(length + 1), text);
}

static json_t *get(json_t *object, const char *name) { return json_object_get(object, name); }
static unsigned long long number(json_t *object, const char *name) { return json_integer_value(get(object, name)); }
static struct raft_buffer buffer_of(const char *text) { return (struct raft_buffer){format("%s", text), strlen(text) + 1}; }

/* Returns the role of a server, or -1 if it is no member. */
static int role_of(const struct raft_configuration *members, raft_id id) {
    for (unsigned i = 0; i < members->n; i++) {
        if (members->servers[i].id == id) return members->servers[i].role;
    }
    return -1;
}

static json_t *ids_with_role(const struct raft_configuration *members, int role) {
    json_t *ids = json_array();
    for (unsigned i = 0; i < members->n; i++) {
        if (members->servers[i].role == role) json_array_append_new(ids, json_integer(members->servers[i].id));
    }
    return ids;
}

/* A configuration is text such as "change 1v 2v 3s". */
static const char *encode_members(const struct raft_configuration *members) {
    const char *text = "change";
    for (unsigned i = 0; i < members->n; i++) {
        text = format("%s %llu%c", text, members->servers[i].id, ROLES[members->servers[i].role]);
    }
    return text;
}

static struct raft_configuration decode_members(const char *text) {
    struct raft_configuration members;
    raft_configuration_init(&members);
    for (char *rest = strchr(text, ' '); rest != NULL; rest = strchr(rest, ' ')) {
        raft_id id = strtoull(rest, &rest, 10);
        raft_configuration_add(&members, id, format("%llu", id), strchr(ROLES, *rest) - ROLES);
    }
    return members;
}

/* An entry is a pair of a term and a text, which is empty for a barrier. */
static json_t *encode_entries(const struct raft_entry *entries, unsigned count) {
    json_t *all = json_array();
    for (const struct raft_entry *entry = entries; entry < entries + count; entry++) {
        const char *text = entry->type == RAFT_COMMAND ? entry->buf.base : "";
        if (entry->type == RAFT_CHANGE) {
            struct raft_configuration members;
            raft_configuration_decode(&entry->buf, &members);
            text = encode_members(&members);
        }
        json_array_append_new(all, json_pack("[Is]", entry->term, text));
    }
    return all;
}

static struct raft_entry *decode_entries(json_t *all) {
    struct raft_entry *entries = raft_calloc(json_array_size(all), sizeof *entries);
    for (size_t i = 0; i < json_array_size(all); i++) {
        const char *text;
        json_unpack(json_array_get(all, i), "[Is]", &entries[i].term, &text);
        entries[i].type = *text == '\0' ? RAFT_BARRIER : RAFT_COMMAND;
        entries[i].buf = buffer_of(text);
        entries[i].batch = entries;
        if (strncmp(text, "change", 6) == 0) {
            struct raft_configuration members = decode_members(text);
            entries[i].type = RAFT_CHANGE;
            raft_configuration_encode(&members, &entries[i].buf);
        }
    }
    return entries;
}

static json_t *encode_snapshot(const struct raft_snapshot *snapshot) {
    return json_pack("{sI sI ss sI ss}", "index", snapshot->index, "term", snapshot->term, "members",
                     encode_members(&snapshot->configuration), "since", snapshot->configuration_index, "data",
                     snapshot->bufs[0].base);
}

static struct raft_snapshot *decode_snapshot(json_t *json) {
    if (json_is_null(json)) return NULL;
    struct raft_snapshot *snapshot = NEW(struct raft_snapshot);
    *snapshot = (struct raft_snapshot){number(json, "index"), number(json, "term"),
                                       decode_members(json_string_value(get(json, "members"))), number(json, "since"),
                                       NEW(struct raft_buffer), 1};
    snapshot->bufs[0] = buffer_of(json_string_value(get(json, "data")));
    return snapshot;
}

static json_t *encode_message(const struct raft_message *m) {
    const struct raft_request_vote *request = &m->request_vote;
    const struct raft_request_vote_result *vote = &m->request_vote_result;
    const struct raft_append_entries *append = &m->append_entries;
    const struct raft_append_entries_result *result = &m->append_entries_result;
    struct raft_install_snapshot install = m->install_snapshot;
    const struct raft_timeout_now *now = &m->timeout_now;

    switch (m->type) {
    case RAFT_REQUEST_VOTE:
        return json_pack("{ss sI sI sI sb}", "type", request->pre_vote ? "RequestPreVote" : "RequestVote",
                         "term", request->term, "last", request->last_log_index, "lastTerm", request->last_log_term,
                         "disrupt", request->disrupt_leader);
    case RAFT_REQUEST_VOTE_RESULT:
        return json_pack("{ss sI sb}", "type", vote->pre_vote ? "PreVote" : "Vote", "term", vote->term,
                         "granted", vote->vote_granted);
    case RAFT_APPEND_ENTRIES:
        return json_pack("{ss sI sI sI sI so}", "type", "Append", "term", append->term, "prev", append->prev_log_index,
                         "prevTerm", append->prev_log_term, "commit", append->leader_commit, "entries",
                         encode_entries(append->entries, append->n_entries));
    case RAFT_APPEND_ENTRIES_RESULT:
        return json_pack("{ss sI sI sI}", "type", "Appended", "term", result->term, "rejected", result->rejected, "last",
                         result->last_log_index > INDEX_MAX ? INDEX_MAX : result->last_log_index);
    case RAFT_INSTALL_SNAPSHOT:
        return json_pack("{ss sI so}", "type", "Install", "term", install.term, "snapshot",
                         encode_snapshot(&(struct raft_snapshot){install.last_index, install.last_term, install.conf,
                                                                 install.conf_index, &install.data, 1}));
    default:
        return json_pack("{ss sI sI sI}", "type", "TimeoutNow", "term", now->term, "last", now->last_log_index, "lastTerm",
                         now->last_log_term);
    }
}

/* The versions of the messages, and the feature 1, are those that the library sends. */
static struct raft_message *decode_message(raft_id sender, json_t *json) {
    struct raft_message *m = NEW(struct raft_message);
    const char *type = json_string_value(get(json, "type"));
    raft_term term = number(json, "term");
    bool is_pre_vote = strstr(type, "PreVote") != NULL;
    m->server_id = sender;
    m->server_address = format("%llu", sender);

    if (strncmp(type, "Request", 7) == 0) {
        m->type = RAFT_REQUEST_VOTE;
        m->request_vote = (struct raft_request_vote){2, term, sender, number(json, "last"), number(json, "lastTerm"),
                                                     json_is_true(get(json, "disrupt")), is_pre_vote};
    } else if (strstr(type, "Vote") != NULL) {
        m->type = RAFT_REQUEST_VOTE_RESULT;
        m->request_vote_result =
            (struct raft_request_vote_result){2, term, json_is_true(get(json, "granted")), is_pre_vote, 1, CAPACITY};
    } else if (strcmp(type, "Append") == 0) {
        json_t *entries = get(json, "entries");
        m->type = RAFT_APPEND_ENTRIES;
        m->append_entries = (struct raft_append_entries){0, term, number(json, "prev"), number(json, "prevTerm"),
                                                         number(json, "commit"), decode_entries(entries),
                                                         json_array_size(entries)};
    } else if (strcmp(type, "Appended") == 0) {
        m->type = RAFT_APPEND_ENTRIES_RESULT;
        m->append_entries_result =
            (struct raft_append_entries_result){2, term, number(json, "rejected"), number(json, "last"), 1, CAPACITY};
    } else if (strcmp(type, "Install") == 0) {
        struct raft_snapshot *snapshot = decode_snapshot(get(json, "snapshot"));
        m->type = RAFT_INSTALL_SNAPSHOT;
        m->install_snapshot = (struct raft_install_snapshot){0, term, snapshot->index, snapshot->term,
                                                             snapshot->configuration, snapshot->configuration_index,
                                                             snapshot->bufs[0]};
    } else {
        m->type = RAFT_TIMEOUT_NOW;
        m->timeout_now = (struct raft_timeout_now){0, term, number(json, "last"), number(json, "lastTerm")};
    }
    return m;
}
