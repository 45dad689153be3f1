/*
 * Caches the master's list of gateway users, with their secrets decrypted, and
 * authenticates requests against it.
 *
 * At most one call to the master is in flight.  A request for an unknown user
 * waits for a call that starts after the request, so a user can be used as soon
 * as the command that created it has finished.  Each request gets its own copy
 * of its user, which later changes do not affect.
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
#include "runtime/secret.h"

#define LOG_MODULE "api"
#include "runtime/log.h"

enum { POLL_MS = 1000 };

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
	struct api_request *request;
	/* If the reload failed, `code` is nonzero and request->err is set. */
	void (*resume)(const struct users_waiter *w, int code);
	enum users_by by;
	const char *word, *secret;
	bool counted; /* as a failed attempt */
	users_fn found;
	api_request_fn done;
};

struct users {
	struct api *api;
	struct host_names *host;

	uint64_t change; /* the master's change number for the cached list */
	struct cached_user *accounts;
	size_t n;
	struct user **sorted[2]; /* by enum users_by */
	/* By uid: the first user with that uid.  By gid: the first user whose
	 * uid and gid both equal it, which then names the group. */
	struct map named[HOST_KINDS];

	struct cluster_call call;
	bool in_flight;
	struct list waiting;         /* for the next call */
	struct list waiting_current; /* for the call in flight */
	struct timer poll_timer;

