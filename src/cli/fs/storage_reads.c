/* Implements storage_reads.h. */

#include "cli/fs/storage_reads.h"

#include <stdlib.h>

#include "base/mem.h"
#include "base/pinned_version.h"
#include "runtime/loop/loop_uv.h"

enum { BATCH_FILES = 1024, PARALLEL = 128 };

struct trial_read {
	struct cluster_call call;
	struct storage_reads *reads;
	char *path, *version;
	int code;    /* of the call */
	char *cause; /* NULL unless the read has failed */
};

static void trial_on_reply(struct cluster_call *call, int code,
			   const void *reply)
{
	struct trial_read *t = container_of(call, struct trial_read, call);
	const struct scan_reply *r = reply;

	t->code = code;
	if (code)
		t->cause = mem_str(call->err.msg[0] ? call->err.msg
						    : err_text(code));
	else if (r->note.len)
		t->cause = mem_strn(r->note.ptr, r->note.len);
	t->reads->stopped |= code != 0;
	t->reads->in_flight--;
	loop_uv_stop(t->reads->walk->cli->loop);
}

static void trial_send(struct trial_read *t)
{
	const struct storage_walk *w = t->reads->walk;
	char *path =
		mem_printf("%s%s%s", w->root, *w->root ? "/" : "", t->path);
	const struct client_scan scan = { w->mount, path, t->version, 1,
					  SCAN_READ };

	t->reads->in_flight++;
	client_run(w->cli->client, &t->call, client_scan(&scan),
		   trial_on_reply);
	free(path);
}

int storage_reads_flush(struct storage_reads *r)
{
	struct cli *cli = r->walk->cli;
	size_t sent = 0;
	int rv = 0;

	while ((sent < r->n && !r->stopped) || r->in_flight) {
		while (sent < r->n && !r->stopped && r->in_flight < PARALLEL)
			trial_send(&r->batch[sent++]);
		loop_uv_run(cli->loop);
	}
	for (size_t i = 0; i < r->n; i++) {
		struct trial_read *t = &r->batch[i];

		if (t->code)
			rv = err_set(&cli->err, t->code, "cannot read %s: %s",
				     t->path, t->cause);
		else if (t->cause)
			r->failed(r->walk->arg, t->path, t->cause);
		free(t->path);
		free(t->version);
		free(t->cause);
	}
	free(r->batch);
	r->batch = NULL;
	r->n = 0;
	return rv;
}

int storage_reads_add(struct storage_reads *r, const struct manifest_entry *e)
{
	if (!r->batch)
		r->batch = mem_array(BATCH_FILES, sizeof(*r->batch));
	r->batch[r->n++] = (struct trial_read){
		.reads = r,
		.path = mem_str(e->path),
		.version = *e->version_id
				   ? mem_printf("%.*s%c%s", (int)e->etag_len,
						e->etag, PINNED_SEPARATOR,
						e->version_id)
				   : mem_strn(e->etag, e->etag_len),
	};
	return r->n == BATCH_FILES ? storage_reads_flush(r) : 0;
}
