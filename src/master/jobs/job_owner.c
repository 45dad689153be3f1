/* Stores the principal that owns a job, and checks its access (job_owner.h). */
#include "master/jobs/job_owner.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "core/namespace/security/subjects.h"
#include "master/jobs/admission.h"

SCHEMA_MESSAGE(principal)
SCHEMA_MESSAGE_DEFINE(principal)

struct job_owner {
	struct principal principal; /* points into the other two */
	msgpack_zone zone;
	bool is_valid; /* if not, it may access nothing */
	char bytes[];
};

struct held_owner {
	struct list link;
	uint64_t job;
	size_t len;
	char bytes[];
};

void job_owner_encode(const struct principal *p, msgpack_sbuffer *out)
{
	msgpack_packer packer;

	msgpack_packer_init(&packer, out, msgpack_sbuffer_write);
	if (principal_is_restricted(p) || p->token)
		principal_encode(p, &packer);
}

/* Checks the next held owner in turn, and frees it if its job is forgotten. */
static void job_owners_prune(struct jobs *j)
{
	struct list *l = list_pop_front(&j->held_owners);
	struct held_owner *h = list_entry(l, struct held_owner, link);
	struct job_info info;

	if (namespace_next_job(journal_namespace(j->o.journal), h->job - 1,
			       &info) == 0 &&
	    info.id == h->job)
		list_push_back(&j->held_owners, l);
	else
		free(h);
}

void job_owner_hold(struct jobs *j, uint64_t job, schema_bytes owner)
{
	struct held_owner *h;

	if (j->stopping)
		return;
	for (int i = 0; i < 2 && !list_empty(&j->held_owners); i++)
		job_owners_prune(j);
	h = mem_alloc(sizeof(*h) + owner.len);
	h->job = job;
	h->len = owner.len;
	memcpy(h->bytes, owner.ptr, owner.len);
	list_push_back(&j->held_owners, &h->link);
}

void job_owners_release(struct jobs *j)
{
	struct list *l;

	while ((l = list_pop_front(&j->held_owners)))
		free(list_entry(l, struct held_owner, link));
}

static schema_bytes job_owner_bytes(const struct jobs *j, uint64_t job)
{
	const struct held_owner *h;

	for (struct list *l = j->held_owners.next; l != &j->held_owners;
	     l = l->next) {
		h = list_entry(l, struct held_owner, link);
		if (h->job == job)
			return (schema_bytes){ h->bytes, h->len };
	}
	return namespace_job_owner(journal_namespace(j->o.journal), job);
}

static struct job_owner *job_owner_decode(const struct jobs *j, uint64_t job)
{
	const schema_bytes stored = job_owner_bytes(j, job);
	struct job_owner *o;

	if (!stored.len)
		return NULL;
	o = mem_alloc(sizeof(*o) + stored.len);
	memcpy(o->bytes, stored.ptr, stored.len);
	if (!msgpack_zone_init(&o->zone, 1024))
		abort();
	o->is_valid = principal_decode(&o->principal, o->bytes, stored.len,
				       &o->zone, NULL) == 0;
	return o;
}

struct job_owner *job_owner_load(const struct jobs *j, uint64_t job)
{
	struct job_owner *o = job_owner_decode(j, job);

	if (!o || !o->is_valid || principal_is_restricted(&o->principal))
		return o;
	job_owner_free(o);
	return NULL;
}

static bool subject_is_revoked(const struct jobs *j, uint64_t id)
{
	struct subject_view v;

	return id &&
	       namespace_subject(journal_namespace(j->o.journal), id, &v) &&
	       v.info.revoked_ms;
}

bool job_owner_is_revoked(const struct jobs *j, uint64_t job)
{
	struct job_owner *o = job_owner_decode(j, job);
	const bool revoked = o && o->is_valid &&
			     (subject_is_revoked(j, o->principal.token) ||
			      subject_is_revoked(j, o->principal.identity));

	job_owner_free(o);
	return revoked;
}

void job_owner_free(struct job_owner *o)
{
	if (o)
		msgpack_zone_destroy(&o->zone);
	free(o);
}

static bool job_owner_same(const struct principal *a, const struct principal *b)
{
	if (a->role != b->role || !scope_equal(a->paths, b->paths))
		return false;
	if (a->role == PRINCIPAL_USER)
		return schema_str_same(&a->name, &b->name) && a->uid == b->uid;
	return a->token == b->token && a->user == b->user &&
	       a->has_uid == b->has_uid && a->uid == b->uid;
}

bool job_owner_is(const struct jobs *j, uint64_t job, const struct principal *p)
{
	struct job_owner *o = job_owner_load(j, job);
	const bool same = o && o->is_valid && job_owner_same(&o->principal, p);

	job_owner_free(o);
	return same;
}

uint64_t job_owner_client(const struct jobs *j, uint64_t job)
{
	struct job_owner *o = job_owner_load(j, job);
	const uint64_t client =
		o && o->is_valid ? job_client_of_owner(&o->principal) : 0;

	job_owner_free(o);
	return client;
}

static bool job_owner_caller(const struct job_owner *o,
			     const struct namespace *ns,
			     struct access_caller *out)
{
	return o->is_valid && !access_caller_init(out, ns, &o->principal, NULL);
}

int job_owner_check_path(const struct job_owner *o, const struct namespace *ns,
			 schema_bytes path)
{
	struct access_caller caller;
	struct access_place place;
	int rv;

	if (!o)
		return 0;
	if (!job_owner_caller(o, ns, &caller))
		return -EACCES;
	rv = access_follow(ns, &caller,
			   &(struct path_at){ NAMESPACE_ROOT, path }, &place);
	return !rv && !scope_is_inside(place.scope) ? -EACCES : rv;
}

bool job_owner_may_read(const struct job_owner *o, const struct namespace *ns,
			const struct inode_view *v)
{
	struct access_caller caller;

	return !o ||
	       (job_owner_caller(o, ns, &caller) &&
		access_permits(ns, &caller, v,
			       S_ISDIR(v->mode) ? ACCESS_READ | ACCESS_SEARCH
						: ACCESS_READ));
}