	struct map digits; /* ids formatted as names; freed by `forget` */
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

static bool cached_user_decrypt(struct cached_user *a,
				const struct user_info *u,
				const struct keyring *ring)
{
	if (user_validate(u, UINT32_MAX) ||
	    u->sealed.len > USER_KEY_MAX + SECRET_OVERHEAD)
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
	return !keyring_open(ring, USER_SEAL_PURPOSE, a->name, u->sealed.ptr,
			     u->sealed.len, a->secret);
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

static void index_users(struct users *us)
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

static void take_users(struct users *us, const struct users_reply *r)
{
	struct keyring ring;

	if (us->n)
		secret_wipe(us->accounts, us->n * sizeof(*us->accounts));
	free(us->accounts);
	us->accounts = mem_array(r->users.n + 1, sizeof(*us->accounts));
	us->n = 0;
	us->change = r->change;
	rpc_identity_keys(us->api->identity, &ring);
	for (size_t i = 0; i < r->users.n; i++)
		if (cached_user_decrypt(&us->accounts[us->n], &r->users.at[i],
					&ring))
			us->n++;
		else
			log_warn(
				"ignoring a user",
				"name=%.*s why=\"its secret was encrypted with "
				"another cluster key; run acached admin user "
				"rotate\"",
				(int)r->users.at[i].name.len,
				r->users.at[i].name.ptr);
	keyring_wipe(&ring);
	index_users(us);
}

static const struct user *find_cached_user(const struct users *us,
					   enum users_by by, const char *word)
{
	const struct user wanted = { .name = word, .access_key = word };
	const struct user *key = &wanted;
	struct user **found = us->n ? bsearch(&key, us->sorted[by], us->n,
					      sizeof(void *), compare_by[by])
				    : NULL;

	return found ? *found : NULL;
}

static const struct user *copy_for(struct api_request *req,
				   const struct user *u)
{
	return cached_user_bind(
		api_request_own(req, mem_copy(u, sizeof(struct cached_user))));
}

/* ---- polling the master ---- */

static void reload_users(struct users *us);

static void on_poll_timer(struct timer *t)
{
	reload_users(container_of(t, struct users, poll_timer));
}

static void on_users(struct cluster_call *call, int code, const void *reply)
{
	struct users *us = container_of(call, struct users, call);
	const struct users_reply *r = reply;
	struct list *link;

	if (!code && r->change != us->change)
		take_users(us, r);
	/* After an error, fail the queued requests too, so that none of them
	 * waits for two timeouts. */
	while (code && (link = list_pop_front(&us->waiting)))
		list_push_back(&us->waiting_current, link);
	while ((link = list_pop_front(&us->waiting_current))) {
		const struct users_waiter *w =
			list_entry(link, struct users_waiter, link);

		if (code)
			w->request->err = call->err;
		w->resume(w, code);
		api_request_release(w->request);
	}
	us->in_flight = false;
	if (!list_empty(&us->waiting))
		reload_users(us);
	else if (code != -ECANCELED)
		loop_timer_start(us->api->loop, &us->poll_timer, POLL_MS,
				 on_poll_timer);
}

static void reload_users(struct users *us)
{
	if (us->in_flight)
		return;
	us->in_flight = true;
	loop_timer_stop(&us->poll_timer);
	list_take(&us->waiting_current, &us->waiting);
	client_run(us->api->client, &us->call, client_users(us->change),
		   on_users);
}

/* The strings in `wish` must be valid as long as its request. */
static void wait_for_master(const struct users_waiter *prototype)
{
	struct api_request *req = prototype->request;
	struct users_waiter *w =
		api_request_own(req, mem_copy(prototype, sizeof(*w)));

	api_request_hold(req);
	list_push_back(&req->api->users->waiting, &w->link);
	reload_users(req->api->users);
}

struct users *users_new(struct api *api)
{
	struct users *us = mem_alloc(sizeof(*us));

	us->api = api;
	us->host = host_names_new(api->loop, api->pool);
	map_init(&us->digits);
	for (int kind = 0; kind < HOST_KINDS; kind++)
		map_init(&us->named[kind]);
	list_init(&us->poll_timer.link);
	list_init(&us->waiting);
	list_init(&us->waiting_current);
	reload_users(us);
	return us;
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
	const struct user *u =
		find_cached_user(req->api->users, w->by, w->word);

	if (!u && !code && w->by == USERS_BY_KEY)
		code = err_set(&req->err, -ENOENT,
			       "no user has that access key");
	else if (!u && !code)
		code = err_set(&req->err, -ENOENT,
			       "there is no user %s: create it with `acached "
			       "admin user add %s`",
			       w->word, w->word);
	w->found(req, code, code ? NULL : copy_for(req, u));
}

void users_find(struct api_request *req, enum users_by by, const char *word,
		users_fn done)
{
	const struct user *u = find_cached_user(req->api->users, by, word);

	if (u)
		done(req, 0, copy_for(req, u));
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
	const struct users *us = w->request->api->users;
	const struct user *u = find_cached_user(us, USERS_BY_NAME, w->word);

	return u ? u : find_cached_user(us, USERS_BY_KEY, w->word);
}

/* Checks the secret against the cached users, and sets req->user. */
static int verify_basic(const struct users_waiter *w)
{
	struct api_request *req = w->request;
	const struct user *u = claimed_user(w);

	if (!u || strlen(w->secret) != strlen(u->secret) ||
	    !secret_equal(u->secret, w->secret, strlen(u->secret)))
		return err_set(&req->err, -EKEYREJECTED,
			       "wrong user name or secret");
	req->user = copy_for(req, u);
	req->err = (struct err){ 0 };
	attempts_note_success(req, w->word);
	return 0;
}

static void finish_basic_auth(const struct users_waiter *w, int code)
{
	struct api_request *req = w->request;

	if (!code && !w->counted)
		code = attempts_check(req, w->word);
	if (!code)
		code = verify_basic(w);
	if (code == -EKEYREJECTED) {
		if (attempts_check_source(req))
			code = ERR_THROTTLED;
		if (!w->counted)
			attempts_note_failure(req, w->word);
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
	rv = attempts_check(req, w.word);
	if (rv || !verify_basic(&w)) {
		done(req, rv);
		return;
	}
	/* The user may be new, or have new keys since the last poll.  If its
	 * secret was compared, that counts now, because the delay alone tells
	 * the client that the guess was wrong. */
	w.counted = claimed_user(&w) != NULL;
	if (w.counted)
		attempts_note_failure(req, w.word);
	wait_for_master(&w);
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
	/* A cluster key cannot be guessed, so the right one always passes. */
	if (!is_cluster_key(req->api, word)) {
		if (attempts_check(req, holder.name))
			return ERR_THROTTLED;
		attempts_note_failure(req, holder.name);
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
	struct users *us = container_of(t, struct users, forget);
	const struct map_slot *slot;

	for (size_t at = 0; (slot = map_next(&us->digits, &at));)
		free(slot->value);
	map_close(&us->digits);
	map_init(&us->digits);
}

static const char *name_of(struct users *us, enum host_kind kind, uint32_t id)
{
	const struct user *u = map_get(&us->named[kind], id);
	const char *name = u ? u->name : host_name_of(us->host, kind, id);

	if (name)
		return name;
	if (!us->digits.used)
		loop_post(us->api->loop, &us->forget, on_forget);
	if (!map_get(&us->digits, id))
		map_put(&us->digits, id, mem_printf("%u", id));
	return map_get(&us->digits, id);
}

static bool id_of(struct users *us, enum host_kind kind, const char *name,
		  uint32_t *id)
{
	const struct user *u = find_cached_user(us, USERS_BY_NAME, name);
	unsigned long long number;
	char *end;

	if (u && (kind == HOST_ACCOUNT || u->gid == u->uid)) {
		*id = u->uid;
		return true;
	}
	if (host_id_of(us->host, kind, name, id))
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
