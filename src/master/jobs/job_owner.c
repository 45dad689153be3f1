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

void job_owner_encode(const struct principal *p, msgpack_sbuffer *out)
{
	msgpack_packer packer;

	msgpack_packer_init(&packer, out, msgpack_sbuffer_write);
	if (principal_is_restricted(p) || p->token)
		principal_encode(p, &packer);
}

static struct job_owner *job_owner_decode(const struct jobs *j, uint64_t job)
{
	const schema_bytes stored =
		namespace_job_owner(journal_namespace(j->o.journal), job);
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
