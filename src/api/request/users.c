/*
 * Caches the master's list of gateway users, with their secrets decrypted, and
 * authenticates requests against it.
 *
 * At most one call to the master is in flight, and RELOAD_GAP_MS pass between
 * their starts, however many unknown keys arrive.  A request for an unknown
 * user waits for a call that starts after the request, so a user can be used as
 * soon as the command that created it has finished.  Each request gets its own
 * copy of its user, which later changes do not affect.
 *
 * All loops share the list, and the first one makes the calls.
 */

#include "api/request/users.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "api/request/attempts.h"
#include "api/request/host_names.h"
#include "base/map.h"
#include "codec/base64.h"
#include "runtime/secrets/secret.h"

#define LOG_MODULE "api"
#include "runtime/report/log.h"

enum { POLL_MS = 1000, RELOAD_GAP_MS = 10 };

/* A user together with the memory that its pointers refer to. */
struct cached_user {
	struct user user;
	uint32_t groups[USER_GROUPS_MAX];
	char name[USER_NAME_MAX + 1];
	char access_key[USER_KEY_MAX + 1], secret[USER_KEY_MAX + 1];
};

/* A request that waits for the user list to be reloaded. */
struct users_waiter {
	struct list link;
	struct task task; /* takes it to the first loop, and back */
	struct err err;   /* of the reload */
	struct api_request *request;
	/* If the reload failed, `code` is nonzero and request->err is set. */
	void (*resume)(const struct users_waiter *w, int code);
	enum users_by by;
	const char *word, *secret;
	bool counted; /* as a failed attempt */
	users_fn found;
	api_request_fn done;
};

struct user_list {
	struct api *api; /* of the first loop */
	struct host_names *host;

	struct mutex lock; /* protects the next five fields */
	struct cached_user *accounts;
	size_t n;
	struct user **sorted[2]; /* by enum users_by */
	/* By uid: the first user with that uid.  By gid: the first user whose
	 * uid and gid both equal it, which then names the group. */
	struct map named[HOST_KINDS];
	struct keyring keys[USERS_KEYS_KINDS]; /* for a process with a token */

	/* Used only on the first loop. */
	uint64_t change; /* the master's change number for the cached list */
	struct cluster_call call;
	bool in_flight;
	uint64_t next_call_ms;       /* the earliest start of the next call */
	bool refused;                /* the last call */
	struct list waiting;         /* for the next call */
	struct list waiting_current; /* for the call in flight */
	struct timer poll_timer;
};

/* The state of one loop. */
struct users {
	struct api *api;
	struct user_list *list;
	struct map names; /* returned by name_of(); freed by `forget` */
	struct task forget;
};

/* ---- the cache ---- */

static const struct user *cached_user_bind(struct cached_user *a)
{
	a->user.name = a->name;
	a->user.groups = a->groups;
	a->user.access_key = a->access_key;
	a->user.secret = a->secret;
	return &a->user;
}

/* `plain` is the secret if the master has decrypted it, and else NULL. */
static bool cached_user_init(struct cached_user *a, const struct user_info *u,
			     const schema_bytes *plain,
			     const struct keyring *ring)
{
	if (user_validate(u, UINT32_MAX) ||
	    (plain && (!plain->len || plain->len > USER_KEY_MAX)))
		return false;
	*a = (struct cached_user){ .user = { .uid = u->uid,
					     .gid = u->gid,
					     .n_groups = u->groups.n,
					     .rights = u->rights } };
	for (size_t i = 0; i < u->groups.n; i++)
		a->groups[i] = u->groups.at[i];
	memcpy(a->name, u->name.ptr, u->name.len);
	memcpy(a->access_key, u->access_key.ptr, u->access_key.len);
	cached_user_bind(a);
	if (plain)
		memcpy(a->secret, plain->ptr, plain->len);
	return plain || keyring_open_user(ring, u, a->secret);
}

static int compare_names(const void *a, const void *b)
{
	return strcmp((*(struct user *const *)a)->name,
		      (*(struct user *const *)b)->name);
}

static int compare_keys(const void *a, const void *b)
{
	return strcmp((*(struct user *const *)a)->access_key,
		      (*(struct user *const *)b)->access_key);
}

