/*
 * Stores which cluster key and CA are active and which are retired, and applies
 * the `keys` and `reseal` journal records.
 */

#include "core/namespace/security/keys.h"

#include <errno.h>
#include <string.h>

#include "core/namespace/persist/written.h"
#include "core/namespace/security/subjects.h"
#include "core/namespace/security/users.h"

#define SECRET_BATCH 500 /* mounts or subjects */

struct key_table {
	uint64_t change; /* image.applied at the last change */
	uint64_t key, authority;
	uint64_t old_key, old_authority; /* that these two replaced */
	uint64_t last_token;             /* when `key` was activated */
	uint64_t n_retired;
	uint64_t retired[KEYS_RETIRED_MAX]; /* oldest first */
};

static struct key_table *key_table_of(const struct namespace *ns)
{
	const uint32_t ref =
		ns->image->writing ? writing_of(ns)->upgraded.keys : 0;

	return ref ? at_ref(ns, ref) : NULL;
}

static bool key_table_has_retired(const struct key_table *t, uint64_t id)
{
	for (uint64_t i = 0; t && i < t->n_retired; i++)
		if (t->retired[i] == id)
			return true;
	return false;
}

static void key_table_retire(struct key_table *t, uint64_t id)
{
	if (key_table_has_retired(t, id))
		return;
	if (t->n_retired == KEYS_RETIRED_MAX)
		memmove(t->retired, t->retired + 1,
			--t->n_retired * sizeof(*t->retired));
	t->retired[t->n_retired++] = id;
}

/* A retirement names the active key and CA that its checks were made for.  It
 * fails if another activation has come between. */
static int keys_check_record(const struct key_table *t,
			     const struct keys_record *r)
{
	if (!r->key || !r->authority)
		return -EINVAL;
	for (size_t i = 0; i < r->retire.n; i++)
		if (!r->retire.at[i] || r->retire.at[i] == r->key ||
		    r->retire.at[i] == r->authority)
			return -EINVAL;
	if (key_table_has_retired(t, r->key) ||
	    key_table_has_retired(t, r->authority))
		return -EBUSY;
	if (r->retire.n &&
	    (!t || t->key != r->key || t->authority != r->authority))
		return -EBUSY;
	return 0;
}

int keys_apply(struct namespace *ns, const struct keys_record *r)
{
	struct key_table *t = key_table_of(ns);
	const int rv = keys_check_record(t, r);

	if (rv)
		return rv;
	if (!t) {
		if (!tree_has_space(ns, sizeof(*t), 0))
			return -ENOSPC;
		writing_of(ns)->upgraded.keys =
			arena_alloc(&ns->arena, sizeof(*t));
		t = key_table_of(ns);
	}
	if (r->old_key && t->key != r->key) {
		t->old_key = r->old_key;
		t->last_token = namespace_last_token(ns);
	}
	if (r->old_authority)
		t->old_authority = r->old_authority;
	t->key = r->key;
	t->authority = r->authority;
	for (size_t i = 0; i < r->retire.n; i++)
		key_table_retire(t, r->retire.at[i]);
	t->change = ns->image->applied;
	return 0;
}

/* ---- secrets ---- */

/* The new value has the length of the old one, so it takes its place. */
static bool secret_replace(schema_bytes stored, const struct reseal_record *r)
{
	if (stored.len != r->sealed.len ||
	    memcmp(stored.ptr, r->was.ptr, r->was.len) != 0)
		return false;
	memcpy((void *)(uintptr_t)stored.ptr, r->sealed.ptr, stored.len);
	return true;
}

static bool secret_replace_option(struct namespace *ns,
				  const struct reseal_record *r)
{
	struct mount_option option;
	struct mount_view mount;

	if (r->id > UINT32_MAX || namespace_mount(ns, (uint32_t)r->id, &mount))
		return false;
	for (uint32_t i = 0; i < mount.n_options; i++) {
		namespace_mount_option(ns, mount.id, i, &option);
		if (schema_str_same(&option.key, &r->name) &&
		    secret_replace(option.sealed, r))
			return true;
	}
	return false;
}

