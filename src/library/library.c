/*
 * The cluster handle of libacached (struct acached): creates and frees it, maps
 * each path to the cluster that serves it, and records errors.
 */
#include "library/library.h"

#include <errno.h>
#include <limits.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "launch/find.h"

/*
 * If the options specify a cluster, it serves all paths.  Otherwise a path
 * below a mountpoint is served by that mountpoint's masters, and any other path
 * by the default cluster.
 */
struct acached {
	char *masters, *state_dir, *config_file; /* as given, or NULL */
	char *token, *token_file, *access_key, *secret_key; /* the same */
	uint64_t wait_ms;

	/* Protected by engine_lock(). */
	unsigned process; /* engine_process() that the fields below are for */
	struct list engines;   /* linked by engine->owner_link */
	struct list inherited; /* the engines of parent processes */
	char *default_masters; /* NULL until they are located */
	struct mountpoint_snapshot *mounts;
};

struct mountpoint_snapshot {
	struct mountpoints *table;
	unsigned users; /* reference count; protected by engine_lock() */
};

/* ---- errors ---- */

static __thread struct err last;

const char *acached_error(void)
{
	return last.msg;
}

int library_errno(int code)
{
	return code == -ECANCELED ? -EINTR : -err_errno(code);
}

int library_fail(int code, const struct err *err, const char *what)
{
	struct err e = { .code = code };

	if (err && err->msg[0])
		e = *err;
	if (what)
		err_wrap(&e, e.code, "%s", what);
	code = library_errno(code);
	return err_set(&last, code, "%s", e.msg[0] ? e.msg : err_text(code));
}

bool library_tail_is_zero(const void *s, size_t size, size_t known)
{
	const char *at = s;

	while (size > known && !at[size - 1])
		size--;
	return size <= known;
}

int library_defer_cancel(void)
{
	int before;

	pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &before);
	return before;
}

void library_allow_cancel(const int *before)
{
	pthread_setcancelstate(*before, NULL);
}

void library_stat(const struct attr *a, struct acached_stat *out, size_t size)
{
	const struct acached_stat st = {
		.length = a->length,
		.mtime_ns = (int64_t)a->mtime_ns,
		.version = a->id,
		.mode = a->mode,
		.uid = a->uid,
		.gid = a->gid,
	};

	if (!out)
		return;
	memset(out, 0, size);
	memcpy(out, &st, size < sizeof(st) ? size : sizeof(st));
}

/* ---- mountpoints ---- */

/* Call with engine_lock() held. */
static void put_mounts(struct mountpoint_snapshot *m)
{
	if (--m->users > 0)
		return;
	mountpoints_free(m->table);
	free(m);
}

void library_mounts_put(struct mountpoint_snapshot *m)
{
	engine_lock();
	put_mounts(m);
	engine_unlock();
}

/* After a fork: sets the parent's engines and mountpoints aside, unfreed
 * (see engine.c).  Call with engine_lock() held. */
static void reset_after_fork(struct acached *c)
{
	struct list *link;

	if (c->process == engine_process())
		return;
	c->process = engine_process();
	while ((link = list_pop_front(&c->engines)))
		list_push_back(&c->inherited, link);
	c->mounts = NULL;
}

struct mountpoint_snapshot *library_mounts(struct acached *c)
{
	struct mountpoint_snapshot *m;

	engine_lock();
	reset_after_fork(c);
	if (c->mounts && mountpoints_changed(c->mounts->table)) {
		put_mounts(c->mounts);
		c->mounts = NULL;
	}
	if (!c->mounts) {
		c->mounts = mem_alloc(sizeof(*c->mounts));
		c->mounts->table = mountpoints_read(NULL);
		c->mounts->users = 1;
	}
	m = c->mounts;
	m->users++;
	engine_unlock();
	return m;
}

/* ---- engines ---- */

/* Call with engine_lock() held. */
static struct engine *find_engine(const struct list *engines,
				  const char *masters)
{
	struct engine *e;
	struct list *at;

	for (at = engines->next; masters && at != engines; at = at->next) {
		e = list_entry(at, struct engine, owner_link);
		if (strcmp(e->masters, masters) == 0)
			return e;
	}
	return NULL;
}

/* Call with engine_lock() held.  Takes `login`. */
static int add_engine(struct acached *c, const char *masters,
		      struct login *login, struct engine **out, struct err *err)
{
	*out = engine_new(masters, login, c->wait_ms, err);
	if (!*out)
		return err->code;
	list_push_back(&c->engines, &(*out)->owner_link);
	return 0;
}

/* A forked child continues with its parent's certificate.  The token may have
 * expired by now, and a DataLoader forks anew in every epoch. */
static struct login *inherit_login(struct acached *c, const char *masters)
{
	struct engine *e = find_engine(&c->inherited, masters);

	if (!e)
		return NULL;
	list_remove(&e->owner_link);
	return e->login && e->login->psk ? e->login : NULL;
}

