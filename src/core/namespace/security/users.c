/*
 * Stores the gateways' user accounts and delegation tokens in the namespace,
 * and applies the `user` and `token` journal records.
 *
 * Users form a list in order of creation.  Each has a list of tokens, newest
 * first.  Expired tokens are freed when their user is issued a new one.
 */

#include "core/namespace/security/users.h"

#include <errno.h>
#include <stdckdint.h>
#include <string.h>

#include "core/namespace/tree/tree.h"

struct user_table {
	uint64_t change; /* image.applied at the last change of a user */
	uint64_t last_token;
	uint32_t first, n; /* struct stored_user */
	uint32_t last_uid; /* the last assigned uid; none is reused */
	uint32_t pad;
};

/* Followed by the groups, the name, the access key and the encrypted secret. */
struct stored_user {
	uint64_t keyed_ms;
	uint32_t next;
	uint32_t tokens, n_tokens; /* struct stored_token */
	uint32_t uid, gid, rights;
	uint16_t n_groups, name_len, key_len, sealed_len;
	uint32_t groups[];
};

struct stored_token {
	uint64_t number, expires_ms;
	uint32_t next, pad;
};

#define ACCOUNT_SPACE 1024 /* enough for any account plus the table */

static struct user_table *table_of(const struct namespace *ns)
{
	return ns->image->users ? at_ref(ns, ns->image->users) : NULL;
}

static size_t account_size(const struct user_info *u)
{
	return sizeof(struct stored_user) + u->groups.n * sizeof(uint32_t) +
	       u->name.len + u->access_key.len + u->sealed.len;
}

static struct user_info account_view(const struct stored_user *a)
{
	const char *name = (const char *)(a->groups + a->n_groups);

	return (struct user_info){
		.name = { name, a->name_len },
		.uid = a->uid,
		.gid = a->gid,
		.groups = { a->groups, a->n_groups },
		.rights = a->rights,
		.access_key = { name + a->name_len, a->key_len },
		.sealed = { name + a->name_len + a->key_len, a->sealed_len },
		.keyed_ms = a->keyed_ms,
	};
}

static uint32_t account_new(struct namespace *ns, const struct user_info *u)
{
	const uint32_t ref = arena_alloc(&ns->arena, account_size(u));
	struct stored_user *a = at_ref(ns, ref);
	char *name = (char *)(a->groups + u->groups.n);

	a->keyed_ms = u->keyed_ms;
	a->uid = u->uid;
	a->gid = u->gid;
	a->rights = u->rights;
	a->n_groups = (uint16_t)u->groups.n;
	a->name_len = (uint16_t)u->name.len;
	a->key_len = (uint16_t)u->access_key.len;
	a->sealed_len = (uint16_t)u->sealed.len;
	for (size_t i = 0; i < u->groups.n; i++)
		a->groups[i] = u->groups.at[i];
	memcpy(name, u->name.ptr, a->name_len);
	memcpy(name + a->name_len, u->access_key.ptr, a->key_len);
	memcpy(name + a->name_len + a->key_len, u->sealed.ptr, a->sealed_len);
	return ref;
}

/* Wipes the account, so that no later checkpoint has its encrypted secret. */
static void account_free(struct namespace *ns, uint32_t ref)
{
	const struct user_info u = account_view(at_ref(ns, ref));

	memset(at_ref(ns, ref), 0, account_size(&u));
	arena_free(&ns->arena, ref, account_size(&u));
}

/* Returns the link to that user, or the 0 that ends the list. */
static uint32_t *account_link(const struct namespace *ns, schema_str name)
{
	uint32_t *link = &table_of(ns)->first;
	struct user_info u;
	struct stored_user *a;

	for (; *link; link = &a->next) {
		a = at_ref(ns, *link);
		u = account_view(a);
		if (schema_str_same(&u.name, &name))
			break;
	}
	return link;
}

static struct stored_user *account_find(const struct namespace *ns,
					schema_str name)
{
	const uint32_t ref = table_of(ns) ? *account_link(ns, name) : 0;

	return ref ? at_ref(ns, ref) : NULL;
}

/* ---- tokens ---- */

/* Returns the link to that token, or the 0 that ends the list. */
static uint32_t *token_link(const struct namespace *ns, struct stored_user *a,
			    uint64_t number)
{
	uint32_t *link = &a->tokens;
	struct stored_token *t;

	for (; *link; link = &t->next) {
		t = at_ref(ns, *link);
		if (t->number == number)
			break;
	}
	return link;
}

static void token_free(struct namespace *ns, struct stored_user *a,
		       uint32_t *link)
{
	const uint32_t ref = *link;
	const struct stored_token *t = at_ref(ns, ref);

	*link = t->next;
	a->n_tokens--;
	arena_free(&ns->arena, ref, sizeof(*t));
}

