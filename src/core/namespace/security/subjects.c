/*
 * Stores join tokens and identities in the namespace, and applies the
 * `join_token`, `enroll`, `revoke` and `tls_policy` journal records.
 *
 * Subjects are in buckets by the high bits of their ids, and sorted within each
 * bucket, so they can be listed in the order of their ids.  A token outlives
 * its identities.  Revoking it frees them, because their certificates name it.
 */

#include "core/namespace/security/subjects.h"

#include <errno.h>
#include <stdckdint.h>
#include <string.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "core/namespace/persist/written.h"

#define BUCKET_BITS     12
#define SUBJECT_BUCKETS (1U << BUCKET_BITS)
#define WRITABLE_MARK   '+'
#define SEALED_MAX      128
#define PRUNE_MS        (UINT64_C(3600) * 1000)
#define SUBJECT_SPACE   (32U << 10) /* enough for any subject plus the table */

struct subject_table {
	uint64_t change; /* see namespace_trust_change() */
	uint64_t pruned_ms;
	uint32_t n_tokens, n_identities;
	uint32_t tls_required, pad;
	uint32_t bucket[SUBJECT_BUCKETS];
};

/* What a token may do beyond its role. */
enum subject_extra { EXTRA_NONE, EXTRA_PROVISIONER, EXTRA_GATEWAY };

/* `bytes` has the name, the encrypted secret, and each path followed by a NUL.
 * WRITABLE_MARK precedes each path that is in subject_info.writable.
 * An identity has only a name; its rights are in its token. */
struct stored_subject {
	uint64_t id, token;
	uint64_t created_ms, expires_ms, used_ms, revoked_ms, kept_ms;
	uint32_t next;
	uint32_t identities, worker;
	uint16_t paths_len;
	uint8_t name_len, sealed_len;
	uint32_t role;
	uint16_t read_only;
	uint16_t extra; /* enum subject_extra */
	char bytes[];
};

static struct subject_table *table_of(const struct namespace *ns)
{
	const uint32_t ref =
		ns->image->writing ? writing_of(ns)->upgraded.subjects : 0;

	return ref ? at_ref(ns, ref) : NULL;
}

static struct subject_table *table_need(struct namespace *ns)
{
	if (!table_of(ns))
		writing_of(ns)->upgraded.subjects =
			arena_alloc(&ns->arena, sizeof(struct subject_table));
	return table_of(ns);
}

static uint32_t bucket_of(uint64_t id)
{
	return (uint32_t)(id >> (64 - BUCKET_BITS));
}

/* Returns the link to the first subject in the bucket of `id` whose id is not
 * below it. */
static uint32_t *subject_link(const struct namespace *ns, uint64_t id)
{
	uint32_t *link = &table_of(ns)->bucket[bucket_of(id)];
	struct stored_subject *s;

	for (; *link; link = &s->next) {
		s = at_ref(ns, *link);
		if (s->id >= id)
			break;
	}
	return link;
}

static struct stored_subject *subject_after(const struct namespace *ns,
					    uint64_t after)
{
	const struct subject_table *t = table_of(ns);
	uint32_t ref;

	if (!t || after == UINT64_MAX)
		return NULL;
	ref = *subject_link(ns, after + 1);
	for (uint32_t b = bucket_of(after + 1) + 1; !ref && b < SUBJECT_BUCKETS;
	     b++)
		ref = t->bucket[b];
	return ref ? at_ref(ns, ref) : NULL;
}

static struct stored_subject *subject_find(const struct namespace *ns,
					   uint64_t id)
{
	const uint32_t ref = table_of(ns) ? *subject_link(ns, id) : 0;
	struct stored_subject *s = ref ? at_ref(ns, ref) : NULL;

	return s && s->id == id ? s : NULL;
}

static size_t subject_size(const struct stored_subject *s)
{
	return sizeof(*s) + s->name_len + s->sealed_len + s->paths_len;
}

static char *append(char *to, const void *from, size_t len)
{
	if (len)
		memcpy(to, from, len);
	return to + len;
}

