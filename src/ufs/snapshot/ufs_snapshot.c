/*
 * The storage of a mounted snapshot (base/snapshot_mount.h).
 *
 * Names come from the manifest, which only the leader opens.  Reads go to the
 * data's storage, with the versions that the manifest has.  That storage is
 * opened by the mount's URI, never by the manifest's, and is only ever read.
 */

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/path.h"
#include "base/pinned_version.h"
#include "base/snapshot_mount.h"
#include "ufs/snapshot/snapshot_names.h"

struct snapshot {
	struct ufs ufs;
	struct ufs *data;
	char *prefix;                 /* empty, or ends in a slash */
	struct snapshot_names *names; /* NULL on workers */
};

struct snapshot_read {
	struct ufs_req inner, *req;
	char *path;
};

static struct snapshot *snapshot_of(struct ufs *u)
{
	return container_of(u, struct snapshot, ufs);
}

static const char *snapshot_option(const struct ufs_env *env, const char *key)
{
	for (unsigned i = 0; i < env->n_options; i++)
		if (strcmp(env->options[i].key, key) == 0)
			return env->options[i].value;
	return "";
}

static int snapshot_refuse(const char *key, struct err *err)
{
	return err_set(err, -EINVAL,
		       "option %s is missing or invalid: use `acached fs "
		       "snapshot mount`",
		       key);
}

/* Opens the URI in the option `uri_key` with the options that have `prefix`. */
static int snapshot_open_inner(struct ufs **out, struct ufs_env env,
			       const char *uri_key, const char *prefix,
			       struct err *err)
{
	const char *uri = snapshot_option(&env, uri_key);
	struct ufs_option *options;
	unsigned n = 0;
	int rv;

	if (!*uri || uri_is_snapshot(uri, strlen(uri)))
		return snapshot_refuse(uri_key, err);
	options = mem_array(env.n_options, sizeof(*options));
	for (unsigned i = 0; i < env.n_options; i++) {
		struct ufs_option o = env.options[i];

		if (strncmp(o.key, prefix, strlen(prefix)) != 0)
			continue;
		o.key += strlen(prefix);
		if (!option_is_of_snapshot(o.key, strlen(o.key)))
			options[n++] = o;
	}
	env.options = options;
	env.n_options = n;
	rv = ufs_open(out, &env, uri, err);
	free(options);
	return rv;
}

static int snapshot_open_names(struct snapshot *s, struct ufs_env env,
			       const char *digest, struct err *err)
{
	const char *mount = snapshot_option(&env, SNAPSHOT_MANIFEST_MOUNT);
	const char *version = snapshot_option(&env, SNAPSHOT_MANIFEST_VERSION);
	struct snapshot_names_options o = {
		.loop = env.loop,
		.shown = snapshot_option(&env, SNAPSHOT_MANIFEST),
		.digest = digest,
		.size = strtoull(snapshot_option(&env, SNAPSHOT_MANIFEST_SIZE),
				 NULL, 10),
		.pins = s->data->ops->lists_versions,
	};
	int rv;

	o.path = path_inside(mount, strlen(mount), o.shown);
	if (!o.path || !*o.path)
		return snapshot_refuse(SNAPSHOT_MANIFEST, err);
	if (!*version || strlen(version) > sizeof(o.version.bytes))
		return snapshot_refuse(SNAPSHOT_MANIFEST_VERSION, err);
	o.version.len = (uint8_t)strlen(version);
	memcpy(o.version.bytes, version, o.version.len);
	env.slots = NULL;
	rv = snapshot_open_inner(&o.storage, env, SNAPSHOT_MANIFEST_STORAGE,
				 SNAPSHOT_MANIFEST_OPTIONS, err);
	if (!rv)
		s->names = snapshot_names_new(&o);
	return rv;
}

static void snapshot_close(struct ufs *u)
{
	struct snapshot *s = snapshot_of(u);

	if (s->names)
		snapshot_names_free(s->names);
	s->data->ops->close(s->data);
	free(s->prefix);
	free(s);
}

static int snapshot_set_prefix(struct snapshot *s, const char *given,
			       struct err *err)
{
	char *path = mem_printf("/%s/", given);
	const char *prefix = path_inside("/", 1, path);

	s->prefix = prefix ? mem_str(prefix) : NULL;
	free(path);
	return s->prefix ? 0 : snapshot_refuse(SNAPSHOT_PREFIX, err);
}

