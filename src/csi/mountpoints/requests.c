/*
 * The driver's requests: ensure and stop.
 *
 * An ensure first looks the path up with the volume's token.  That gives a
 * precise error, and the directory's inode number for the key.  Both requests
 * then wait until the table has the state that they ask for.
 */
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "base/path.h"
#include "client/operations.h"
#include "csi/common/token_client.h"
#include "csi/mountpoints/table.h"
#include "launch/fuse_mount.h"
#include "security/token.h"

/* For a leader, and for its answer.  The start needs the rest of the time. */
#define LEADER_MS 10000
#define LOOKUP_MS 12000

enum request_state {
	REQUEST_LOOKUP, /* The key is not known yet. */
	REQUEST_ENSURE,
	REQUEST_STOP,
	REQUEST_FAILED, /* r->err says why */
};

struct request {
	struct list link;
	struct csi_mountpoints *table;
	struct csi_mountpoint_request *r;
	csi_mountpoint_fn done;
	enum request_state state;
	uint64_t started_ms;
	char key[CSI_KEY_LEN + 1];

	/* For an ensure. */
	char *token, *path, *options, *tenant;
	uint8_t token_digest[32];
	struct csi_token_client *client;
	struct cluster_call call;
};

static struct request *request_new(struct csi_mountpoints *m,
				   struct csi_mountpoint_request *r,
				   csi_mountpoint_fn done)
{
	struct request *q = mem_alloc(sizeof(*q));

	r->err = (struct err){ 0 };
	r->state = q;
	q->table = m;
	q->r = r;
	q->done = done;
	q->state = REQUEST_FAILED;
	q->started_ms = loop_now_ms(m->loop);
	list_push_back(&m->requests, &q->link);
	table_wake(m);
	return q;
}

static void request_finish(struct request *q, int code,
			   const struct csi_mountpoint *mountpoint)
{
	list_remove(&q->link);
	q->done(q->r, code, mountpoint);
	if (q->token)
		secret_wipe(q->token, strlen(q->token));
	free(q->token);
	free(q->path);
	free(q->options);
	free(q->tenant);
	free(q);
}

static uint64_t request_age_ms(const struct request *q)
{
	return loop_now_ms(q->table->loop) - q->started_ms;
}

static int request_check_running(const struct csi_mountpoints *m,
				 struct err *err)
{
	return m->node.leaving
		       ? err_set(err, -ESHUTDOWN, "the CSI driver is stopping")
		       : 0;
}

static bool request_ensures(const struct request *q, const char *key)
{
	return q->state == REQUEST_ENSURE && strcmp(q->key, key) == 0;
}

static bool requests_ensure(const struct csi_mountpoints *m, const char *key)
{
	for (struct list *at = m->requests.next; at != &m->requests;
	     at = at->next)
		if (request_ensures(list_entry(at, struct request, link), key))
			return true;
	return false;
}

/* ---- ensure ---- */

/* Two texts of one token may differ in white space and in their addresses. */
static int ensure_digest_token(struct request *q, struct err *err)
{
	struct join_token t;
	const int rv = join_token_parse(&t, q->token, strlen(q->token), err);

	if (!rv)
		secret_mac(t.secret, &t.id, sizeof(t.id), q->token_digest);
	secret_wipe(&t, sizeof(t));
	return rv;
}

static int ensure_check(struct request *q, struct err *err)
{
	struct fuse_mount mount = { .fd = -1, .words = mem_str("") };
	int rv = fuse_mount_options(&mount, q->options, err);

	fuse_mount_close(&mount);
	if (rv)
		return rv;
	if (strlen(q->path) >= PATH_MAX || strlen(q->options) >= PATH_MAX)
		return err_set(err, -EINVAL,
			       "the volume's path or options are too long");
	if (!path_ok(q->path, strlen(q->path)))
		return err_set(err, -EINVAL,
			       "%s: a volume's path must be absolute, without "
			       ". or ..",
			       q->path);
	return ensure_digest_token(q, err);
}

/* A running mountpoint follows its directory when that is renamed.  A new
 * directory at the path must get another mountpoint. */