/* Stores the id, token, name and rights of a valid `info`. */
static struct stored_subject *subject_add(struct namespace *ns,
					  const struct subject_info *info,
					  schema_bytes sealed)
{
	struct subject_table *t = table_need(ns);
	uint32_t *link = subject_link(ns, info->id);
	struct stored_subject *s, head = {
		.id = info->id,
		.token = info->token,
		.created_ms = ns->now_ms,
		.next = *link,
		.name_len = (uint8_t)info->name.len,
		.sealed_len = (uint8_t)sealed.len,
		.role = info->role,
		.read_only = info->read_only,
		.extra = info->provisioner ? EXTRA_PROVISIONER
			 : info->gateway   ? EXTRA_GATEWAY
					   : EXTRA_NONE,
	};
	char *to;

	for (size_t i = 0; i < info->paths.n; i++)
		head.paths_len += (uint16_t)(info->paths.at[i].len + 1 +
					     (info->writable >> i & 1));
	*link = arena_alloc(&ns->arena, subject_size(&head));
	s = at_ref(ns, *link);
	*s = head;
	to = append(s->bytes, info->name.ptr, info->name.len);
	to = append(to, sealed.ptr, sealed.len);
	for (size_t i = 0; i < info->paths.n; i++) {
		if (info->writable >> i & 1)
			*to++ = WRITABLE_MARK;
		to = append(to, info->paths.at[i].ptr, info->paths.at[i].len) +
		     1;
	}
	if (s->token) {
		subject_find(ns, s->token)->identities++;
		t->n_identities++;
	} else {
		t->n_tokens++;
	}
	return s;
}

static void subject_free(struct namespace *ns, struct stored_subject *s)
{
	uint32_t *link = subject_link(ns, s->id);
	const size_t size = subject_size(s);
	const uint32_t ref = *link;

	assert(s->identities == 0);
	if (s->token) {
		subject_find(ns, s->token)->identities--;
		table_of(ns)->n_identities--;
	} else {
		table_of(ns)->n_tokens--;
	}
	*link = s->next;
	memset(s, 0, size);
	arena_free(&ns->arena, ref, size);
}

/* ---- forgetting ---- */

static uint64_t add_ms(uint64_t a, uint64_t b)
{
	uint64_t sum;

	return ckd_add(&sum, a, b) ? UINT64_MAX : sum;
}

/* Keeps the subject while a certificate that is issued now can be accepted. */
static void subject_keep(const struct namespace *ns, struct stored_subject *s,
			 uint64_t valid_ms)
{
	const uint64_t until_ms =
		add_ms(add_ms(ns->now_ms, valid_ms), SUBJECT_MARGIN_MS);

	if (s->kept_ms < until_ms)
		s->kept_ms = until_ms;
}

static bool subject_is_dead(const struct stored_subject *s, uint64_t now_ms)
{
	if (s->kept_ms > now_ms || s->identities)
		return false;
	return s->token || s->revoked_ms ||
	       (s->expires_ms &&
		add_ms(s->expires_ms, SUBJECT_MARGIN_MS) <= now_ms);
}

/* Frees dead subjects, at most once in PRUNE_MS. */
static void subjects_prune(struct namespace *ns)
{
	struct subject_table *t = table_of(ns);
	struct stored_subject *s;

	if (!t || ns->now_ms - t->pruned_ms < PRUNE_MS)
		return;
	t->pruned_ms = ns->now_ms;
	/* The second pass frees tokens whose last identity the first freed. */
	for (int pass = 0; pass < 2; pass++)
		for (uint64_t id = 0; (s = subject_after(ns, id));) {
			id = s->id;
			if (subject_is_dead(s, ns->now_ms))
				subject_free(ns, s);
		}
}

/* ---- records ---- */

int join_token_apply(struct namespace *ns, const struct join_token_record *r,
		     struct namespace_result *res)
{
	const struct subject_info *info = &r->subject;
	struct stored_subject *s;