static int snapshot_open(struct ufs **out, const struct ufs_env *env,
			 const char *digest, struct err *err)
{
	struct ufs_env strict = *env;
	struct ufs *data = NULL;
	struct snapshot *s;
	int rv;

	strict.strict_versions = true;
	rv = snapshot_open_inner(&data, strict, SNAPSHOT_STORAGE, "", err);
	if (!data)
		return rv;
	s = mem_alloc(sizeof(*s));
	s->ufs = (struct ufs){ .ops = &ufs_snapshot, .env = *env };
	s->data = data;
	rv = snapshot_set_prefix(s, snapshot_option(env, SNAPSHOT_PREFIX), err);
	if (!rv && *snapshot_option(env, SNAPSHOT_MANIFEST_STORAGE))
		rv = snapshot_open_names(s, *env, digest, err);
	if (rv)
		snapshot_close(&s->ufs);
	else
		*out = &s->ufs;
	return rv;
}

/* ---- requests ---- */

static void on_answered(struct task *t)
{
	struct ufs_req *req = container_of(t, struct ufs_req, task);

	req->done(req, req->err.code);
}

static void snapshot_answer(struct ufs *u, struct ufs_req *req,
			    ufs_done_fn done, int code)
{
	req->done = done;
	req->err.code = code;
	loop_post(u->env.loop, &req->task, on_answered);
}

static void snapshot_stat(struct ufs *u, struct ufs_req *req, ufs_done_fn done)
{
	struct snapshot *s = snapshot_of(u);

	req->state = NULL;
	if (s->names)
		snapshot_names_stat(s->names, req, done);
	else
		snapshot_answer(
			u, req, done,
			err_set(&req->err, -EOPNOTSUPP,
				"only the leader has a snapshot's names"));
}

/* A worker lists only one page, as a probe.  It gets an empty one with more to
 * come, so that it judges the storage by its reads alone. */
static void snapshot_list(struct ufs *u, struct ufs_req *req, ufs_done_fn done)
{
	struct snapshot *s = snapshot_of(u);

	req->state = NULL;
	if (s->names) {
		snapshot_names_list(s->names, req, done);
		return;
	}
	req->n_entries = 0;
	req->more = true;
	snapshot_answer(u, req, done, 0);
}

static void on_progress(struct ufs_req *inner, size_t n)
{
	struct ufs_req *req =
		container_of(inner, struct snapshot_read, inner)->req;

	req->stat = inner->stat;
	if (req->progress)
		req->progress(req, n);
}

static void on_read(struct ufs_req *inner, ssize_t result)
{
	struct snapshot_read *r =
		container_of(inner, struct snapshot_read, inner);
	struct ufs_req *req = r->req;

	req->stat = inner->stat;
	req->err = inner->err;
	req->state = NULL;
	ufs_req_close(inner);
	free(r->path);
	free(r);
	req->done(req, result);
}

static void snapshot_read(struct ufs *u, struct ufs_req *req, ufs_done_fn done)
{
	struct snapshot *s = snapshot_of(u);
	struct snapshot_read *r;

	req->state = NULL;
	if (!version_live_len(req->version->bytes, req->version->len)) {
		snapshot_answer(u, req, done,
				err_set(&req->err, ERR_CHANGED,
					"the manifest has no version of it"));
		return;
	}
	r = mem_alloc(sizeof(*r));
	r->req = req;
	r->inner = *req;
	r->inner.path = r->path = mem_printf("%s%s", s->prefix, req->path);
	r->inner.progress = req->progress ? on_progress : NULL;
	req->done = done;
	req->state = r;
	s->data->ops->read(s->data, &r->inner, on_read);
}

static void snapshot_cancel(struct ufs *u, struct ufs_req *req)
{
	struct ufs *data = snapshot_of(u)->data;
	struct snapshot_read *r = req->state;

	if (r)
		data->ops->cancel(data, &r->inner);
}

/* The inner storages check their own. */
static const char *const any_option[] = { "*", NULL };

const struct ufs_ops ufs_snapshot = {
	.scheme = "snapshot",
	.options = any_option,
	.open = snapshot_open,
	.close = snapshot_close,
	.stat = snapshot_stat,
	.list = snapshot_list,
	.read = snapshot_read,
	.cancel = snapshot_cancel,
};