static int (*const compare_by[])(const void *, const void *) = {
	[USERS_BY_NAME] = compare_names,
	[USERS_BY_KEY] = compare_keys,
};

static void index_users_locked(struct user_list *us)
{
	for (int kind = 0; kind < HOST_KINDS; kind++) {
		map_close(&us->named[kind]);
		map_init(&us->named[kind]);
	}
	for (size_t i = us->n; i-- > 0;) {
		struct user *u = &us->accounts[i].user;

		map_put(&us->named[HOST_ACCOUNT], u->uid, u);
		if (u->gid == u->uid)
			map_put(&us->named[HOST_GROUP], u->gid, u);
	}
	for (size_t by = 0; by < ARRAY_SIZE(us->sorted); by++) {
		us->sorted[by] =
			mem_resize(us->sorted[by], us->n + 1, sizeof(void *));
		for (size_t i = 0; i < us->n; i++)
			us->sorted[by][i] = &us->accounts[i].user;
		qsort(us->sorted[by], us->n, sizeof(void *), compare_by[by]);
	}
}

static void take_users(struct user_list *us, const struct users_reply *r)
{
	struct cached_user *accounts =
		mem_array(r->users.n + 1, sizeof(*accounts));
	struct keyring ring;
	size_t n = 0;

	rpc_identity_keys(us->api->identity, &ring);
	for (size_t i = 0; i < r->users.n; i++)
		if (cached_user_init(
			    &accounts[n], &r->users.at[i],
			    i < r->secrets.n ? &r->secrets.at[i] : NULL, &ring))
			n++;
		else
			log_warn(
				"ignoring a user",
				"name=%.*s why=\"its secret was encrypted with "
				"another cluster key; run acached admin user "
				"rotate\"",
				(int)r->users.at[i].name.len,
				r->users.at[i].name.ptr);
	keyring_wipe(&ring);
	us->change = r->change;
	mutex_lock(&us->lock);
	if (us->n)
		secret_wipe(us->accounts, us->n * sizeof(*us->accounts));
	free(us->accounts);
	us->accounts = accounts;
	us->n = n;
	index_users_locked(us);
	mutex_unlock(&us->lock);
}

static void take_keys(struct user_list *us, enum users_keys kind,
		      schema_bytes_array keys)
{
	struct keyring *ring = &us->keys[kind];

	mutex_lock(&us->lock);
	keyring_wipe(ring);
	for (size_t i = 0; i < keys.n && ring->n < SECRET_KEYS_MAX; i++)
		if (keys.at[i].len == SECRET_KEY_LEN)
			memcpy(ring->keys[ring->n++], keys.at[i].ptr,
			       SECRET_KEY_LEN);
	mutex_unlock(&us->lock);
}

void users_signing_keys(const struct api *api, enum users_keys kind,
			struct keyring *out)
{
	static const char *const purposes[] = {
		[USERS_KEYS_WEBHDFS] = USER_WEBHDFS_PURPOSE,
		[USERS_KEYS_FORMS] = USER_FORMS_PURPOSE,
	};
	struct user_list *us = api->users->list;

	mutex_lock(&us->lock);
	*out = us->keys[kind];
	mutex_unlock(&us->lock);
	if (out->n)
		return;
	rpc_identity_keys(api->identity, out);
	keyring_derive(out, purposes[kind]);
}

static const struct user *find_user_locked(const struct user_list *us,
					   enum users_by by, const char *word)
{
	const struct user wanted = { .name = word, .access_key = word };
	const struct user *key = &wanted;
	struct user **found = us->n ? bsearch(&key, us->sorted[by], us->n,
					      sizeof(void *), compare_by[by])
				    : NULL;

	return found ? *found : NULL;
}

/* Returns a copy that is valid as long as the request, or NULL. */
static const struct user *copy_user(struct api_request *req, enum users_by by,
				    const char *word)
{
	struct user_list *us = req->api->users->list;
	struct cached_user *copy;
	const struct user *u;

	mutex_lock(&us->lock);
	u = find_user_locked(us, by, word);
	copy = u ? mem_copy(u, sizeof(*copy)) : NULL;
	mutex_unlock(&us->lock);
	return copy ? cached_user_bind(api_request_own(req, copy)) : NULL;
}