	if (!info->id || info->token || subject_validate_token(info) ||
	    !r->sealed.len || r->sealed.len > SEALED_MAX)
		return -EINVAL;
	if (subject_is_scoped(info) && !namespace_requires_tls(ns))
		return -EPERM;
	subjects_prune(ns);
	if (subject_find(ns, info->id))
		return -EEXIST;
	if (table_of(ns) && table_of(ns)->n_tokens >= TOKENS_MAX)
		return -EDQUOT;
	if (!tree_has_space(ns, SUBJECT_SPACE, 0))
		return -ENOSPC;
	s = subject_add(ns, info, r->sealed);
	s->expires_ms = r->ttl_ms ? add_ms(ns->now_ms, r->ttl_ms) : 0;
	res->id = s->id;
	return 0;
}

static int identity_add(struct namespace *ns, const struct enroll_record *r,
			const struct stored_subject *token)
{
	const struct subject_info info = { .id = r->identity,
					   .token = r->token,
					   .name = r->name };
	const uint32_t reserved =
		token->role == PRINCIPAL_WORKER ? 0 : WORKER_IDENTITIES;

	if (!r->identity || !subject_name_ok(r->name))
		return -EINVAL;
	if (token->expires_ms && token->expires_ms <= ns->now_ms)
		return -EKEYEXPIRED;
	if (token->identities >= TOKEN_IDENTITIES_MAX)
		return -EDQUOT;
	if (table_of(ns)->n_identities >= IDENTITIES_MAX - reserved)
		return -EUSERS;
	if (!tree_has_space(ns, SUBJECT_SPACE, 0))
		return -ENOSPC;
	subject_add(ns, &info, (schema_bytes){ 0 });
	return 0;
}

/* A worker that has joined again no longer belongs to its earlier identity. */
static void identity_set_worker(struct namespace *ns,
				struct stored_subject *identity,
				uint32_t worker)
{
	for (struct stored_subject *s = subject_after(ns, 0); s;
	     s = subject_after(ns, s->id))
		if (s->worker == worker)
			s->worker = 0;
	identity->worker = worker;
}

static int enroll_use(struct namespace *ns, const struct enroll_record *r)
{
	struct stored_subject *token = subject_find(ns, r->token), *identity;
	int rv;

	if (!token || token->token)
		return -ENOENT;
	if (token->revoked_ms)
		return -EKEYREVOKED;
	if (r->join && !subject_find(ns, r->identity)) {
		rv = identity_add(ns, r, token);
		if (rv)
			return rv;
	}
	if (r->identity) {
		identity = subject_find(ns, r->identity);
		if (!identity || identity->token != r->token)
			return -ENOENT;
		if (identity->revoked_ms)
			return -EKEYREVOKED;
		if (r->worker)
			identity_set_worker(ns, identity, r->worker);
		identity->used_ms = ns->now_ms;
		subject_keep(ns, identity, r->valid_ms);
	}
	token->used_ms = ns->now_ms;
	subject_keep(ns, token, r->valid_ms);
	return 0;
}

/* Prunes afterwards, so that a subject that has just been used stays. */
int enroll_apply(struct namespace *ns, const struct enroll_record *r)
{
	const int rv = enroll_use(ns, r);

	subjects_prune(ns);
	return rv;
}

int revoke_apply(struct namespace *ns, const struct revoke_record *r)
{
	struct stored_subject *s = subject_find(ns, r->id), *other;

	if (!s)
		return -ENOENT;
	if (s->revoked_ms)
		return 0;
	s->revoked_ms = ns->now_ms ? ns->now_ms : 1;
	subject_keep(ns, s, r->valid_ms);
	for (uint64_t id = 0; s->identities;) {
		other = subject_after(ns, id);
		id = other->id;
		if (other->token != s->id)
			continue;
		if (s->kept_ms < other->kept_ms)
			s->kept_ms = other->kept_ms;
		subject_free(ns, other);
	}
	table_of(ns)->change = ns->image->applied;
	subjects_prune(ns);
	return 0;
}

int tls_policy_apply(struct namespace *ns, const struct tls_policy_record *r,
		     struct namespace_result *res)
{
	struct subject_table *t;

