#include "cli/persisting.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "cli/progress.h"
#include "cli/text.h"

struct waiting {
	struct progress progress;
	const char *path;
	uint64_t since;
	bool done;
	char left[64];
	struct err trouble; /* the last that was told */
	bool troubled;      /* it still holds */
};

/* A trouble is told when it is another than before. */
static int on_persist(void *arg, const void *reply)
{
	const struct persist_reply *r = reply;
	struct waiting *w = arg;
	const int code = -(int)r->trouble;
	char bytes[32], moved[64] = "";

	w->done = r->done;
	w->since = r->since;
	w->troubled = code;
	if (r->done)
		return 0;
	if (code && code != w->trouble.code) {
		err_set(&w->trouble, code, "%.*s", (int)r->why.len, r->why.ptr);
		progress_clear(&w->progress);
		cli_warn(w->progress.cli, "%s; it is tried again",
			 TEXT_PATH(w->trouble.msg));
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

int persisting_wait(struct cli *cli, const char *path, bool all,
		    uint64_t end_ms)
{
	struct waiting w = { .path = path };
	int rv = cli_connect(cli);

	if (rv)
		return rv;
	progress_init(&w.progress, cli);
	do
		rv = cli_call(cli, client_persist(cli_at(path), all, w.since),
			      on_persist, &w);
	while (!rv && !w.done && (!end_ms || loop_now_ms(cli->loop) < end_ms));
	progress_clear(&w.progress);
	if (rv || w.done)
		return rv;
	return err_set(
		&cli->err, -ETIMEDOUT,
		"%s: the time is up with %s left, and persisting goes on%s%s",
		path, w.left, w.troubled ? ": " : "",
		w.troubled ? w.trouble.msg : "");
}