/* ---- polling the master ---- */

static void reload_users(struct user_list *us);

static void on_poll_timer(struct timer *t)
{
	reload_users(container_of(t, struct user_list, poll_timer));
}

/* Runs on the request's loop. */
static void on_waiter_back(struct task *t)
{
	const struct users_waiter *w =
		container_of(t, struct users_waiter, task);

	if (w->err.code)
		w->request->err = w->err;
	w->resume(w, w->err.code);
	api_request_release(w->request);
}

static void take_reply(struct user_list *us, const struct users_reply *r)
{
	take_keys(us, USERS_KEYS_WEBHDFS, r->webhdfs_keys);
	take_keys(us, USERS_KEYS_FORMS, r->form_keys);
	if (r->change != us->change)
		take_users(us, r);
}

/* Replaces `err` by a message for clients that have not authenticated. */
static void take_refusal(struct user_list *us, struct err *err)
{
	if (!us->refused)
		log_error("refusing all users", "why=\"%s\"", err->msg);
	take_reply(us, &(struct users_reply){ 0 });
	err_set(err, -EACCES,
		"the masters refuse this gateway's credential: see its log");
}

static void on_users(struct cluster_call *call, int code, const void *reply)
{
	struct user_list *us = container_of(call, struct user_list, call);
	struct users_waiter *w;
	struct list *link;

	if (!code)
		take_reply(us, reply);
	else if (code == -EACCES)
		take_refusal(us, &call->err);
	us->refused = code == -EACCES;
	/* After an error, fail the queued requests too, so that none of them
	 * waits for two timeouts. */
	while (code && (link = list_pop_front(&us->waiting)))
		list_push_back(&us->waiting_current, link);
	while ((link = list_pop_front(&us->waiting_current))) {
		w = list_entry(link, struct users_waiter, link);
		w->err = call->err;
		w->err.code = code;
		loop_post(w->request->api->loop, &w->task, on_waiter_back);
	}
	us->in_flight = false;
	if (!list_empty(&us->waiting))
		reload_users(us);
	else if (code != -ECANCELED)
		loop_timer_start(us->api->loop, &us->poll_timer, POLL_MS,
				 on_poll_timer);
}

static void reload_users(struct user_list *us)
{
	const uint64_t now_ms = loop_now_ms(us->api->loop);

	if (us->in_flight)
		return;
	loop_timer_stop(&us->poll_timer);
	if (now_ms < us->next_call_ms) {
		loop_timer_start(us->api->loop, &us->poll_timer,
				 us->next_call_ms - now_ms, on_poll_timer);
		return;
	}
	us->in_flight = true;
	us->next_call_ms = now_ms + RELOAD_GAP_MS;
	list_take(&us->waiting_current, &us->waiting);
	client_run(us->api->client, &us->call, client_users(us->change),
		   on_users);
}

/* Runs on the first loop. */
static void on_waiter(struct task *t)
{
	struct users_waiter *w = container_of(t, struct users_waiter, task);
	struct user_list *us = w->request->api->users->list;

	list_push_back(&us->waiting, &w->link);
	reload_users(us);
}

/* The strings in `prototype` must be valid as long as its request. */
static void wait_for_master(const struct users_waiter *prototype)
{
	struct api_request *req = prototype->request;
	struct users_waiter *w =
		api_request_own(req, mem_copy(prototype, sizeof(*w)));

	api_request_hold(req);
	loop_post(req->api->users->list->api->loop, &w->task, on_waiter);
}

static struct users *users_for_loop(struct user_list *list, struct api *api)
{
	struct users *users = mem_alloc(sizeof(*users));

	users->api = api;
	users->list = list;
	map_init(&users->names);
	return users;
}

struct users *users_new(struct api *api)
{
	struct user_list *us = mem_alloc(sizeof(*us));

	us->api = api;
	us->host = host_names_new(api->loop, api->pool);
	mutex_init(&us->lock);
	for (int kind = 0; kind < HOST_KINDS; kind++)
		map_init(&us->named[kind]);
	list_init(&us->poll_timer.link);
	list_init(&us->waiting);
	list_init(&us->waiting_current);
	reload_users(us);
	return users_for_loop(us, api);
}

struct users *users_share(struct users *first, struct api *api)
{
	return users_for_loop(first->list, api);
}