static void ensure_make_key(struct request *q, uint64_t ino)
{
	char *text = mem_printf("%" PRIu64 " %zu %s %s", ino, strlen(q->path),
				q->path, q->options);
	uint8_t mac[32];

	secret_mac(q->token_digest, text, strlen(text), mac);
	for (size_t i = 0; i < CSI_KEY_LEN / 2; i++)
		snprintf(q->key + 2 * i, 3, "%02x", mac[i]);
	free(text);
}

static void ensure_explain_lookup(struct request *q, int code)
{
	const char *why = q->call.err.msg;
	struct err *err = &q->r->err;

	if (code == -ECANCELED || code == -ETIMEDOUT)
		err_set(err, -ETIMEDOUT,
			"the acached cluster at %s is unreachable: %s",
			q->table->masters,
			code == -ETIMEDOUT ? why
					   : "the leader does not answer");
	else if (code == -ENOENT)
		err_set(err, code,
			"%s: no such directory in acached, or the volume's "
			"token does not cover it",
			q->path);
	else if (code == -ENOTDIR)
		err_set(err, code, "%s: not a directory", q->path);
	else
		err_set(err, code, "%s: %s", q->path, why);
}

static void ensure_on_lookup(struct cluster_call *call, int code,
			     const void *reply)
{
	struct request *q = container_of(call, struct request, call);
	const struct stat_reply *stat = reply;

	if (!code && !S_ISDIR(stat->attr.mode))
		code = -ENOTDIR;
	if (code)
		ensure_explain_lookup(q, code);
	else
		ensure_make_key(q, stat->attr.ino ? stat->attr.ino
						  : stat->attr.id);
	q->state = code ? REQUEST_FAILED : REQUEST_ENSURE;
	csi_token_client_close(q->client);
	table_wake(q->table);
}

void csi_mountpoints_ensure(struct csi_mountpoints *m,
			    struct csi_mountpoint_request *r,
			    const struct csi_mountpoint_spec *spec,
			    csi_mountpoint_fn done)
{
	struct request *q = request_new(m, r, done);

	q->token = mem_str(spec->token);
	q->path = mem_str(spec->path);
	q->options = mem_str(spec->options);
	q->tenant = spec->tenant ? mem_str(spec->tenant) : NULL;
	if (request_check_running(m, &r->err) || ensure_check(q, &r->err) ||
	    csi_token_client_open(&q->client, m->loop, m->config, q->token,
				  LEADER_MS, &r->err))
		return;
	q->state = REQUEST_LOOKUP;
	client_run(csi_token_client_get(q->client), &q->call,
		   client_stat(q->path, false), ensure_on_lookup);
}

/* A tenant gets three quarters of what the others leave free, rounded up.  A
 * mountpoint that is being stopped will make room, so it does not count. */
static int ensure_check_limits(const struct request *q, struct err *err)
{
	const struct csi_mountpoints *m = q->table;
	const struct table_entry *e;
	size_t staying = 0, own = 0;

	for (size_t i = 0; i < m->n; i++) {
		e = m->entries[i];
		if (e->state.phase == PLAN_STOPPING ||
		    e->state.phase == PLAN_REMOVING)
			continue;
		staying++;
		own += q->tenant && e->record.tenant &&
		       strcmp(e->record.tenant, q->tenant) == 0;
	}
	if (staying >= m->max)
		return err_set(err, -EMFILE,
			       "this node has reached its limit of %u "
			       "mountpoints; raise csi.max-mountpoints, or let "
			       "pods share a token, path and options",
			       m->max);
	if (own >= 3 * (m->max - staying))
		return err_set(
			err, -EMFILE,
			"the pod's namespace has %zu mountpoints on this "
			"node, which is its share of %u; raise "
			"csi.max-mountpoints, or let pods share a token, "
			"path and options",
			own, m->max);
	return 0;
}

static int ensure_create(struct request *q)
{
	const struct csi_mountpoint_spec spec = { q->token, q->path, q->options,
						  q->tenant };
	struct csi_mountpoints *m = q->table;
	const int rv = ensure_check_limits(q, &q->r->err);

	if (!rv && m->n < m->max)
		table_create(m, q->key, &spec);
	return rv;
}

static bool ensure_is_served(const struct table_entry *e)
{
	const struct plan_mountpoint *s = &e->state;

	return s->phase == PLAN_ACTIVE && s->holds && !s->broken &&
	       (s->server == PLAN_SERVER_READY ||
		(s->server == PLAN_SERVER_NONE && s->served));
}