int reseal_apply(struct namespace *ns, const struct reseal_record *r)
{
	struct subject_view subject;
	struct user_info user;
	bool replaced;

	if (!r->was.len || r->was.len > r->sealed.len)
		return -EINVAL;
	switch (r->owner) {
	case SECRET_OF_MOUNT:
		replaced = secret_replace_option(ns, r);
		break;
	case SECRET_OF_USER:
		replaced = namespace_user(ns, r->name, &user) &&
			   secret_replace(user.sealed, r);
		break;
	case SECRET_OF_TOKEN:
		replaced = namespace_subject(ns, r->id, &subject) &&
			   secret_replace(subject.sealed, r);
		break;
	default:
		return -EINVAL;
	}
	return replaced ? 0 : -ENOENT;
}

typedef void (*secret_fn)(void *arg, const struct reseal_record *secret);

/* These three return whether there are more secrets of their kind. */

static bool secrets_of_mounts(const struct namespace *ns, uint64_t *after,
			      secret_fn each, void *arg)
{
	struct reseal_record secret = { .owner = SECRET_OF_MOUNT };
	struct mount_option option;
	struct mount_view mount;

	for (unsigned n = 0; n < SECRET_BATCH; n++) {
		if (namespace_next_mount(ns, (uint32_t)*after, &mount))
			return false;
		secret.id = *after = mount.id;
		for (uint32_t i = 0; i < mount.n_options; i++) {
			namespace_mount_option(ns, mount.id, i, &option);
			secret.name = option.key;
			secret.sealed = option.sealed;
			if (secret.sealed.len)
				each(arg, &secret);
		}
	}
	return true;
}

static bool secrets_of_users(const struct namespace *ns, secret_fn each,
			     void *arg)
{
	struct user_info user;
	uint32_t place = 0;

	while (namespace_next_user(ns, &place, &user))
		each(arg, &(struct reseal_record){ .owner = SECRET_OF_USER,
						   .name = user.name,
						   .sealed = user.sealed });
	return false;
}

static bool secrets_of_tokens(const struct namespace *ns, uint64_t *after,
			      secret_fn each, void *arg)
{
	struct reseal_record secret = { .owner = SECRET_OF_TOKEN };
	struct subject_view subject;

	for (unsigned n = 0; n < SECRET_BATCH; n++) {
		if (!namespace_next_subject(ns, *after, &subject))
			return false;
		secret.id = *after = subject.info.id;
		secret.sealed = subject.sealed;
		if (secret.sealed.len)
			each(arg, &secret);
	}
	return true;
}

bool namespace_each_secret(const struct namespace *ns,
			   struct secret_cursor *cursor, secret_fn each,
			   void *arg)
{
	switch (cursor->owner) {
	case SECRET_OF_MOUNT:
		if (!secrets_of_mounts(ns, &cursor->after, each, arg))
			*cursor = (struct secret_cursor){ SECRET_OF_USER, 0 };
		return true;
	case SECRET_OF_USER:
		if (!secrets_of_users(ns, each, arg))
			*cursor = (struct secret_cursor){ SECRET_OF_TOKEN, 0 };
		return true;
	case SECRET_OF_TOKEN:
		return secrets_of_tokens(ns, &cursor->after, each, arg);
	}
	return false;
}

/* ---- queries ---- */

struct key_rotation namespace_key_rotation(const struct namespace *ns)
{
	const struct key_table *t = key_table_of(ns);

	if (!t)
		return (struct key_rotation){ 0 };
	return (struct key_rotation){ .key = t->key,
				      .authority = t->authority,
				      .retired = { t->retired, t->n_retired } };
}

uint64_t namespace_replaced_key(const struct namespace *ns, bool authority)
{
	const struct key_table *t = key_table_of(ns);
	const uint64_t id = !t ? 0 : authority ? t->old_authority : t->old_key;

	return key_table_has_retired(t, id) ? 0 : id;
}

uint64_t namespace_keys_change(const struct namespace *ns)
{
	return key_table_of(ns) ? key_table_of(ns)->change : 0;
}

uint64_t namespace_tokens_of_old_keys(const struct namespace *ns,
				      uint64_t now_ms)
{
	const struct key_table *t = key_table_of(ns);

	return t ? namespace_count_tokens(ns, t->last_token, now_ms) : 0;
}

uint64_t check_keys(const struct namespace *ns,
		    void (*found)(void *owner, const char *what, uint64_t id),
		    void *owner)
{
	const struct key_table *t = key_table_of(ns);

	if (!t)
		return 0;
	if (t->n_retired > KEYS_RETIRED_MAX || key_table_has_retired(t, t->key))
		found(owner, "the list of retired keys is wrong", 0);
	return arena_round(sizeof(*t));
}
