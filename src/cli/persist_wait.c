/*
 * Implements persist_wait.h: polls the master until a path has been written
 * back to its storage, and reports the entries that cannot be.
 */

#include "cli/persist_wait.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>

#include "base/amount.h"
#include "cli/own_mounts.h"
#include "cli/progress.h"
#include "cli/text.h"

/* An upload shows progress only when a part is complete. */
enum { FIRST_PART_MS = 5000 };

struct cli_persist_wait {
	struct progress progress;
	const char *path;
	uint64_t since; /* from the last reply, for the next request */
	bool done, uploading;
	char left[64];       /* the remaining work, as text */
	struct err error;    /* the error that was reported last */
	bool failing;        /* the last reply also had an error */
	uint64_t sum;        /* of the counts in the last reply */
	uint64_t changed_ms; /* last reply that counts as progress */
	/* Otherwise each reply without an error counts. */
	bool needs_progress;
};

/* Counts down as the storage accepts parts.  On a slow link, the bytes in
 * flight grow meanwhile. */
static void print_progress(struct cli_persist_wait *w,
			   const struct persist_reply *r)
{
	char left[32], size[32], in_flight[64] = "", moved[64] = "";

	text_size(left, sizeof(left), excess(r->bytes, r->accepted));
	text_size(size, sizeof(size), r->in_flight);
	if (r->in_flight)
		snprintf(in_flight, sizeof(in_flight), " (%s in flight)", size);
	if (r->moved)
		snprintf(moved, sizeof(moved),
			 ", %" PRIu64 " files moved so far", r->moved);
	progress_print(&w->progress,
		       "%" PRIu64 " %s and %s%s to be persisted%s: %s",
		       r->entries, r->entries == 1 ? "entry" : "entries", left,
		       in_flight, moved, TEXT_PATH(w->path));
}

/* Shows progress.  An error is reported only if its code differs from that of
 * the previous one. */
static int on_persist(void *arg, const void *reply)
{
	const struct persist_reply *r = reply;
	struct cli_persist_wait *w = arg;
	const int code = r->trouble       ? -(int)r->trouble
			 : r->stalled.len ? -ETIME
					  : 0;
	const uint64_t sum = r->entries + r->bytes + r->moved;
	char bytes[32];

	w->done = r->done;
	w->uploading = r->uploading;
	w->since = r->since;
	w->failing = code;
	if (r->done)
		return 0;
	if (sum != w->sum || (!code && (r->uploading || !w->needs_progress)))
		w->changed_ms = loop_now_ms(w->progress.cli->loop);
	w->sum = sum;
	if (code && code != w->error.code) {
		if (r->trouble)
			err_set(&w->error, code, "%.*s", (int)r->why.len,
				r->why.ptr);
		else
			err_set(&w->error, code, "no progress: %.*s",
				(int)r->stalled.len, r->stalled.ptr);
		progress_clear(&w->progress);
		cli_warn(w->progress.cli, "%s%s", TEXT_PATH(w->error.msg),
			 r->trouble ? "; retrying" : "");
	}
	text_size(bytes, sizeof(bytes), r->bytes);
	snprintf(w->left, sizeof(w->left), "%" PRIu64 " %s and %s", r->entries,
		 r->entries == 1 ? "entry" : "entries", bytes);
	print_progress(w, r);
	return 0;
}

/* An upload may end, but one that fails again has not been progress. */
static bool has_time(const struct cli_persist_wait *w, uint64_t end_ms,
		     uint64_t stall_ms)
{
	const uint64_t now_ms = loop_now_ms(w->progress.cli->loop);

	if (stall_ms && stall_ms < FIRST_PART_MS && !w->failing)
		stall_ms = FIRST_PART_MS;
	return (!end_ms || now_ms < end_ms) &&
	       (!stall_ms || w->uploading || now_ms < w->changed_ms + stall_ms);
}

/* A wait for an `acached mount` always has a limit, unless its
 * --persist-timeout is 0. */
