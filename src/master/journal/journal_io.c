/*
 * Wraps libraft's I/O interface (struct raft_io), to make disk errors fatal and
 * to work around bugs in libraft.
 *
 * libraft 0.22.1 mishandles disk errors.  It grants a vote that it could not
 * write.  It continues after an entry that it could not write, which leaves a
 * hole in the log and causes a double free.  A disk error therefore breaks the
 * journal permanently.  The wrapper reports success to libraft, and from then
 * on sends no messages and writes nothing.
 */

#include "master/journal/journal_state.h"

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"
#include "runtime/report/metrics.h"

/* An append in flight.  If it fails, libraft gets no callback until it is
 * closed. */
struct log_append {
	struct raft_io_append ours;
	struct raft_io_append *req;
	raft_io_append_cb cb;
	struct journal *j;
	uint64_t since_us;
	struct list link; /* in journal.lost, after a failure */
};

static struct journal *journal_of(const struct raft_io *io)
{
	const struct raft *r = io->data;

	return r->data;
}

uint64_t journal_clock_ms(const struct journal *j)
{
	return loop_clock_us(j->o.loop) / 1000;
}

static raft_time io_time(struct raft_io *io)
{
	return awake_clock_ms(&journal_of(io)->election.clock);
}

/* `rv` is a libraft error code. */
static void io_failed(struct journal *j, const char *what, int rv)
{
	if (!j->broken)
		err_set(&j->err, -EIO, "journal: %s: %s: %s", what,
			raft_strerror(rv), j->o.io->errmsg);
	journal_broken(j);
}

static int set_term(struct raft_io *io, raft_term term)
{
	struct journal *j = journal_of(io);
	int rv = j->broken ? 0 : j->disk.set_term(io, term);

	if (rv)
		io_failed(j, "cannot write the term", rv);
	return 0;
}

static int set_vote(struct raft_io *io, raft_id id)
{
	struct journal *j = journal_of(io);
	int rv = j->broken ? 0 : j->disk.set_vote(io, id);

	if (rv)
		io_failed(j, "cannot write the vote", rv);
	return 0;
}

static int truncate_log(struct raft_io *io, raft_index index)
{
	struct journal *j = journal_of(io);
	int rv = j->broken ? 0 : j->disk.truncate(io, index);

	if (rv)
		io_failed(j, "cannot truncate the log", rv);
	return 0;
}

static void on_appended(struct raft_io_append *ours, int status)
{
	struct log_append *a = container_of(ours, struct log_append, ours);
	struct journal *j = a->j;

	if (status && !j->closing) {
		io_failed(j, "cannot write an entry", status);
		list_push_back(&j->lost, &a->link);
		return;
	}
	metric_observe_us(METRIC_journal_write_us,
			  loop_clock_us(j->o.loop) - a->since_us);
	a->cb(a->req, status);
	free(a);
}

static int append(struct raft_io *io, struct raft_io_append *req,
		  const struct raft_entry entries[], unsigned n,
		  raft_io_append_cb cb)
{
	struct journal *j = journal_of(io);
	struct log_append *a = mem_alloc(sizeof(*a));
	int rv;

	a->req = req;
	a->cb = cb;
	a->j = j;
	a->since_us = loop_clock_us(j->o.loop);
	if (!j->broken) {
		rv = j->disk.append(io, &a->ours, entries, n, on_appended);
		if (!rv)
			return 0;
		io_failed(j, "cannot write an entry", rv);
	}
	list_push_back(&j->lost, &a->link);
	return 0;
}

/* The callback frees the memory that the message refers to. */
static int send_message(struct raft_io *io, struct raft_io_send *req,
			const struct raft_message *message, raft_io_send_cb cb)
{
	struct journal *j = journal_of(io);
	struct raft_message m = *message;

	/* The snapshot may be newer than the one that libraft meant to send.
	 * libraft 0.22.1 corrects the index, but not the term. */
	if (m.type == RAFT_INSTALL_SNAPSHOT)
		m.install_snapshot.last_term = j->snapshot_term;
	/* In a reply to an older term, libraft leaves these fields unset. */
	if (j->outdated && m.type == RAFT_APPEND_ENTRIES_RESULT)
		m.append_entries_result.rejected =
			m.append_entries_result.last_log_index = 0;
	/* libraft rejects a candidate of an earlier term with the candidate's
	 * own term.  The candidate would then never learn our term, and never
	 * get our vote. */
	if (m.type == RAFT_REQUEST_VOTE_RESULT &&
	    !m.request_vote_result.vote_granted &&
	    m.request_vote_result.term < raft_current_term(&j->raft))
		m.request_vote_result.term = raft_current_term(&j->raft);
	if (!j->broken && !j->closing && j->o.send)
		j->o.send(j->o.owner, &m);
	cb(req, 0);
	return 0;
}

