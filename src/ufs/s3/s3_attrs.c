/*
 * Reads and writes owner, mode and mtime in S3 object metadata (s3.metadata).
 *
 * A stat or list first goes to the plain S3 driver.  Its result is copied, and
 * a HEAD is sent for each file, several in parallel, to fill in the attributes.
 * A file that has changed, has been deleted or is not readable keeps its listed
 * attributes.  Any other error fails the request.
 */
#include "ufs/s3/s3_attrs.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "base/time_ns.h"
#include "ufs/s3/s3_write.h"

enum { HEADS_AT_ONCE = 32 };

bool s3_attrs_add(struct http_step *s, enum s3_metadata format,
		  const struct ufs_stat *st)
{
	char fraction[16] = "";
	size_t len = 0;

	if (!format || st->uid == UINT32_MAX)
		return false;
	if (st->mtime_ns % TIME_NS_S)
		len = (size_t)snprintf(fraction, sizeof(fraction), ".%09u",
				       (unsigned)(st->mtime_ns % TIME_NS_S));
	while (format == S3_METADATA_RCLONE && len && fraction[len - 1] == '0')
		fraction[--len] = '\0';
	http_step_add(s, S3_METADATA "mtime", "%" PRIu64 "%s",
		      st->mtime_ns / TIME_NS_S, fraction);
	http_step_add(s, S3_METADATA "uid", "%" PRIu32, st->uid);
	http_step_add(s, S3_METADATA "gid", "%" PRIu32, st->gid);
	http_step_add(s, S3_METADATA "mode",
		      format == S3_METADATA_RCLONE ? "%" PRIo32 : "%" PRIu32,
		      st->mode);
	return true;
}

/* ---- reading attributes ---- */

/* A field is -1 if the metadata is missing or invalid. */
struct object_attrs {
	int64_t uid, gid, mode, mtime_ns;
};

struct attrs_head {
	struct s3_call call;
	struct attrs_lookup *lookup;
	struct ufs_stat *stat; /* NULL while idle */
	struct object_attrs attrs;
	char *key;
};

struct attrs_lookup {
	struct s3 *s3;
	struct ufs_req *req;
	struct ufs_req plain;
	bool listing;
	struct ufs_entry *entries; /* a stat has one entry, without a name */
	size_t n_entries, next;
	struct attrs_head *heads;
	size_t n_heads, busy;
	int code;
};

static int64_t number_of(const char *text, int base, int64_t max)
{
	char *end;
	const long long n = strtoll(text, &end, base);

	return end == text || *end || n < 0 || n > max ? -1 : n;
}

static int64_t time_of(const char *text)
{
	char *end;
	int64_t ns = strtoll(text, &end, 10), unit = TIME_NS_S;

	if (end == text || text[0] == '-' || ns >= INT64_MAX / TIME_NS_S)
		return -1;
	ns *= TIME_NS_S;
	if (*end == '.')
		for (end++; *end >= '0' && *end <= '9'; end++)
			ns += (*end - '0') * (unit /= 10);
	return *end ? -1 : ns;
}

/* A regular file's mode has five digits in decimal (s3fs) and six in octal
 * (rclone), so both formats can be read from the same bucket. */
static int64_t mode_of(const char *text)
{
	const int64_t mode =
		number_of(text, strlen(text) > 5 ? 8 : 10, 0177777);

	return mode >= 0 && S_ISREG(mode) ? mode : -1;
}

static void take_field(struct s3_call *call, const char *name,
		       const char *value)
{
	struct object_attrs *a =
		&container_of(call, struct attrs_head, call)->attrs;

	if (strcasecmp(name, S3_METADATA "uid") == 0)
		a->uid = number_of(value, 10, UINT32_MAX - 1);
	else if (strcasecmp(name, S3_METADATA "gid") == 0)
		a->gid = number_of(value, 10, UINT32_MAX - 1);
	else if (strcasecmp(name, S3_METADATA "mode") == 0)
		a->mode = mode_of(value);
	else if (strcasecmp(name, S3_METADATA "mtime") == 0)
		a->mtime_ns = time_of(value);
}

static void apply(const struct object_attrs *a, struct ufs_stat *st)
{
	if (a->mtime_ns >= 0)
		st->mtime_ns = (uint64_t)a->mtime_ns;
	if (a->uid < 0 || a->gid < 0 || a->mode < 0)
		return;
	st->uid = (uint32_t)a->uid;
	st->gid = (uint32_t)a->gid;
	st->mode = (uint32_t)a->mode;
}

static void lookup_complete(struct attrs_lookup *l)
{
	struct ufs_req *req = l->req;
	size_t i;

	if (l->code == -ECANCELED)
		err_set(&req->err, l->code, "cancelled");
	if (!l->code && l->listing) {
		free(req->token);
		req->token = l->plain.token;
		l->plain.token = NULL;
		req->entries = l->entries;
		req->n_entries = l->n_entries;
		req->more = l->plain.more;
		req->skipped = l->plain.skipped;
		req->versioning = l->plain.versioning;
		req->versioning_note = l->plain.versioning_note;
	} else if (!l->code) {
		req->stat = l->entries[0].stat;
	}
	req->state = NULL;
	req->done(req, l->code);
	for (i = 0; i < l->n_entries; i++)
		free((char *)l->entries[i].name);
	for (i = 0; i < l->n_heads; i++) {
		s3_call_close(&l->heads[i].call);
		free(l->heads[i].key);
	}
	ufs_req_close(&l->plain);
	free(l->entries);
	free(l->heads);
	free(l);
}