static int wait_until(struct cli *cli, const char *path, bool all,
		      uint64_t end_ms, uint64_t stall_ms,
		      bool (*gives_up)(struct cli *))
{
	struct cli_persist_wait w = { .path = path };
	struct own_mount mount;
	unsigned in_a_row = 0;
	int rv = cli_connect(cli);

	if (rv)
		return rv;
	if (own_mount_of_cluster(&mount, cli)) {
		w.needs_progress = true;
		if (!end_ms && !stall_ms)
			stall_ms = mount.persist_ms;
		own_mount_close(&mount);
	}
	progress_init(&w.progress, cli);
	do {
		rv = cli_call(cli, client_persist(cli_at(path), all, w.since),
			      on_persist, &w);
		in_a_row = !rv && w.failing && gives_up && gives_up(cli)
				   ? in_a_row + 1
				   : 0;
	} while (!rv && !w.done && in_a_row < 2 &&
		 has_time(&w, end_ms, stall_ms));
	progress_clear(&w.progress);
	if (rv || w.done)
		return rv;
	return err_set(&cli->err, -ETIMEDOUT,
		       "%s: timed out with %s left%s%s%s", path, w.left,
		       strcmp(cli->group, "run") == 0
			       ? ""
			       : "; persisting continues in the background",
		       w.failing ? ": " : "",
		       w.failing             ? w.error.msg
		       : stall_ms && !end_ms ? ": the uploads do not advance"
					     : "");
}

int persist_wait(struct cli *cli, const char *path, bool all, uint64_t end_ms)
{
	return wait_until(cli, path, all, end_ms, 0, NULL);
}

int persist_wait_unless_stalled(struct cli *cli, const char *path,
				uint64_t end_ms, uint64_t stall_ms)
{
	return wait_until(cli, path, true, end_ms, stall_ms, NULL);
}

int persist_wait_unless(struct cli *cli, const char *path, uint64_t stall_ms,
			bool (*gives_up)(struct cli *))
{
	return wait_until(cli, path, true, 0, stall_ms, gives_up);
}

/* ---- entries that waiting does not persist ---- */

struct unstored_report {
	struct cli *cli;
	struct unstored *out;
	uint64_t ino;
	bool in_mount;
	uint64_t files, bytes; /* unpersisted */
};

static const char *reason_text(uint32_t reason, uint32_t mode)
{
	switch (reason) {
	case UNSTORED_NO_MOUNT:
		return "it is outside all mounts; move it into a mount";
	case UNSTORED_UNCOMMITTED:
		return "its writer has not closed or synced it; if the writer "
		       "has died, run `acached fs persist --unclosed` on it";
	case UNSTORED_REFUSED:
		return "the storage refuses it, so it stays in the cache";
	case UNSTORED_STAYED:
		return "the storage refused to rename or remove it, or a part "
		       "of it";
	case UNSTORED_VANISHED:
		return "another program removed its source before the rename "
		       "was persisted; write it again";
	case UNSTORED_DROPPED:
		return S_ISDIR(mode)
			       ? "automatic recovery has dropped lost files "
				 "below it, which the master's log names; "
				 "acknowledge that with `acached fs recover`"
			       : "it was lost with its workers, and automatic "
				 "recovery has dropped it; write it again, or "
				 "acknowledge that with `acached fs recover`";
	default:
		return S_ISLNK(mode) ? "the storage does not support symbolic "
				       "links without " LINKS_OPTION
		       : S_ISDIR(mode)
			       ? "the storage does not support empty "
				 "directories without " LINKS_OPTION
			       : "the storage does not support this file type";
	}
}

static bool reason_loses_data(uint32_t reason, uint32_t mode)
{
	return reason == UNSTORED_DROPPED || reason == UNSTORED_VANISHED ||
	       (S_ISREG(mode) &&
		(reason == UNSTORED_NO_MOUNT || reason == UNSTORED_REFUSED));
}

/* One entry without a mode stands for all scratch entries. */
static bool reply_has_scratch(const struct unstored_reply *r)
{
	return r->reasons.n && r->modes.n &&
	       r->reasons.at[0] == UNSTORED_KIND && !r->modes.at[0];
}

/* The entries that a reply does not list include files outside all mounts, or
 * files that a recovery has dropped and that belong to other users. */
static bool reply_may_hide_data(const struct unstored_report *n,
				const struct unstored_reply *r)
{
	return r->more &&
	       (r->paths.n < UNSTORED_MAX || (!n->in_mount && n->files));
}