static void finish_refresh(const struct users_waiter *w, int code)
{
	w->done(w->request, code);
}

void users_refresh(struct api_request *req, api_request_fn done)
{
	wait_for_master(&(struct users_waiter){
		.request = req, .resume = finish_refresh, .done = done });
}

static void finish_find(const struct users_waiter *w, int code)
{
	struct api_request *req = w->request;
	const struct user *u = copy_user(req, w->by, w->word);

	if (!u && !code && w->by == USERS_BY_KEY)
		code = err_set(&req->err, -ENOENT,
			       "no user has that access key");
	else if (!u && !code)
		code = err_set(&req->err, -ENOENT,
			       "there is no user %s: create it with `acached "
			       "admin user add %s`",
			       w->word, w->word);
	w->found(req, code, code ? NULL : u);
}

void users_find(struct api_request *req, enum users_by by, const char *word,
		users_fn done)
{
	const struct user *u = copy_user(req, by, word);

	if (u)
		done(req, 0, u);
	else
		wait_for_master(&(struct users_waiter){
			.request = req,
			.resume = finish_find,
			.by = by,
			.word = api_request_own(req, mem_str(word)),
			.found = done,
		});
}

/* ---- the Authorization header ---- */

static const struct user *claimed_user(const struct users_waiter *w)
{
	const struct user *u = copy_user(w->request, USERS_BY_NAME, w->word);

	return u ? u : copy_user(w->request, USERS_BY_KEY, w->word);
}

/* Checks the secret against `u`, which may be NULL, and sets req->user. */
static int verify_basic(const struct users_waiter *w, const struct user *u)
{
	struct api_request *req = w->request;

	if (!u || strlen(w->secret) != strlen(u->secret) ||
	    !secret_equal(u->secret, w->secret, strlen(u->secret)))
		return err_set(&req->err, -EKEYREJECTED,
			       "wrong user name or secret");
	if (!w->counted && attempts_check(req, w->word, u->secret))
		return ERR_THROTTLED;
	req->user = u;
	req->err = (struct err){ 0 };
	attempts_note_success(req, w->word);
	return 0;
}

static void finish_basic_auth(const struct users_waiter *w, int code)
{
	struct api_request *req = w->request;

	if (!code)
		code = verify_basic(w, claimed_user(w));
	if (code == -EKEYREJECTED) {
		if (attempts_check_source(req))
			code = ERR_THROTTLED;
		if (!w->counted && attempts_note_failure(req, w->word))
			code = ERR_THROTTLED;
	}
	w->done(req, code);
}

static void authenticate_basic(struct api_request *req, const char *encoded,
			       api_request_fn done)
{
	struct users_waiter w = { .request = req,
				  .resume = finish_basic_auth,
				  .done = done };
	struct text pair = { 0 };
	const bool decoded = base64_decode(&pair, encoded, strlen(encoded));
	char *colon = strchr(api_request_own(req, pair.at), ':');
	const struct user *u;
	int rv;

	if (!decoded || !colon || strlen(pair.at) != pair.len) {
		done(req, err_set(&req->err, -EKEYREJECTED,
				  "invalid Authorization header: Basic must be "
				  "followed by NAME:SECRET in base64"));
		return;
	}
	*colon = '\0';
	req->claimed = w.word = pair.at;
	w.secret = colon + 1;
	u = claimed_user(&w);
	rv = attempts_check(req, w.word, u ? u->secret : "");
	if (!rv)
		rv = verify_basic(&w, u);
	/* The user may be new, or have new keys since the last poll.  If its
	 * secret was compared, that counts now, because the delay alone tells
	 * the client that the guess was wrong. */
	w.counted = u != NULL;
	if (rv == -EKEYREJECTED && u && attempts_note_failure(req, w.word))
		rv = ERR_THROTTLED;
	if (rv == -EKEYREJECTED)
		wait_for_master(&w);
	else
		done(req, rv);
}

static bool is_cluster_key(const struct api *api, const char *word)
{
	struct keyring ring;
	bool found = false;

	rpc_identity_keys(api->identity, &ring);
	for (unsigned i = 0; i < ring.n; i++)
		found |= secret_key_is(ring.keys[i], word);
	keyring_wipe(&ring);
	return found;
}

