/*
 * The storage driver for HDFS (hdfs://, webhdfs:// and swebhdfs://), which uses
 * the WebHDFS REST API.  This file implements stat and list.  Reads are in
 * hdfs_read.c, and writes start in hdfs_write.c.
 *
 * A stat or one page of a listing is one call.  With hdfs.checksum, the
 * checksums of the returned files are then fetched, several in parallel.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/acl_limits.h"
#include "base/mem.h"
#include "ufs/hdfs/hdfs_op.h"
#include "ufs/hdfs/hdfs_read.h"
#include "ufs/hdfs/hdfs_write.h"
#include "ufs/ufs_temporary.h"

enum { CHECKSUMS_AT_ONCE = 32 };

/* A stat, or one page of a listing.  A stat has one entry, without a name. */
struct hdfs_lookup {
	struct hdfs_op op;
	json_t *document; /* The entries point into it. */
	struct ufs_entry *entries;
	size_t n_entries;
	size_t next_checksum; /* next entry whose checksum is to be fetched */
	bool more;
};

static struct hdfs_lookup *lookup_of(struct hdfs_op *op)
{
	return container_of(op, struct hdfs_lookup, op);
}

static void lookup_close(struct hdfs_op *op)
{
	json_decref(lookup_of(op)->document);
	free(lookup_of(op)->entries);
}

/* ---- checksums ---- */

static void lookup_fetch_checksums(struct hdfs_lookup *l, unsigned count);

static int lookup_take_checksum(struct hdfs_op *op, struct hdfs_call *c, int rv,
				void *version)
{
	/* A file without an available checksum must not fail the listing. */
	if (!rv)
		hdfs_version_add_checksum(version, c->checksum);
	else if (c->error != HDFS_UNCLOSED && c->error != HDFS_MISSING &&
		 c->error != HDFS_DENIED)
		return rv;
	lookup_fetch_checksums(lookup_of(op), 1);
	return 0;
}

static void lookup_fetch_checksums(struct hdfs_lookup *l, unsigned count)
{
	const char *base = l->op.path;
	struct ufs_entry *e;
	char *path;

	if (!l->op.session->config.checksum)
		return;
	while (count && l->next_checksum < l->n_entries) {
		e = &l->entries[l->next_checksum++];
		if (!S_ISREG(e->stat.mode) || !e->stat.size)
			continue;
		path = e->name ? mem_printf("%s/%s", base[1] ? base : "",
					    e->name)
			       : NULL;
		hdfs_op_call(
			&l->op,
			(struct hdfs_request){ HDFS_CHECKSUM, .path = path },
			lookup_take_checksum, &e->stat.version);
		free(path);
		count--;
	}
}

static void lookup_apply_options(struct hdfs_lookup *l)
{
	if (!l->op.session->config.ignore_modes)
		return;
	for (size_t i = 0; i < l->n_entries; i++)
		l->entries[i].stat.mode &= ~ACL_DENIED;
}

/* ---- stat ---- */

static int stat_take(struct hdfs_op *op, struct hdfs_call *c, int rv, void *)
{
	struct hdfs_lookup *l = lookup_of(op);

	if (rv)
		return rv;
	l->document = json_incref(c->document);
	l->entries = mem_alloc(sizeof(*l->entries));
	l->entries[l->n_entries++].stat = c->stat;
	lookup_apply_options(l);
	lookup_fetch_checksums(l, 1);
	return 0;
}

static void stat_answer(struct hdfs_op *op)
{
	op->http.req->stat = lookup_of(op)->entries[0].stat;
	http_op_answer(&op->http, 0);
}

void hdfs_stat_any(struct ufs *u, struct ufs_req *req, ufs_done_fn done)
{
	struct hdfs_op *op =
		hdfs_op_new(sizeof(struct hdfs_lookup), u, req, done);

	op->close = lookup_close;
	op->next = stat_answer;
	hdfs_op_call(op, (struct hdfs_request){ .verb = HDFS_STATUS },
		     stat_take, NULL);
}

static int stat_hide(struct hdfs_op *, struct hdfs_call *c, int rv, void *)
{
	return rv ? rv
		  : err_set(&c->http.err, -ENOENT,
			    "is the temporary file of an upload");
}

static void hdfs_stat(struct ufs *u, struct ufs_req *req, ufs_done_fn done)
{
	if (ufs_is_temporary(req->path))
		hdfs_op_call(hdfs_op_new(sizeof(struct hdfs_op), u, req, done),
			     (struct hdfs_request){ .verb = HDFS_STATUS },
			     stat_hide, NULL);
	else
		hdfs_stat_any(u, req, done);
}

/* ---- list ---- */

/* The continuation token is the last name of the previous page. */
static const char *page_after(const struct ufs_req *req)
{
	return req->token && req->token[0] ? req->token : NULL;
}

static int page_take(struct hdfs_op *op, struct hdfs_call *c, int rv, void *)
{
	const char *after = page_after(op->http.req);
	const size_t n = json_array_size(c->page);
	/* A listing that the server cannot resume is returned in full. */
	const unsigned limit = c->batch ? op->http.req->limit : 0;
	struct hdfs_lookup *l = lookup_of(op);
	struct ufs_entry *e;
	json_t *status;

	if (rv)
		return rv;
	l->document = json_incref(c->document);
	l->entries = mem_array(n + 1, sizeof(*l->entries));
	while (l->n_entries < n && (!limit || l->n_entries < limit)) {
		status = json_array_get(c->page, l->n_entries);
		e = &l->entries[l->n_entries++];
		e->name = hdfs_name_of(status);
		/* A file is listed as one entry without a name. */
		if (!e->name[0] || !hdfs_status_parse(status, &e->stat))
			return err_set(&c->http.err, -ENOTDIR,
				       "is not a directory");
		if (after && strcmp(e->name, after) == 0)
			return err_set(
				&c->http.err, -EIO,
				"the server returned the same page again");
	}
	l->more = c->more || l->n_entries < n;
	lookup_apply_options(l);
	lookup_fetch_checksums(l, CHECKSUMS_AT_ONCE);
	return 0;
}

static void page_answer(struct hdfs_op *op)
{
	const struct hdfs_lookup *l = lookup_of(op);
	const struct ufs_entry *e;

	for (e = l->entries; e < l->entries + l->n_entries; e++)
		if (!ufs_is_temporary(e->name))
			http_op_add_entry(&op->http, e->name, strlen(e->name),
					  &e->stat);
	http_op_set_token(&op->http, l->more ? e[-1].name : NULL);
	http_op_answer(&op->http, 0);
}

static void hdfs_list(struct ufs *u, struct ufs_req *req, ufs_done_fn done)
{
	struct hdfs_op *op =
		hdfs_op_new(sizeof(struct hdfs_lookup), u, req, done);

	op->close = lookup_close;
	op->next = page_answer;
	hdfs_op_call(
		op,
		(struct hdfs_request){ HDFS_LIST, .after = page_after(req) },
		page_take, NULL);
}

const struct ufs_ops ufs_hdfs = {
	.scheme = "hdfs",
	.other_schemes = (const char *const[]){ "webhdfs", "swebhdfs", NULL },
	.options = hdfs_option_names,
	.aliases = hdfs_aliases,
	.distant = true,
	.open = hdfs_session_open,
	.close = hdfs_session_close,
	.stat = hdfs_stat,
	.list = hdfs_list,
	.read = hdfs_read,
	.cancel = hdfs_op_cancel,
	.write = &hdfs_writes,
};