/* Frees the tokens that have expired by `time_ms`. */
static void tokens_prune(struct namespace *ns, struct stored_user *a,
			 uint64_t time_ms)
{
	uint32_t *link = &a->tokens;
	struct stored_token *t;

	while (*link) {
		t = at_ref(ns, *link);
		if (t->expires_ms <= time_ms)
			token_free(ns, a, link);
		else
			link = &t->next;
	}
}

static int token_issue(struct namespace *ns, struct stored_user *a,
		       uint64_t expires_ms, struct namespace_result *res)
{
	struct stored_token *t;
	uint32_t ref;

	if (!tree_has_space(ns, sizeof(*t), 0))
		return -ENOSPC;
	tokens_prune(ns, a, ns->now_ms);
	if (a->n_tokens >= USER_TOKENS_MAX)
		return -EDQUOT;
	ref = arena_alloc(&ns->arena, sizeof(*t));
	t = at_ref(ns, ref);
	t->number = res->id = ++table_of(ns)->last_token;
	t->expires_ms = expires_ms;
	t->next = a->tokens;
	a->tokens = ref;
	a->n_tokens++;
	return 0;
}

int token_apply(struct namespace *ns, const struct token_record *r,
		struct namespace_result *res)
{
	struct stored_user *a = account_find(ns, r->user);
	struct stored_token *t;
	uint32_t *link;
	uint64_t expires_ms;

	if (r->deed < TOKEN_ISSUE || r->deed > TOKEN_CANCEL ||
	    ckd_add(&expires_ms, ns->now_ms, r->life_ms))
		return -EINVAL;
	if (!a)
		return -ENOENT;
	if (r->deed == TOKEN_ISSUE)
		return token_issue(ns, a, expires_ms, res);
	link = token_link(ns, a, r->number);
	t = *link ? at_ref(ns, *link) : NULL;
	if (!t || t->expires_ms <= ns->now_ms)
		return -EKEYEXPIRED;
	res->id = r->number;
	if (r->deed == TOKEN_RENEW)
		t->expires_ms = expires_ms;
	else
		token_free(ns, a, link);
	return 0;
}

uint64_t namespace_token(const struct namespace *ns, schema_str user,
			 uint64_t number)
{
	struct stored_user *a = account_find(ns, user);
	const uint32_t ref = a ? *token_link(ns, a, number) : 0;

	return ref ? ((const struct stored_token *)at_ref(ns, ref))->expires_ms
		   : 0;
}

uint64_t namespace_last_token(const struct namespace *ns)
{
	return table_of(ns) ? table_of(ns)->last_token : 0;
}

uint64_t namespace_count_tokens(const struct namespace *ns, uint64_t up_to,
				uint64_t now_ms)
{
	const struct stored_user *a;
	const struct stored_token *t;
	uint64_t n = 0;

	for (uint32_t user = table_of(ns) ? table_of(ns)->first : 0; user;
	     user = a->next) {
		a = at_ref(ns, user);
		for (uint32_t ref = a->tokens; ref; ref = t->next) {
			t = at_ref(ns, ref);
			n += t->number <= up_to && t->expires_ms > now_ms;
		}
	}
	return n;
}

/* ---- users ---- */

/* HTTP Basic authentication accepts a name or an access key, so the two must be
 * unique together. */
static int check_unique(const struct namespace *ns, const struct user_record *r)
{
	const struct user_info *u = &r->user;
	struct user_info other;
	uint32_t place = 0;

	while (namespace_next_user(ns, &place, &other)) {
		if (schema_str_same(&other.name, &u->name))
			continue;
		if (schema_str_same(&other.access_key, &u->name))
			return -EEXIST;
		if ((r->given & USER_GIVEN_KEYS) &&
		    (schema_str_same(&other.access_key, &u->access_key) ||
		     schema_str_same(&other.name, &u->access_key)))
			return -EADDRINUSE;
	}
	return 0;
}

static int check_record(const struct namespace *ns, const struct user_record *r)
{
	const bool known = account_find(ns, r->user.name) != NULL;

	if (r->deed < USER_ADD || r->deed > USER_REMOVE ||
	    user_validate(&r->user, r->given) ||
	    (r->deed == USER_ADD && !(r->given & USER_GIVEN_KEYS)))
		return -EINVAL;
	if (known == (r->deed == USER_ADD))
		return known ? -EEXIST : -ENOENT;
	if (r->deed == USER_REMOVE)
		return 0;
	if (!known && table_of(ns) && table_of(ns)->n >= USERS_MAX)
		return -EUSERS;
	if (!tree_has_space(ns, ACCOUNT_SPACE, 0))
		return -ENOSPC;
	return check_unique(ns, r);
}