static int load(struct raft_io *io, raft_term *term, raft_id *voted_for,
		struct raft_snapshot **snapshot, raft_index *start_index,
		struct raft_entry *entries[], size_t *n)
{
	struct journal *j = journal_of(io);
	int rv = j->disk.load(io, term, voted_for, snapshot, start_index,
			      entries, n);

	if (!rv)
		only_voter_loaded(j, term, voted_for, *snapshot, *entries, *n);
	return rv;
}

/* A read of the snapshot for another member.  After a failure libraft gets no
 * callback, and requests the snapshot again later. */
struct snapshot_read {
	struct raft_io_snapshot_get ours;
	struct raft_io_snapshot_get *req;
	raft_io_snapshot_get_cb cb;
	struct journal *j;
};

static void on_read(struct raft_io_snapshot_get *ours,
		    struct raft_snapshot *snapshot, int status)
{
	struct snapshot_read *r =
		container_of(ours, struct snapshot_read, ours);

	/* On an error, libraft 0.22.1 would free uninitialized memory
	 * (legacyLoadSnapshotCb()). */
	if (status) {
		raft_free(r->req->data);
	} else {
		r->j->snapshot_term = snapshot->term;
		r->cb(r->req, snapshot, 0);
	}
	free(r);
}

static int snapshot_get(struct raft_io *io, struct raft_io_snapshot_get *req,
			raft_io_snapshot_get_cb cb)
{
	struct journal *j = journal_of(io);
	struct snapshot_read *r = mem_alloc(sizeof(*r));
	int rv;

	r->req = req;
	r->cb = cb;
	r->j = j;
	rv = j->disk.snapshot_get(io, &r->ours, on_read);
	if (rv)
		free(r);
	return rv;
}

static void on_tick(struct raft_io *io)
{
	election_timer_tick(journal_of(io));
}

/* The reply to a message of an older term must contain only our term; see
 * send_message(). */
static void receive(struct raft_io *io, struct raft_message *m)
{
	struct journal *j = journal_of(io);

	/* All message types begin with the version and the term. */
	j->outdated = m->append_entries.term < raft_current_term(&j->raft);
	j->raft_receive(io, m);
	j->outdated = false;
}

static int start(struct raft_io *io, unsigned msecs, raft_io_tick_cb tick,
		 raft_io_recv_cb recv)
{
	struct journal *j = journal_of(io);

	j->raft_receive = recv;
	j->receive = receive;
	j->tick = tick;
	return j->disk.start(io, msecs, on_tick, recv);
}

void journal_io_open(struct journal *j)
{
	struct raft_io *io = j->o.io;

	list_init(&j->lost);
	j->disk = *io;
	io->load = load;
	io->time = io_time;
	io->set_term = set_term;
	io->set_vote = set_vote;
	io->truncate = truncate_log;
	io->append = append;
	io->send = send_message;
	io->start = start;
	io->snapshot_put = journal_hold_put;
	io->snapshot_get = snapshot_get;
}

void journal_io_cancel(struct journal *j)
{
	struct log_append *a;
	struct list *link;

	while ((link = list_pop_front(&j->lost))) {
		a = list_entry(link, struct log_append, link);
		a->cb(a->req, RAFT_CANCELED);
		free(a);
	}
}

void journal_io_close(struct journal *j)
{
	struct raft_io *io = j->o.io;

	io->load = j->disk.load;
	io->time = j->disk.time;
	io->set_term = j->disk.set_term;
	io->set_vote = j->disk.set_vote;
	io->truncate = j->disk.truncate;
	io->append = j->disk.append;
	io->send = j->disk.send;
	io->start = j->disk.start;
	io->snapshot_put = j->disk.snapshot_put;
	io->snapshot_get = j->disk.snapshot_get;
}