static int on_unstored(void *arg, const void *reply)
{
	const struct unstored_reply *r = reply;
	struct unstored_report *n = arg;
	schema_bytes cause;
	size_t i, kept = 0;

	n->out->has_scratch_entries = reply_has_scratch(r);
	n->out->lacks_data = reply_may_hide_data(n, r);
	for (i = n->out->has_scratch_entries;
	     i < r->paths.n && i < r->modes.n && i < r->reasons.n; i++) {
		n->out->lacks_data |=
			reason_loses_data(r->reasons.at[i], r->modes.at[i]);
		if (r->reasons.at[i] == UNSTORED_CONFLICT) {
			cli_warn(
				n->cli,
				"%s was renamed because of a conflict with "
				"another writer of the storage: merge or "
				"remove it; to avoid conflicts, give each "
				"writer its own names, or set " LAST_WINS_OPTION
				"=true",
				TEXT_SHOWN(r->paths.at[i]));
			continue;
		}
		cause = i < r->causes.n ? r->causes.at[i] : (schema_bytes){ 0 };
		if (r->reasons.at[i] == UNSTORED_NOT_REMOVED) {
			cli_warn(n->cli,
				 "%s was not removed from the storage%s%s; "
				 "check it, and remove it again",
				 TEXT_SHOWN(r->paths.at[i]),
				 cause.len ? ", because " : "",
				 cause.len ? TEXT_SHOWN(cause) : "");
			kept++;
			continue;
		}
		cli_warn(n->cli, "%s %s: %s%s%s", TEXT_SHOWN(r->paths.at[i]),
			 r->reasons.at[i] == UNSTORED_STAYED
				 ? "was left behind"
				 : "is not persisted",
			 reason_text(r->reasons.at[i], r->modes.at[i]),
			 cause.len ? ": " : "",
			 cause.len ? TEXT_SHOWN(cause) : "");
		n->out->uncommitted += r->reasons.at[i] == UNSTORED_UNCOMMITTED;
		n->out->stranded += r->reasons.at[i] == UNSTORED_NO_MOUNT ||
				    r->reasons.at[i] == UNSTORED_REFUSED;
	}
	if (r->more)
		cli_warn(n->cli,
			 "%" PRIu64 " more entries are not persisted; "
			 "`acached fs ls -R` shows the state of each",
			 r->more);
	n->out->entries =
		r->paths.n - kept - n->out->has_scratch_entries + r->more;
	n->out->unlisted = r->more;
	n->out->waiting = r->waiting;
	return 0;
}

static int on_stat(void *arg, const void *reply)
{
	const struct stat_reply *r = reply;
	struct unstored_report *n = arg;

	n->ino = r->attr.ino ? r->attr.ino : r->attr.id;
	n->in_mount = r->mount_path.len;
	n->out->has_scratch = r->attr.flags & ATTR_SCRATCH_MOUNT;
	n->files = r->unpersisted_files;
	n->bytes = r->unpersisted_bytes;
	if (flags_are_scratch(r->attr.flags))
		return err_set(&n->cli->err, -EROFS,
			       "%.*s cannot be persisted because its storage "
			       "has --scratch: copy it to a writable one",
			       (int)r->path.len, (const char *)r->path.ptr);
	if (n->in_mount || S_ISDIR(r->attr.mode))
		return 0;
	return err_set(&n->cli->err, -ENODEV,
		       "%.*s cannot be persisted because it is outside all "
		       "mounts: move it into a mount",
		       (int)r->path.len, (const char *)r->path.ptr);
}

int persist_report_unstored(struct cli *cli, const char *path,
			    struct unstored *out)
{
	struct unstored_report n = { .cli = cli, .out = out };
	char files[64];
	struct client_operation search;
	int rv;

	*out = (struct unstored){ 0 };
	rv = cli_call(cli, client_stat(path, false), on_stat, &n);
	search = client_unstored(n.ino);
	search.request.unstored.dropped = true;
	if (!rv)
		rv = cli_call(cli, search, on_unstored, &n);
	/* `acached run` names the waiting files itself. */
	if (rv || !strcmp(cli->group, "run"))
		return rv;
	text_files(files, sizeof(files), n.files, n.bytes);
	if (!n.in_mount && n.files)
		cli_warn(cli,
			 "%s has %s only in the cache: outside all mounts, or "
			 "written while this command ran",
			 TEXT_PATH(path), files);
	else if (out->waiting)
		cli_warn(cli,
			 "%" PRIu64 " %s below %s changed while this command "
			 "ran and %s not persisted yet",
			 out->waiting, out->waiting == 1 ? "entry" : "entries",
			 TEXT_PATH(path), out->waiting == 1 ? "is" : "are");
	return 0;
}