	if (r->required == namespace_requires_tls(ns))
		return 0;
	if (!table_of(ns) && !tree_has_space(ns, SUBJECT_SPACE, 0))
		return -ENOSPC;
	subjects_prune(ns);
	for (const struct stored_subject *s = subject_after(ns, 0);
	     s && !r->required; s = subject_after(ns, s->id))
		if ((s->paths_len || s->read_only) && !s->revoked_ms) {
			res->id = s->id;
			return -EBUSY;
		}
	t = table_need(ns);
	t->tls_required = r->required;
	t->change = ns->image->applied;
	return 0;
}

/* ---- queries ---- */

static bool subject_get_view(const struct namespace *ns,
			     const struct stored_subject *s,
			     struct subject_view *out)
{
	const struct stored_subject *token;
	const char *path, *end;

	if (!s)
		return false;
	token = s->token ? subject_find(ns, s->token) : s;
	out->info = (struct subject_info){
		.id = s->id,
		.token = s->token,
		.role = token->role,
		.name = { s->bytes, s->name_len },
		.paths.at = out->paths,
		.read_only = token->read_only,
		.created_ms = s->created_ms,
		.expires_ms = s->expires_ms,
		.used_ms = s->used_ms,
		.revoked_ms = s->revoked_ms,
		.identities = s->identities,
		.worker = s->worker,
		.provisioner = token->extra == EXTRA_PROVISIONER,
		.gateway = token->extra == EXTRA_GATEWAY,
	};
	out->sealed = (schema_bytes){ s->bytes + s->name_len, s->sealed_len };
	out->kept_ms = s->kept_ms;
	path = token->bytes + token->name_len + token->sealed_len;
	for (end = path + token->paths_len; path < end;
	     path += strlen(path) + 1) {
		if (*path == WRITABLE_MARK) {
			out->info.writable |= 1U << out->info.paths.n;
			path++;
		}
		out->paths[out->info.paths.n++] =
			(schema_bytes){ path, strlen(path) };
	}
	return true;
}

bool namespace_subject(const struct namespace *ns, uint64_t id,
		       struct subject_view *out)
{
	return subject_get_view(ns, subject_find(ns, id), out);
}

bool namespace_next_subject(const struct namespace *ns, uint64_t after,
			    struct subject_view *out)
{
	return subject_get_view(ns, subject_after(ns, after), out);
}

void namespace_each_revoked(const struct namespace *ns,
			    void (*each)(void *owner, uint64_t id), void *owner)
{
	for (const struct stored_subject *s = subject_after(ns, 0); s;
	     s = subject_after(ns, s->id))
		if (s->revoked_ms)
			each(owner, s->id);
}

bool namespace_requires_tls(const struct namespace *ns)
{
	return table_of(ns) && table_of(ns)->tls_required;
}

uint64_t namespace_trust_change(const struct namespace *ns)
{
	return table_of(ns) ? table_of(ns)->change : 0;
}

uint64_t user_subject_id(const struct user_info *u)
{
	const uint64_t seed =
		XXH3_64bits_withSeed(u->name.ptr, u->name.len, u->keyed_ms);

	return XXH3_64bits_withSeed(u->access_key.ptr, u->access_key.len,
				    seed) |
	       1;
}

uint64_t check_subjects(const struct namespace *ns,
			void (*found)(void *owner, const char *what,
				      uint64_t id),
			void *owner)
{
	const struct subject_table *t = table_of(ns);
	uint64_t bytes = arena_round(sizeof(*t));
	uint32_t tokens = 0, identities = 0, counted = 0;
	const struct stored_subject *token;
	struct subject_view v;

	if (!t)
		return 0;
	for (const struct stored_subject *s = subject_after(ns, 0); s;
	     s = subject_after(ns, s->id)) {
		token = s->token ? subject_find(ns, s->token) : s;
		if (!token || token->token)
			found(owner, "an identity has no token", 0);
		else if (subject_get_view(ns, s, &v) &&
			 subject_validate_token(&v.info))
			found(owner, "a token or identity is malformed", 0);
		tokens += !s->token;
		identities += !!s->token;
		counted += s->identities;
		bytes += arena_round(subject_size(s));
	}
	if (tokens != t->n_tokens)
		found(owner, "the count of tokens is wrong", 0);
	if (identities != t->n_identities || identities != counted)
		found(owner, "the count of identities is wrong", 0);
	return bytes;
}
