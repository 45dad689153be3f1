/* Converts between libraft's messages and their wire format (wire/quorum.h). */
#include "master/quorum/message.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

/* The alignment that libraft requires of entries. */
#define ALIGN 8

/* ---- writing ---- */

static void put_entries(struct append_entries *to,
			const struct raft_append_entries *from)
{
	struct log_entry *entries =
		mem_array(from->n_entries + 1, sizeof(*entries));
	const struct raft_entry *e;
	unsigned i;

	for (i = 0; i < from->n_entries; i++) {
		e = &from->entries[i];
		entries[i] = (struct log_entry){
			.term = e->term,
			.type = e->type,
			.data = { e->buf.base, e->buf.len },
		};
	}
	*to = (struct append_entries){
		.prev_log_index = from->prev_log_index,
		.prev_log_term = from->prev_log_term,
		.leader_commit = from->leader_commit,
		.entries = { entries, from->n_entries },
	};
}

static void put_snapshot(struct install_snapshot *to,
			 const struct raft_install_snapshot *from)
{
	struct raft_buffer conf;

	if (raft_configuration_encode(&from->conf, &conf))
		abort(); /* no memory */
	*to = (struct install_snapshot){
		.last_index = from->last_index,
		.last_term = from->last_term,
		.configuration = { conf.base, conf.len },
		.conf_index = from->conf_index,
		.data = { from->data.base, from->data.len },
	};
}

static void put_fields(struct quorum_message *q, const struct raft_message *m)
{
	switch (m->type) {
	case RAFT_APPEND_ENTRIES:
		put_entries(&q->append_entries, &m->append_entries);
		break;
	case RAFT_APPEND_ENTRIES_RESULT:
		q->append_entries_result = (struct append_entries_result){
			.rejected = m->append_entries_result.rejected,
			.last_log_index =
				m->append_entries_result.last_log_index,
			.features = m->append_entries_result.features,
			.capacity = m->append_entries_result.capacity,
		};
		break;
	case RAFT_REQUEST_VOTE:
		q->request_vote = (struct request_vote){
			.candidate_id = m->request_vote.candidate_id,
			.last_log_index = m->request_vote.last_log_index,
			.last_log_term = m->request_vote.last_log_term,
			.disrupt_leader = m->request_vote.disrupt_leader,
			.pre_vote = m->request_vote.pre_vote,
		};
		break;
	case RAFT_REQUEST_VOTE_RESULT:
		q->request_vote_result = (struct request_vote_result){
			.vote_granted = m->request_vote_result.vote_granted,
			.pre_vote = m->request_vote_result.pre_vote,
			.features = m->request_vote_result.features,
			.capacity = m->request_vote_result.capacity,
		};
		break;
	case RAFT_INSTALL_SNAPSHOT:
		put_snapshot(&q->install_snapshot, &m->install_snapshot);
		break;
	case RAFT_TIMEOUT_NOW:
		q->timeout_now = (struct timeout_now){
			.last_log_index = m->timeout_now.last_log_index,
			.last_log_term = m->timeout_now.last_log_term,
		};
		break;
	}
}

void message_write(const struct raft_message *m, msgpack_sbuffer *out)
{
	/* Every message type begins with the version and the term. */
	struct quorum_message q = {
		.type = (enum quorum_type)m->type,
		.version = m->append_entries.version,
		.term = m->append_entries.term,
	};
	msgpack_packer packer;

	put_fields(&q, m);
	msgpack_packer_init(&packer, out, msgpack_sbuffer_write);
	quorum_message_encode(&q, &packer);
	if (q.type == QUORUM_append_entries)
		free((void *)(uintptr_t)q.append_entries.entries.at);
	else if (q.type == QUORUM_install_snapshot)
		raft_free((void *)(uintptr_t)
				  q.install_snapshot.configuration.ptr);
}

/* ---- reading ---- */

static size_t aligned(size_t len)
{
	return (len + ALIGN - 1) / ALIGN * ALIGN;
}

static void *check_alloc(void *p)
{
	if (!p)
		abort(); /* no memory */
	return p;
}

static bool is_entry_type(uint32_t type)
{
	return type == RAFT_COMMAND || type == RAFT_BARRIER ||
	       type == RAFT_CHANGE;
}