static int authenticate_bearer(struct api_request *req, const char *word)
{
	/* No user can have this name. */
	static const struct user holder = { .name = "(cluster key)",
					    .rights = USER_ALL_RIGHTS,
					    .access_key = "",
					    .secret = "" };

	req->claimed = holder.name;
	if (!req->api->identity->key)
		return err_set(&req->err, -EACCES,
			       "this host has no cluster key, and must not be "
			       "sent one: log in as a user");
	/* A cluster key cannot be guessed, so the right one always passes. */
	if (!is_cluster_key(req->api, word)) {
		if (attempts_note_failure(req, holder.name))
			return ERR_THROTTLED;
		return err_set(&req->err, -EKEYREJECTED,
			       "the bearer token is not this cluster's key");
	}
	req->user = &holder;
	return 0;
}

const char *users_credentials(const struct api_request *req, const char *scheme)
{
	const char *field = api_request_header(req, "Authorization");
	const size_t len = strlen(scheme);

	if (!field || strncasecmp(field, scheme, len) != 0 || field[len] != ' ')
		return NULL;
	return field + len + strspn(field + len, " ");
}

void users_authenticate(struct api_request *req, api_request_fn done)
{
	const char *basic = users_credentials(req, "Basic");
	const char *bearer = users_credentials(req, "Bearer");

	if (basic)
		authenticate_basic(req, basic, done);
	else if (bearer)
		done(req, authenticate_bearer(req, bearer));
	else
		done(req,
		     err_set(&req->err, -ENOKEY,
			     "a user name and secret are required: create them "
			     "with `acached admin user add NAME`"));
}

bool user_is_in_group(const struct user *u, uint32_t gid)
{
	for (size_t i = 0; i < u->n_groups; i++)
		if (u->groups[i] == gid)
			return true;
	return u->gid == gid;
}

/* ---- names of uids and gids ---- */

static void on_forget(struct task *t)
{
	struct users *users = container_of(t, struct users, forget);
	const struct map_slot *slot;

	for (size_t at = 0; (slot = map_next(&users->names, &at));)
		free(slot->value);
	map_close(&users->names);
	map_init(&users->names);
}

static const char *name_of(struct users *users, enum host_kind kind,
			   uint32_t id)
{
	const uint64_t key = (uint64_t)kind << 32 | id;
	char *name = map_get(&users->names, key);
	struct user_list *us = users->list;
	const struct user *u;

	if (name)
		return name;
	mutex_lock(&us->lock);
	u = map_get(&us->named[kind], id);
	name = u ? mem_str(u->name) : NULL;
	mutex_unlock(&us->lock);
	if (!name)
		name = host_name_of(us->host, kind, id);
	if (!name)
		name = mem_printf("%u", id);
	if (!users->names.used)
		loop_post(users->api->loop, &users->forget, on_forget);
	map_put(&users->names, key, name);
	return name;
}

static bool id_of(struct users *users, enum host_kind kind, const char *name,
		  uint32_t *id)
{
	struct user_list *us = users->list;
	unsigned long long number;
	const struct user *u;
	bool found;
	char *end;

	mutex_lock(&us->lock);
	u = find_user_locked(us, USERS_BY_NAME, name);
	found = u && (kind == HOST_ACCOUNT || u->gid == u->uid);
	if (found)
		*id = u->uid;
	mutex_unlock(&us->lock);
	if (found || host_id_of(us->host, kind, name, id))
		return true;
	number = strtoull(name, &end, 10);
	if (name[0] < '0' || name[0] > '9' || *end || number >= UINT32_MAX)
		return false;
	*id = (uint32_t)number;
	return true;
}

const char *users_owner_name(struct users *users, uint32_t uid)
{
	return name_of(users, HOST_ACCOUNT, uid);
}

const char *users_group_name(struct users *users, uint32_t gid)
{
	return name_of(users, HOST_GROUP, gid);
}

bool users_owner_id(struct users *users, const char *name, uint32_t *uid)
{
	return id_of(users, HOST_ACCOUNT, name, uid);
}

bool users_group_id(struct users *users, const char *name, uint32_t *gid)
{
	return id_of(users, HOST_GROUP, name, gid);
}
