/*
 * Implements draft.h.
 *
 * Failures: a draft that is gone, damaged or unreachable is a miss with an
 * error, since the file may have been persisted meanwhile.  If none of its
 * workers is live, the master is first asked whether the draft is lost.
 */

#include "worker/fetch/sources/draft.h"

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"
#include "store/drafts/drafts.h"
#include "worker/fetch/draft_reader.h"
#include "worker/fetch/fetcher.h"

/* Lasts from the start until the report. */
struct draft_source {
	struct fetch *fetch;
	struct file_wait loss_check;
	struct draft_range_read read;
};

static struct draft_source *draft_source_new(struct fetch *fetch,
					     enum read_source where)
{
	struct draft_source *s = mem_alloc(sizeof(*s));

	s->fetch = fetch;
	fetch->source = where;
	return s;
}

static void draft_source_on_read(struct draft_range_read *read, int code)
{
	struct draft_source *s = container_of(read, struct draft_source, read);

	if (code)
		s->fetch->report->missed(s->fetch, &read->err);
	else
		s->fetch->report->arrived(s->fetch);
	free(s);
}

static void draft_source_read(struct draft_source *s)
{
	struct fetch *fetch = s->fetch;
	const struct file *f = fetch->file;

	s->read = (struct draft_range_read){
		.from = { f->staged.draft,
			  f->staged.mark,
			  { f->staged.workers, f->staged.n_workers } },
		.offset = fetch->offset + fetch->kept,
		.buf = fetch->buf + fetch->kept,
		.len = fetch_gap(fetch),
		.done = draft_source_on_read,
	};
	fetch->tried.moves = f->moves;
	fetch->tried.staged = true;
	draft_reader_start(f->fetcher, &s->read);
}

/* ---- on this worker ---- */

static bool local_draft_choose(struct fetch *fetch)
{
	const struct file *f = fetch->file;
	struct store_draft_state st;

	return f->staged.draft &&
	       store_draft_state_at(f->fetcher->store, f->staged.draft,
				    f->staged.mark, &st) &&
	       !st.damaged;
}

static void local_draft_start(struct fetch *fetch)
{
	draft_source_read(draft_source_new(fetch, SOURCE_LOCAL));
}

const struct source source_local_draft = {
	.choose = local_draft_choose,
	.start = local_draft_start,
};

/* ---- on other workers ---- */

static bool remote_draft_choose(struct fetch *fetch)
{
	return fetch->file->staged.draft != 0;
}

/* The next read tries again, because a worker may still return. */
int draft_source_note_loss(struct file *f, struct err *err)
{
	history_note_file(f, OUTCOME_FAILED, -EIO);
	return err_set(
		err, -EIO,
		"%s: LOST before it was persisted, and no worker has its data: "
		"start its worker, or run `acached fs recover`",
		f->path);
}

static void remote_draft_on_loss_checked(struct file_wait *wait, int code,
					 const struct err *)
{
	struct draft_source *s =
		container_of(wait, struct draft_source, loss_check);
	struct fetch *fetch = s->fetch;
	struct err err;

	free(s);
	if (!code && fetch->file->gone)
		fetch->report->failed(
			fetch, draft_source_note_loss(fetch->file, &err), &err);
	else
		fetch->report->missed(fetch, NULL);
}

static bool has_only_absent_workers(const struct file *f)
{
	for (unsigned i = 0; i < f->staged.n_workers; i++)
		if (peer_set_get_live(&f->fetcher->cluster->set,
				      f->staged.workers[i]))
			return false;
	return f->staged.n_workers > 0;
}

static void remote_draft_start(struct fetch *fetch)
{
	struct draft_source *s = draft_source_new(fetch, SOURCE_PEER);

	/* A call to a host that has vanished would have to time out. */
	if (!fetch->tried.misses && has_only_absent_workers(fetch->file)) {
		fetch->tried.misses++;
		s->loss_check.done = remote_draft_on_loss_checked;
		file_refresh_info(fetch->file, &s->loss_check);
		return;
	}
	draft_source_read(s);
}

const struct source source_remote_draft = {
	.choose = remote_draft_choose,
	.start = remote_draft_start,
};