static int get_entries(struct raft_append_entries *to,
		       const struct append_entries *from)
{
	const struct log_entry *e;
	size_t i, n = from->entries.n, size = ALIGN;
	char *at;

	to->prev_log_index = from->prev_log_index;
	to->prev_log_term = from->prev_log_term;
	to->leader_commit = from->leader_commit;
	for (i = 0; i < n; i++) {
		e = &from->entries.at[i];
		if (!is_entry_type(e->type))
			return ERR_BAD_MESSAGE;
		size += aligned(e->data.len);
	}
	if (n == 0)
		return 0;
	at = check_alloc(raft_malloc(size));
	to->entries = check_alloc(raft_malloc(n * sizeof(*to->entries)));
	to->n_entries = (unsigned)n;
	for (i = 0; i < n; i++) {
		e = &from->entries.at[i];
		to->entries[i] = (struct raft_entry){
			.term = e->term,
			.type = e->type,
			.buf = { e->data.len ? at : NULL, e->data.len },
			.batch = i ? to->entries[0].batch : at,
		};
		if (e->data.len)
			memcpy(at, e->data.ptr, e->data.len);
		at += aligned(e->data.len);
	}
	return 0;
}

static int get_snapshot(struct raft_install_snapshot *to,
			const struct install_snapshot *from)
{
	const struct raft_buffer conf = {
		(void *)(uintptr_t)from->configuration.ptr,
		from->configuration.len,
	};

	to->last_index = from->last_index;
	to->last_term = from->last_term;
	to->conf_index = from->conf_index;
	raft_configuration_init(&to->conf);
	if (!conf.len || !from->data.len ||
	    raft_configuration_decode(&conf, &to->conf))
		return ERR_BAD_MESSAGE;
	to->data.len = from->data.len;
	to->data.base = check_alloc(raft_malloc(to->data.len));
	memcpy(to->data.base, from->data.ptr, to->data.len);
	return 0;
}

static int get_fields(struct raft_message *m, const struct quorum_message *q)
{
	switch (q->type) {
	case QUORUM_append_entries:
		return get_entries(&m->append_entries, &q->append_entries);
	case QUORUM_append_entries_result:
		m->append_entries_result.rejected =
			q->append_entries_result.rejected;
		m->append_entries_result.last_log_index =
			q->append_entries_result.last_log_index;
		m->append_entries_result.features =
			(unsigned short)q->append_entries_result.features;
		m->append_entries_result.capacity =
			(unsigned short)q->append_entries_result.capacity;
		return 0;
	case QUORUM_request_vote:
		m->request_vote.candidate_id = q->request_vote.candidate_id;
		m->request_vote.last_log_index = q->request_vote.last_log_index;
		m->request_vote.last_log_term = q->request_vote.last_log_term;
		m->request_vote.disrupt_leader = q->request_vote.disrupt_leader;
		m->request_vote.pre_vote = q->request_vote.pre_vote;
		return 0;
	case QUORUM_request_vote_result:
		m->request_vote_result.vote_granted =
			q->request_vote_result.vote_granted;
		m->request_vote_result.pre_vote =
			q->request_vote_result.pre_vote;
		m->request_vote_result.features =
			(unsigned short)q->request_vote_result.features;
		m->request_vote_result.capacity =
			(unsigned short)q->request_vote_result.capacity;
		return 0;
	case QUORUM_install_snapshot:
		return get_snapshot(&m->install_snapshot, &q->install_snapshot);
	case QUORUM_timeout_now:
		m->timeout_now.last_log_index = q->timeout_now.last_log_index;
		m->timeout_now.last_log_term = q->timeout_now.last_log_term;
		return 0;
	}
	return ERR_BAD_MESSAGE;
}

int message_read(struct raft_message *m, const void *buf, size_t len,
		 struct err *err)
{
	struct quorum_message q;
	msgpack_zone zone;
	int rv;

	if (!msgpack_zone_init(&zone, 4096))
		abort();
	*m = (struct raft_message){ 0 };
	rv = quorum_message_decode(&q, buf, len, &zone, err);
	if (!rv) {
		m->type = (unsigned short)q.type;
		m->append_entries.version = (unsigned char)q.version;
		m->append_entries.term = q.term;
		rv = get_fields(m, &q);
		if (rv)
			err_set(err, rv, "malformed raft message");
	}
	msgpack_zone_destroy(&zone);
	return rv;
}