static bool number_is_taken(const struct namespace *ns, uint32_t number)
{
	struct user_info u;
	uint32_t place = 0;

	while (namespace_next_user(ns, &place, &u))
		if (u.uid == number || u.gid == number)
			return true;
	return false;
}

/* Returns the defaults for the fields of a new user that the record omits. */
static struct user_info user_defaults(struct namespace *ns,
				      const struct user_record *r)
{
	struct user_table *t = table_of(ns);
	uint32_t uid = r->user.uid;

	if (!(r->given & USER_GIVEN_UID))
		do
			uid = ++t->last_uid;
		while (number_is_taken(ns, uid));
	return (struct user_info){ .name = r->user.name,
				   .uid = uid,
				   .gid = uid,
				   .rights = USER_READ | USER_WRITE };
}

static struct user_info user_changed(struct user_info u,
				     const struct user_record *r,
				     uint64_t time_ms)
{
	if (r->given & USER_GIVEN_UID)
		u.uid = r->user.uid;
	if (r->given & USER_GIVEN_GID)
		u.gid = r->user.gid;
	if (r->given & USER_GIVEN_GROUPS)
		u.groups = r->user.groups;
	if (r->given & USER_GIVEN_RIGHTS)
		u.rights = r->user.rights;
	if (r->given & USER_GIVEN_KEYS) {
		u.access_key = r->user.access_key;
		u.sealed = r->user.sealed;
		u.keyed_ms = time_ms;
	}
	return u;
}

/* Changes or removes the user that `link` refers to. */
static void account_replace(struct namespace *ns, uint32_t *link,
			    const struct user_record *r)
{
	const uint32_t ref = *link;
	struct stored_user *old = at_ref(ns, ref), *a;
	struct user_info u;

	if (r->deed == USER_REMOVE || (r->given & USER_GIVEN_KEYS))
		tokens_prune(ns, old, UINT64_MAX);
	if (r->deed == USER_REMOVE) {
		*link = old->next;
		table_of(ns)->n--;
	} else {
		u = user_changed(account_view(old), r, ns->now_ms);
		*link = account_new(ns, &u);
		a = at_ref(ns, *link);
		a->next = old->next;
		a->tokens = old->tokens;
		a->n_tokens = old->n_tokens;
	}
	account_free(ns, ref);
}

int user_apply(struct namespace *ns, const struct user_record *r)
{
	const int rv = check_record(ns, r);
	struct image *im = ns->image;
	struct user_info u;
	uint32_t *link;

	if (rv)
		return rv;
	if (!im->users) {
		im->users = arena_alloc(&ns->arena, sizeof(struct user_table));
		if (im->version < TREE_USERS)
			im->version = TREE_USERS;
		table_of(ns)->last_uid = USER_FIRST_UID - 1;
	}
	link = account_link(ns, r->user.name);
	if (*link) {
		account_replace(ns, link, r);
	} else {
		u = user_changed(user_defaults(ns, r), r, ns->now_ms);
		*link = account_new(ns, &u);
		table_of(ns)->n++;
	}
	table_of(ns)->change = im->applied;
	return 0;
}

uint64_t namespace_users_change(const struct namespace *ns)
{
	return table_of(ns) ? table_of(ns)->change : 0;
}

bool namespace_next_user(const struct namespace *ns, uint32_t *place,
			 struct user_info *out)
{
	if (*place)
		*place = ((const struct stored_user *)at_ref(ns, *place))->next;
	else if (table_of(ns))
		*place = table_of(ns)->first;
	if (*place)
		*out = account_view(at_ref(ns, *place));
	return *place != 0;
}

bool namespace_user(const struct namespace *ns, schema_str name,
		    struct user_info *out)
{
	const struct stored_user *a = account_find(ns, name);

	if (a)
		*out = account_view(a);
	return a != NULL;
}

uint64_t check_users(const struct namespace *ns,
		     void (*found)(void *owner, const char *what, uint64_t id),
		     void *owner)
{
	const struct user_table *table = table_of(ns);
	uint64_t bytes = arena_round(sizeof(*table));
	uint32_t place = 0, n = 0, n_tokens, ref;
	const struct stored_user *a;
	const struct stored_token *t;
	struct user_info u;

	if (!table)
		return 0;
	for (; namespace_next_user(ns, &place, &u); n++) {
		a = at_ref(ns, place);
		if (user_validate(&u, UINT32_MAX))
			found(owner, "a user account is malformed", 0);
		for (n_tokens = 0, ref = a->tokens; ref; ref = t->next) {
			t = at_ref(ns, ref);
			n_tokens++;
		}
		if (n_tokens != a->n_tokens)
			found(owner, "a user's token count is wrong", 0);
		bytes += arena_round(account_size(&u)) +
			 n_tokens * arena_round(sizeof(*t));
	}
	if (n != table->n)
		found(owner, "the count of users is wrong", 0);
	return bytes;
}
