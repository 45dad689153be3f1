/*
 * Installs the leader's checkpoint on a follower that is too far behind to
 * catch up from the log (Raft's InstallSnapshot).
 *
 * The Raft message contains only a marker that names the checkpoint.  We delay
 * the message until the checkpoint has been fetched, verified, and loaded next
 * to the live namespace.  libraft then gets the message, and its restore
 * callback just swaps the two namespaces.  No failure may happen that late,
 * because libraft ignores a failed restore and counts this member as up to
 * date.
 *
 * The message also waits while we write a checkpoint of our own: libraft 0.22.1
 * crashes if the two overlap.
 */

#include "master/journal/journal_state.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/too_new.h"
#include "master/journal/raft_files.h"

#define LOG_MODULE "master"
#include "runtime/report/log.h"

static void install_reset(struct journal *j)
{
	arena_unmap(&j->install.arena);
	free(j->install.address);
	j->install.address = NULL;
	j->install.state = INSTALL_NOTHING;
}

/* The leader will send the message again, perhaps for a newer checkpoint. */
static void install_abort(struct journal *j, int code, const struct err *err)
{
	if (!j->closing)
		log_warn("cannot install the leader's checkpoint",
			 "index=%" PRIu64 " error=\"%s\"", j->install.index,
			 err && err->msg[0] ? err->msg : err_text(code));
	journal_message_free(&j->install.message);
	install_reset(j);
}

void install_continue(struct journal *j)
{
	if (j->install.state != INSTALL_WAITS || j->checkpoint != IDLE ||
	    j->closing)
		return;
	j->install.state = INSTALL_FETCHES;
	j->o.fetch(j->o.owner, j->install.index, j->install.message.server_id);
}

void install_begin(struct journal *j, struct raft_message *m)
{
	const struct raft_buffer *data = &m->install_snapshot.data;
	struct raft_marker marker;

	if (raft_marker_is_too_new(data->base, data->len))
		log_warn("cannot install the leader's checkpoint",
			 "error=\"%s\"",
			 "it has an unknown format: " FORMAT_TOO_NEW);
	if (j->install.state != INSTALL_NOTHING || !j->o.fetch || j->closing ||
	    !raft_marker_ok(data->base, data->len)) {
		journal_message_free(m);
		return;
	}
	memcpy(&marker, data->base, sizeof(marker));
	j->install.state = INSTALL_WAITS;
	j->install.index = marker.index;
	j->install.message = *m;
	j->install.address = mem_str(m->server_address);
	j->install.message.server_address = j->install.address;
	install_continue(j);
}

/* Runs on a pool thread. */
static ssize_t load_work(struct task *t)
{
	struct journal *j = container_of(t, struct journal, install.task);
	struct arena *a = &j->install.arena;
	struct namespace *ns;
	ssize_t len;

	len = j->o.checkpoints->ops->load(j->o.checkpoints, j->install.index,
					  a->base, a->size, &j->install.err);
	if (len < 0)
		return len;
	if (namespace_open(&ns, a->base, a->size, (size_t)len, &j->install.err))
		return -EBADMSG;
	return len;
}

static void on_loaded(struct task *t)
{
	struct journal *j = container_of(t, struct journal, install.task);

	if (t->status < 0 || j->closing || j->broken) {
		install_abort(j, (int)t->status, &j->install.err);
		if (j->closing)
			journal_close_raft(j);
		return;
	}
	j->install.len = (size_t)t->status;
	j->install.state = INSTALL_GIVEN;
	j->receive(j->o.io, &j->install.message);
	/* Raft ignores the snapshot if it has received those entries
	 * meanwhile. */
	if (j->install.state == INSTALL_GIVEN && !j->raft.snapshot.installing)
		install_reset(j);
}

void journal_fetched(struct journal *j, int code, const struct err *err)
{
	struct arena *a = &j->install.arena;

	if (j->install.state != INSTALL_FETCHES)
		return;
	if (!code) {
		code = arena_map(a, j->o.arena->size, &j->install.err);
		err = &j->install.err;
	}
	if (code) {
		install_abort(j, code, err);
		return;
	}
	j->install.state = INSTALL_LOADS;
	workpool_submit(j->o.pool, j->o.loop, &j->install.task, load_work,
			on_loaded);
}

bool install_restore(struct journal *j, uint64_t index)
{
	struct arena *a = j->o.arena;

	if (j->install.state != INSTALL_GIVEN || j->install.index != index)
		return false;
	arena_take(a, &j->install.arena, j->o.pool, j->o.loop);
	if (namespace_open(&j->ns, a->base, a->size, j->install.len,
			   &j->err)) /* load_work() has validated it */
		journal_broken(j);
	else
		server_times_attach(j->ns, &j->times);
	j->n.installs++;
	log_info("installed the leader's checkpoint", "index=%" PRIu64, index);
	j->saved = index;
	install_reset(j);
	j->leader =
		0; /* report the leader again, now that there is a namespace */
	return true;
}

bool install_close(struct journal *j)
{
	if (j->install.state == INSTALL_LOADS)
		return false;
	if (j->install.state == INSTALL_WAITS ||
	    j->install.state == INSTALL_FETCHES)
		install_abort(j, -ECANCELED, NULL);
	else if (j->install.state == INSTALL_GIVEN)
		install_reset(j);
	return true;
}