/* A bind mount of the bare directory would put a pod's files on the node. */
static int ensure_check_mounted(const struct table_entry *e, struct err *err)
{
	if (record_device(&e->record) == e->info.device)
		return 0;
	return err_set(err, -ENODEV,
		       "the mountpoint %s of %s has been unmounted; delete the "
		       "pods on this node that still use it",
		       e->info.point, e->info.path);
}

static void ensure_advance(struct request *q)
{
	const struct table_entry *e = table_find(q->table, q->key);
	struct err *err = &q->r->err;
	int rv = request_check_running(q->table, err);

	if (!rv && e && ensure_is_served(e)) {
		rv = ensure_check_mounted(e, err);
		request_finish(q, rv, rv ? NULL : &e->info);
		return;
	}
	if (!rv && request_age_ms(q) >= CSI_ENSURE_MS)
		rv = e ? table_explain(e, -ETIMEDOUT, err)
		       : err_set(err, -ETIMEDOUT,
				 "%s: other mountpoints are still stopping, "
				 "and count towards csi.max-mountpoints",
				 q->path);
	if (!rv && !e)
		rv = ensure_create(q);
	if (rv)
		request_finish(q, rv, NULL);
}

void requests_fail(struct table_entry *e)
{
	struct list *all = &e->table->requests;
	struct request *q;

	for (struct list *at = all->next; at != all; at = at->next) {
		q = list_entry(at, struct request, link);
		if (!request_ensures(q, e->info.key))
			continue;
		table_explain(e, e->err.code, &q->r->err);
		q->state = REQUEST_FAILED;
	}
}

/* ---- stop ---- */

void csi_mountpoints_stop(struct csi_mountpoints *m,
			  struct csi_mountpoint_request *r, const char *key,
			  csi_mountpoint_fn done)
{
	struct request *q = request_new(m, r, done);
	struct table_entry *e = table_find(m, key);

	if (request_check_running(m, &r->err))
		return;
	if (requests_ensure(m, key)) {
		err_set(&r->err, -EBUSY,
			"the mountpoint %s is needed for a new volume", key);
		return;
	}
	q->state = REQUEST_STOP;
	if (!e)
		return;
	memcpy(q->key, e->info.key, sizeof(q->key));
	if (e->state.phase == PLAN_ACTIVE) {
		e->state.phase = PLAN_STOPPING;
		e->stop_ms = q->started_ms;
	}
}

static void stop_advance(struct request *q)
{
	const struct table_entry *e = table_find(q->table, q->key);

	if (!e)
		request_finish(q, 0, NULL);
	else if (request_age_ms(q) >= CSI_STOP_MS)
		request_finish(q, table_explain(e, -ETIMEDOUT, &q->r->err),
			       NULL);
}

/* ---- one pass ---- */

static void request_advance(struct request *q)
{
	switch (q->state) {
	case REQUEST_LOOKUP:
		if (request_age_ms(q) >= LOOKUP_MS)
			client_cancel(&q->call);
		break;
	case REQUEST_ENSURE:
		ensure_advance(q);
		break;
	case REQUEST_STOP:
		stop_advance(q);
		break;
	case REQUEST_FAILED:
		request_finish(q, q->r->err.code, NULL);
		break;
	}
}

/* Requests that a callback adds wait for the next pass. */
static void requests_visit(struct csi_mountpoints *m, bool stops)
{
	const struct list *last = m->requests.prev;
	struct list *at = m->requests.next, *next;
	struct request *q;

	for (bool more = !list_empty(&m->requests); more; at = next) {
		q = list_entry(at, struct request, link);
		next = at->next;
		more = at != last;
		if ((q->state == REQUEST_STOP) == stops)
			request_advance(q);
	}
}

/* A stop must see that its key is gone before an ensure uses it again. */
void requests_advance(struct csi_mountpoints *m)
{
	struct table_entry *e;

	requests_visit(m, true);
	requests_visit(m, false);
	for (size_t i = 0; i < m->n; i++) {
		e = m->entries[i];
		if ((e->state.phase == PLAN_PREPARING ||
		     e->state.phase == PLAN_CREATING) &&
		    !requests_ensure(m, e->info.key))
			table_remove(e);
	}
}