/* Call with engine_lock() held.  If `masters` is NULL, uses the cluster from
 * the options, or else the default cluster. */
static int get_engine(struct acached *c, const char *masters,
		      struct engine **out, struct err *err)
{
	const struct find_hints hints = {
		.masters = masters ? masters : c->masters,
		.state_dir = c->state_dir,
		.config_file = c->config_file,
		.secrets = { c->token, c->token_file, c->access_key,
			     c->secret_key },
	};
	const char *known = masters ? masters : c->default_masters;
	struct found_cluster found;
	struct login *login;
	int rv;

	*out = find_engine(&c->engines, known);
	if (*out)
		return 0;
	login = inherit_login(c, known);
	if (login)
		return add_engine(c, known, login, out, err);
	rv = find_login(&hints, &found, &login, err);
	if (rv == -ENOENT) /* It would suggest that the file is missing. */
		rv = found.masters ? -ENOKEY : -ENOTCONN;
	if (!rv && !masters) {
		free(c->default_masters);
		c->default_masters = mem_str(found.masters);
	}
	*out = rv ? NULL : find_engine(&c->engines, found.masters);
	if (*out)
		login_free(login);
	else if (!rv)
		rv = add_engine(c, found.masters, login, out, err);
	found_cluster_close(&found);
	return rv;
}

int library_engine(struct acached *c, const char *masters, struct engine **out)
{
	struct err err;
	int rv;

	engine_lock();
	reset_after_fork(c);
	rv = get_engine(c, masters, out, &err);
	engine_unlock();
	return rv ? library_fail(rv, &err, NULL) : 0;
}

/* Applies the same length limits as open(2). */
static int check_lengths(const char *path, struct err *err)
{
	const char *at = path;
	size_t n;

	if (strnlen(path, PATH_MAX) == PATH_MAX)
		return err_set(err, -ENAMETOOLONG,
			       "the path is longer than %d bytes",
			       PATH_MAX - 1);
	for (; *at; at += n) {
		at += strspn(at, "/");
		n = strcspn(at, "/");
		if (n > NAME_MAX)
			return err_set(err, -ENAMETOOLONG,
				       "%s: a name is longer than %d bytes",
				       path, NAME_MAX);
	}
	return 0;
}

int library_resolve(struct acached *c, const struct mountpoint_snapshot *m,
		    const char *path, struct engine **engine, char **out)
{
	const struct mountpoint *at;
	struct err err;
	int rv = path ? check_lengths(path, &err)
		      : err_set(&err, -EINVAL, "the path is NULL");

	*out = NULL;
	if (!rv)
		rv = find_path(m->table, path, out, &at, &err);
	if (rv)
		return library_fail(rv, &err, NULL);
	engine_lock();
	rv = get_engine(c,
			at && !c->masters && !c->state_dir ? at->masters : NULL,
			engine, &err);
	engine_unlock();
	if (!rv)
		return 0;
	free(*out);
	*out = NULL;
	return library_fail(rv, &err, NULL);
}

/* ---- the handle ---- */

static char *copy(const char *s)
{
	return s && s[0] ? mem_str(s) : NULL;
}

static void free_secret(char *s)
{
	if (s)
		secret_wipe(s, strlen(s));
	free(s);
}

int acached_connect(const struct acached_options *options, size_t size,
		    struct acached **out)
{
	struct acached_options o = { 0 };
	struct acached *c;

	*out = NULL;
	if (options)
		memcpy(&o, options, size < sizeof(o) ? size : sizeof(o));
	if (options && !library_tail_is_zero(options, size, sizeof(o)))
		return library_fail(-EINVAL, NULL,
				    "struct acached_options sets a field that "
				    "needs a newer libacached");
	c = mem_alloc(sizeof(*c));
	c->masters = copy(o.masters);
	c->state_dir = copy(o.state_dir);
	c->config_file = copy(o.config_file);
	c->token = copy(o.token);
	c->token_file = copy(o.token_file);
	c->access_key = copy(o.access_key);
	c->secret_key = copy(o.secret_key);
	/* Clamped so that adding it to the current time cannot overflow. */
	c->wait_ms = o.wait_ms < INT64_MAX ? o.wait_ms : INT64_MAX;
	c->process = engine_process();
	list_init(&c->engines);
	list_init(&c->inherited);
	*out = c;
	return 0;
}

void acached_disconnect(struct acached *c)
{
	LIBRARY_DEFERS_CANCEL;
	struct list *link;

	if (!c)
		return;
	engine_lock();
	reset_after_fork(c);
	while ((link = list_pop_front(&c->engines)))
		engine_free(list_entry(link, struct engine, owner_link));
	if (c->mounts)
		put_mounts(c->mounts);
	engine_unlock();
	free(c->default_masters);
	free(c->masters);
	free(c->state_dir);
	free(c->config_file);
	free_secret(c->token);
	free(c->token_file);
	free(c->access_key);
	free_secret(c->secret_key);
	free(c);
}
