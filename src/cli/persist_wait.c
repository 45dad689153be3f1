#include "cli/persist_wait.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>

#include "cli/progress.h"
#include "cli/text.h"

struct waiting {
	struct progress progress;
	const char *path;
	uint64_t since;
	bool done;
	char left[64];
	struct err trouble;  /* the last that was told */
	bool troubled;       /* it still holds */
	uint64_t sum;        /* of the counts in the last reply */
	uint64_t changed_ms; /* when it changed, or nothing was wrong */
};

/* A trouble is told when it is another than before. */
static int on_persist(void *arg, const void *reply)
{
	const struct persist_reply *r = reply;
	struct waiting *w = arg;
	const int code = r->trouble       ? -(int)r->trouble
			 : r->stalled.len ? -ETIME
					  : 0;
	const uint64_t sum = r->entries + r->bytes + r->moved;
	char bytes[32], moved[64] = "";

	w->done = r->done;
	w->since = r->since;
	w->troubled = code;
	if (r->done)
		return 0;
	if (!code || sum != w->sum)
		w->changed_ms = loop_now_ms(w->progress.cli->loop);
	w->sum = sum;
	if (code && code != w->trouble.code) {
		if (r->trouble)
			err_set(&w->trouble, code, "%.*s", (int)r->why.len,
				r->why.ptr);
		else
			err_set(&w->trouble, code, "no progress: %.*s",
				(int)r->stalled.len, r->stalled.ptr);
		progress_clear(&w->progress);
		cli_warn(w->progress.cli, "%s%s", TEXT_PATH(w->trouble.msg),
			 r->trouble ? "; it is tried again" : "");
	}
	text_size(bytes, sizeof(bytes), r->bytes);
	snprintf(w->left, sizeof(w->left), "%" PRIu64 " %s and %s", r->entries,
		 r->entries == 1 ? "entry" : "entries", bytes);
	if (r->moved)
		snprintf(moved, sizeof(moved),
			 ", %" PRIu64 " files moved so far", r->moved);
	progress_say(&w->progress, "%s to be persisted%s: %s", w->left, moved,
		     TEXT_PATH(w->path));
	return 0;
}

static bool has_time(const struct waiting *w, uint64_t end_ms,
		     uint64_t patience_ms)
{
	const uint64_t now_ms = loop_now_ms(w->progress.cli->loop);

	return (!end_ms || now_ms < end_ms) &&
	       (!patience_ms || now_ms < w->changed_ms + patience_ms);
}

static int wait_until(struct cli *cli, const char *path, bool all,
		      uint64_t end_ms, uint64_t patience_ms)
{
	struct waiting w = { .path = path };
	int rv = cli_connect(cli);

	if (rv)
		return rv;
	progress_init(&w.progress, cli);
	do
		rv = cli_call(cli, client_persist(cli_at(path), all, w.since),
			      on_persist, &w);
	while (!rv && !w.done && has_time(&w, end_ms, patience_ms));
	progress_clear(&w.progress);
	if (rv || w.done)
		return rv;
	return err_set(
		&cli->err, -ETIMEDOUT,
		"%s: the time is up with %s left, and persisting goes on%s%s",
		path, w.left, w.troubled ? ": " : "",
		w.troubled ? w.trouble.msg : "");
}

int persisting_wait(struct cli *cli, const char *path, bool all,
		    uint64_t end_ms)
{
	return wait_until(cli, path, all, end_ms, 0);
}

int persisting_try(struct cli *cli, const char *path, uint64_t end_ms,
		   uint64_t patience_ms)
{
	return wait_until(cli, path, true, end_ms, patience_ms);
}

/* ---- what waiting does not persist ---- */

struct naming {
	struct cli *cli;
	struct unstored *out;
	uint64_t ino;
	bool in_mount;
	uint64_t files, bytes; /* that only the cache has */
};

static const char *reason_text(uint32_t reason, uint32_t mode)
{
	switch (reason) {
	case UNSTORED_NO_MOUNT:
		return "it lies in no mount; move it into one";
	case UNSTORED_UNCOMMITTED:
		return "its writer has not closed or synced it; name the file "
		       "itself to persist it as it is";
	case UNSTORED_REFUSED:
		return "the storage takes no file of this name; rename it";
	default:
		return S_ISLNK(mode) ? "the storage holds no symbolic links"
		       : S_ISDIR(mode)
			       ? "the storage holds no directory "
				 "without a file in it"
			       : "the storage holds no entry of this type";
	}
}

static int on_unstored(void *arg, const void *reply)
{
	const struct unstored_reply *r = reply;
	struct naming *n = arg;
	size_t i;

	for (i = 0; i < r->paths.n && i < r->modes.n && i < r->reasons.n; i++) {
		if (r->reasons.at[i] == UNSTORED_CONFLICT) {
			cli_warn(n->cli,
				 "%s has lost its name in a conflict with "
				 "another writer of the storage: merge or "
				 "remove it",
				 TEXT_SHOWN(r->paths.at[i]));
			continue;
		}
		cli_warn(n->cli, "%s is not persisted: %s",
			 TEXT_SHOWN(r->paths.at[i]),
			 reason_text(r->reasons.at[i], r->modes.at[i]));
		n->out->stranded += r->reasons.at[i] == UNSTORED_NO_MOUNT ||
				    r->reasons.at[i] == UNSTORED_REFUSED;
	}
	if (r->more)
		cli_warn(n->cli,
			 "%" PRIu64 " more entries are not persisted; "
			 "`acached fs ls -R` shows the state of each",
			 r->more);
	n->out->entries = r->paths.n + r->more;
	n->out->waiting = r->waiting;
	return 0;
}

static int on_stat(void *arg, const void *reply)
{
	const struct stat_reply *r = reply;
	struct naming *n = arg;

	n->ino = r->attr.ino ? r->attr.ino : r->attr.id;
	n->in_mount = r->mount_path.len;
	n->files = r->unpersisted_files;
	n->bytes = r->unpersisted_bytes;
	if (n->in_mount || S_ISDIR(r->attr.mode))
		return 0;
	return err_set(&n->cli->err, -ENODEV,
		       "%.*s lies in no mount, so no storage can have it: move "
		       "it into one",
		       (int)r->path.len, (const char *)r->path.ptr);
}

int persisting_name_unstored(struct cli *cli, const char *path,
			     struct unstored *out)
{
	struct naming n = { .cli = cli, .out = out };
	char files[64];
	int rv = cli_call(cli, client_stat(path, false), on_stat, &n);

	*out = (struct unstored){ 0 };
	if (!rv)
		rv = cli_call(cli, client_unstored(n.ino), on_unstored, &n);
	if (rv == -EOPNOTSUPP) { /* a master of release 0.2.0 */
		out->waiting = n.files;
		rv = 0;
	}
	text_files(files, sizeof(files), n.files, n.bytes);
	if (!rv && !n.in_mount && n.files)
		cli_warn(cli,
			 "%s has %s that only the cache has: in no mount, or "
			 "written meanwhile",
			 TEXT_PATH(path), files);
	else if (!rv && out->waiting)
		cli_warn(cli,
			 "%" PRIu64 " %s below %s changed meanwhile and %s not "
			 "persisted yet",
			 out->waiting, out->waiting == 1 ? "entry" : "entries",
			 TEXT_PATH(path), out->waiting == 1 ? "is" : "are");
	return rv;
}
