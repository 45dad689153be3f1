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
#include "launch/find_mountpoint.h"
#include "runtime/config/config.h"
#include "runtime/network/this_host.h"
#include "runtime/secrets/crypto.h"
#include "security/local_login.h"

#define DEFAULT_WAIT_MS 30000

/*
 * If the options specify a cluster, it serves all paths.  Otherwise a path
 * below a mountpoint is served by that mountpoint's masters, and any other path
 * by the default cluster.
 *
 * A program without a secret has one engine for each mountpoint that it uses,
 * and for each account under which it does so.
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
	bool has_no_default;   /* so the mountpoints supply the masters */
	struct mountpoint_snapshot *mounts;
};

struct mountpoint_snapshot {
	struct mountpoints *table;
	unsigned users; /* reference count; protected by engine_lock() */
};

/* ---- errors ---- */

static thread_local struct err last;

const char *acached_error(void)
{
	return last.msg;
}

int library_errno(int code)
{
	if (code != -ECANCELED)
		return -err_errno(code);
	return engine_is_exiting() ? -ESHUTDOWN : -EINTR;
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

/* Call with engine_lock() held.  Finds an engine with a secret if `via` is
 * NULL, and else one with a certificate from that mountpoint. */
static struct engine *find_engine(const struct list *engines,
				  const char *masters,
				  const struct mountpoint *via)
{
	struct engine *e;
	struct list *at;

	for (at = engines->next; masters && at != engines; at = at->next) {
		e = list_entry(at, struct engine, owner_link);
		if (strcmp(e->masters, masters) != 0 ||
		    engine_is_local(e) != (via != NULL))
			continue;
		if (!via || (strcmp(e->login->point, via->point) == 0 &&
			     e->device == via->device &&
			     e->login->account == local_login_account()))
			return e;
	}
	return NULL;
}

/* Call with engine_lock() held.  Takes `login`. */
static int add_engine(struct acached *c, const char *masters,
		      struct login *login, struct engine **out, struct err *err)
{
	char host[THIS_HOST_SIZE];

	config_load_timeout_scale(c->config_file);
	this_host_load_name(c->config_file, host);
	*out = engine_new(masters, login, host, c->wait_ms, err);
	if (!*out)
		return err->code;
	list_push_back(&c->engines, &(*out)->owner_link);
	return 0;
}

/* A forked child continues with its parent's certificate.  The token may have
 * expired by now, and a DataLoader forks anew in every epoch. */
static struct login *inherit_login(struct acached *c, const char *masters,
				   const struct mountpoint *via)
{
	struct engine *e = find_engine(&c->inherited, masters, via);

	if (!e)
		return NULL;
	list_remove(&e->owner_link);
	return e->login && (e->login->psk || via) ? e->login : NULL;
}

/* Call with engine_lock() held.  It is released while the mountpoint is asked.
 */
static int ask_mountpoint(struct acached *c, const char *point,
			  struct login **out, struct err *err)
{
	struct login *l = local_login_new(point);
	struct local_certificate *request = local_login_request(l);
	int rv;

	engine_unlock();
	rv = local_login_ask(l, request,
			     c->wait_ms ? c->wait_ms : DEFAULT_WAIT_MS, err);
	if (!rv)
		local_login_ask_host(l);
	engine_lock();
	if (!rv)
		rv = local_login_install(l, request, err);
	free(request);
	*out = rv ? NULL : l;
	if (!rv)
		return 0;
	login_free(l);
	return err_wrap(err, rv == -EAGAIN ? -ETIMEDOUT : rv,
			"cannot authenticate with the mountpoint %s", point);
}

/* Call with engine_lock() held. */
static int get_local_engine(struct acached *c, const struct mountpoint *via,
			    struct engine **out, struct err *err)
{
	struct login *login;
	int rv;

	*out = find_engine(&c->engines, via->masters, via);
	if (*out)
		return 0;
	login = inherit_login(c, via->masters, via);
	rv = login ? 0 : ask_mountpoint(c, via->point, &login, err);
	*out = find_engine(&c->engines, via->masters, via);
	if (*out) { /* Another thread was faster. */
		login_free(login);
		return 0;
	}
	if (!rv)
		rv = add_engine(c, via->masters, login, out, err);
	if (rv)
		return rv;
	(*out)->device = via->device;
	(*out)->shown = mem_str(via->path);
	return 0;
}

/* Call with engine_lock() held.  Reads the configuration and the secrets. */
static int locate_engine(struct acached *c, const char *masters,
			 const struct find_target *target, struct engine **out,
			 struct err *err)
{
	const struct find_hints hints = {
		.masters = masters ? masters : c->masters,
		.state_dir = c->state_dir,
		.config_file = c->config_file,
		.secrets = { c->token, c->token_file, c->access_key,
			     c->secret_key },
	};
	const struct mountpoint *via;
	struct found_cluster found;
	struct login *login;
	int rv = find_program_login(&hints, target, &found, &login, &via, err);

	if (rv == -ENOENT) /* It would suggest that the file is missing. */
		rv = found.masters ? -ENOKEY : -ENOTCONN;
	if ((!rv || via) && !masters) {
		free(c->default_masters);
		c->has_no_default = found.by_mountpoint;
		c->default_masters =
			found.by_mountpoint ? NULL : mem_str(found.masters);
	}
	if (via) {
		found_cluster_close(&found);
		return get_local_engine(c, via, out, err);
	}
	*out = rv ? NULL : find_engine(&c->engines, found.masters, NULL);
	if (*out)
		login_free(login);
	else if (!rv)
		rv = add_engine(c, found.masters, login, out, err);
	found_cluster_close(&found);
	return rv;
}

/* Call with engine_lock() held.  If `masters` is NULL, uses the cluster from
 * the options, or else the default cluster. */
static int get_engine(struct acached *c, const char *masters,
		      const struct find_target *target, struct engine **out,
		      struct err *err)
{
	const char *known = masters ? masters : c->default_masters;
	const struct mountpoint *m = NULL;
	struct login *login;

	if (engine_is_exiting())
		return err_set(err, -ECANCELED, "the process is exiting");
	*out = find_engine(&c->engines, known, NULL);
	if (!*out && (known || c->has_no_default))
		m = find_mountpoint(target, known);
	if (m && !known) {
		known = m->masters;
		*out = find_engine(&c->engines, known, NULL);
	}
	if (m && !*out)
		*out = find_engine(&c->engines, m->masters, m);
	if (*out)
		return 0;
	login = inherit_login(c, known, NULL);
	if (login)
		return add_engine(c, known, login, out, err);
	if (crypto_check(CRYPTO_REQUIRED, err))
		return err->code;
	return locate_engine(c, masters, target, out, err);
}

void library_route_init(struct library_route *r,
			const struct mountpoint_snapshot *m, const char *path,
			const struct engine *engine)
{
	struct find_target target = { .table = m->table };
	const struct mountpoint *via = NULL;
	char *inside = NULL;

	*r = (struct library_route){ .masters = mem_str(engine->masters) };
	if (engine_is_local(engine)) {
		r->point = mem_str(engine->login->point);
		return;
	}
	/* A child that drops its privileges loses the key. */
	if (find_path(m->table, path, &inside, &target.at, NULL) == 0) {
		target.path = inside;
		via = find_mountpoint(&target, engine->masters);
	}
	r->point = via ? mem_str(via->point) : NULL;
	free(inside);
}

void library_route_close(struct library_route *r)
{
	free(r->masters);
	free(r->point);
}

int library_engine(struct acached *c, const struct library_route *route,
		   struct engine **out)
{
	struct mountpoint_snapshot *m = library_mounts(c);
	const struct find_target target = {
		.table = m->table,
		.at = route->point ? mountpoints_find(m->table, route->point)
				   : NULL,
		.path = "/",
	};
	struct err err;
	int rv;

	engine_lock();
	rv = get_engine(c, route->masters, &target, out, &err);
	put_mounts(m);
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
	rv = get_engine(
		c, at && !c->masters && !c->state_dir ? at->masters : NULL,
		&(struct find_target){ m->table, at, *out }, engine, &err);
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