static void start_next_head(struct attrs_head *h)
{
	struct attrs_lookup *l = h->lookup;
	const char *path = l->req->path;
	struct ufs_entry *e;

	while (l->next < l->n_entries &&
	       !S_ISREG(l->entries[l->next].stat.mode))
		l->next++;
	if (l->code || l->next == l->n_entries)
		return;
	e = &l->entries[l->next++];
	free(h->key);
	h->key = mem_printf("%s%s%s%s", l->s3->config.prefix, path,
			    e->name && path[0] ? "/" : "",
			    e->name ? e->name : "");
	h->stat = &e->stat;
	h->attrs = (struct object_attrs){ -1, -1, -1, -1 };
	h->call.key = h->key;
	s3_call_set_version(&h->call, &e->stat.version);
	l->busy++;
	s3_call_start(&h->call);
}

static void lookup_fail(struct attrs_lookup *l, int code)
{
	size_t i;

	if (l->code)
		return;
	l->code = code;
	for (i = 0; i < l->n_heads; i++)
		if (l->heads[i].stat)
			s3_call_cancel(&l->heads[i].call);
}

static void on_head(struct s3_call *call, int rv)
{
	struct attrs_head *h = container_of(call, struct attrs_head, call);
	struct attrs_lookup *l = h->lookup;
	const int status = call->http.req.answer.status;
	/* A snapshot would keep the wrong attributes for good. */
	const bool pin_refused = rv == -EACCES && call->query[0];

	if (!rv)
		apply(&h->attrs, h->stat);
	h->stat = NULL;
	l->busy--;
	if (rv && rv != ERR_CHANGED && !l->code &&
	    (pin_refused || status / 100 != 4 ||
	     http_status_is_transient(status)))
		lookup_fail(l,
			    err_set(&l->req->err, rv, "%s://%s/%s: %s",
				    l->s3->config.scheme, l->s3->config.bucket,
				    h->key, call->http.err.msg));
	start_next_head(h);
	if (!l->busy)
		lookup_complete(l);
}

static void on_plain(struct ufs_req *plain, ssize_t rv)
{
	struct attrs_lookup *l =
		container_of(plain, struct attrs_lookup, plain);
	struct attrs_head *h;
	size_t i;

	if (rv) {
		l->req->err = plain->err;
		l->req->is_rejected = plain->is_rejected;
		l->code = (int)rv;
	} else {
		l->n_entries = l->listing ? plain->n_entries : 1;
	}
	l->entries = mem_array(l->n_entries + 1, sizeof(*l->entries));
	l->entries[0].stat = plain->stat;
	for (i = 0; l->listing && i < l->n_entries; i++)
		l->entries[i] =
			(struct ufs_entry){ mem_str(plain->entries[i].name),
					    plain->entries[i].stat };
	l->n_heads =
		l->n_entries < HEADS_AT_ONCE ? l->n_entries : HEADS_AT_ONCE;
	l->heads = mem_array(l->n_heads + 1, sizeof(*l->heads));
	for (h = l->heads; h < l->heads + l->n_heads; h++) {
		s3_call_init(&h->call, l->s3);
		h->lookup = l;
		h->call.http.head = h->call.http.unsized = true;
		h->call.http.max_attempts = plain->attempts;
		h->call.on_field = take_field;
		h->call.done = on_head;
		start_next_head(h);
	}
	if (!l->busy)
		lookup_complete(l);
}

static struct attrs_lookup *lookup_new(struct ufs *u, struct ufs_req *req,
				       ufs_done_fn done)
{
	struct attrs_lookup *l = mem_alloc(sizeof(*l));

	l->s3 = container_of(u, struct s3, ufs);
	l->req = req;
	l->plain.path = req->path;
	l->plain.attempts = req->attempts;
	l->plain.object = req->object;
	req->entries = NULL;
	req->n_entries = req->skipped = 0;
	req->more = false;
	req->done = done;
	req->driver = req->state = l;
	return l;
}

static void attrs_stat(struct ufs *u, struct ufs_req *req, ufs_done_fn done)
{
	ufs_s3.stat(u, &lookup_new(u, req, done)->plain, on_plain);
}

static void attrs_list(struct ufs *u, struct ufs_req *req, ufs_done_fn done)
{
	struct attrs_lookup *l;

	/* Only the versions matter when a snapshot is verified. */
	if (req->stem && req->listing != UFS_LIST_PINNED) {
		req->driver = NULL;
		ufs_s3.list(u, req, done);
		return;
	}
	l = lookup_new(u, req, done);
	l->listing = true;
	l->plain.stem = req->stem;
	l->plain.listing = req->listing;
	l->plain.versioning = req->versioning;
	l->plain.versioning_note = req->versioning_note;
	l->plain.limit = req->limit;
	l->plain.ahead = req->ahead;
	l->plain.token = req->token ? mem_str(req->token) : NULL;
	ufs_s3.list(u, &l->plain, on_plain);
}

static void attrs_read(struct ufs *u, struct ufs_req *req, ufs_done_fn done)
{
	req->driver = NULL;
	ufs_s3.read(u, req, done);
}

static void attrs_cancel(struct ufs *u, struct ufs_req *req)
{
	struct attrs_lookup *l = req->driver;

	if (!req->state)
		return;
	ufs_s3.cancel(u, l ? &l->plain : req);
	if (l)
		lookup_fail(l, -ECANCELED);
}

static void attrs_close(struct ufs *u)
{
	ufs_s3.close(u);
}

const struct ufs_ops s3_with_attrs = {
	.scheme = "s3",
	.distant = true,
	.lists_versions = true,
	.close = attrs_close,
	.stat = attrs_stat,
	.list = attrs_list,
	.read = attrs_read,
	.cancel = attrs_cancel,
	.write = &s3_writes,
};
