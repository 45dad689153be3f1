/* Implements rights.h. */
#include "master/security/rights.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/path.h"
#include "core/namespace/security/users.h"

#define SHOWN(s) (int)(s).len, (s).len ? (const char *)(s).ptr : ""

static int rights_of_user(struct rights *out, const struct namespace *ns,
			  const struct principal *caller, struct err *err)
{
	struct user_info u;

	if (!namespace_user(ns, caller->name, &u) ||
	    user_subject_id(&u) != caller->user)
		return err_set(err, -EKEYREVOKED,
			       "the user %.*s was removed or has new keys: ask "
			       "an administrator for the current keys",
			       SHOWN(caller->name));
	if (!(u.rights & (USER_READ | USER_WRITE)))
		return err_set(err, -EACCES,
			       "the user %.*s may neither read nor write: give "
			       "it rights with `acached admin user set`",
			       SHOWN(u.name));
	out->principal = (struct principal){
		.role = PRINCIPAL_USER,
		.name = u.name,
		.read_only = !(u.rights & USER_WRITE),
		.has_uid = true,
		.uid = u.uid,
		.gid = u.gid,
		.groups = u.groups,
		.user = caller->user,
		.users_change = namespace_users_change(ns),
	};
	return 0;
}

static int rights_get_subject(struct subject_view *out,
			      const struct namespace *ns, const char *kind,
			      uint64_t id, struct err *err)
{
	if (!namespace_subject(ns, id, out))
		return err_set(err, -ENOENT,
			       "the cluster no longer knows the %s %016" PRIx64
			       ": join again with a valid token",
			       kind, id);
	if (out->info.revoked_ms)
		return err_set(err, -EKEYREVOKED,
			       "the %s %016" PRIx64 " was revoked: ask an "
			       "administrator for a new token",
			       kind, id);
	return 0;
}

static int rights_expired(const struct subject_info *token, struct err *err)
{
	const time_t seconds = (time_t)(token->expires_ms / 1000);
	char when[32] = "";
	struct tm tm;

	if (gmtime_r(&seconds, &tm))
		strftime(when, sizeof(when), "%Y-%m-%d %H:%M:%S", &tm);
	return err_set(err, -EKEYEXPIRED,
		       "the token %016" PRIx64 " expired at %s UTC: ask an "
		       "administrator for a new token",
		       token->id, when);
}

static int rights_of_subject(struct rights *out, const struct namespace *ns,
			     const struct principal *caller, uint64_t now_ms,
			     struct err *err)
{
	const struct subject_info *s = &out->subject.info;
	int rv = rights_get_subject(&out->subject, ns, "token", caller->token,
				    err);

	if (!rv && caller->role == PRINCIPAL_ENROLLING && s->expires_ms &&
	    s->expires_ms <= now_ms)
		rv = rights_expired(s, err);
	if (!rv && caller->identity)
		rv = rights_get_subject(&out->subject, ns, "identity",
					caller->identity, err);
	if (rv)
		return rv;
	snprintf(out->id_text, sizeof(out->id_text), "%016" PRIx64, s->id);
	out->principal = (struct principal){
		.role = s->role,
		.name = s->name.len ? s->name
				    : (schema_str){ out->id_text,
						    strlen(out->id_text) },
		.identity = caller->identity,
		.token = caller->token,
		.paths = s->paths,
		.read_only = subject_is_read_only(s),
		.gateway = s->gateway,
	};
	return 0;
}

int rights_of(struct rights *out, const struct namespace *ns,
	      const struct principal *caller, uint64_t now_ms, struct err *err)
{
	if (caller->role == PRINCIPAL_ADMIN) {
		out->principal = principal_admin;
		return 0;
	}
	/* It names the mountpoint's identity, whose rights are wider. */
	if (caller->has_uid && caller->role != PRINCIPAL_USER)
		return err_set(
			err, -EACCES,
			"a local program's certificate cannot be renewed "
			"or narrowed: ask the mountpoint for a new one");
	if (caller->user)
		return rights_of_user(out, ns, caller, err);
	return rights_of_subject(out, ns, caller, now_ms, err);
}

/* Whether `path` is `top` or a descendant of it. */
static bool is_within(schema_bytes path, schema_bytes top)
{
	size_t at = 0, top_at = 0, len, top_len;
	const char *name, *top_name;

	for (; (top_name = path_component(top.ptr, top.len, &top_at, &top_len));
	     at += len, top_at += top_len) {
		name = path_component(path.ptr, path.len, &at, &len);
		if (!name || len != top_len || memcmp(name, top_name, len) != 0)
			return false;
	}
	return true;
}

/* An empty list means all paths, so an empty intersection is an error. */
static int rights_narrow_paths(struct rights *r, schema_bytes_array wanted,
			       struct err *err)
{
	const schema_bytes_array own = r->principal.paths;
	size_t n = 0;

	if (!own.n || !wanted.n) {
		r->principal.paths = own.n ? own : wanted;
		return 0;
	}
	for (size_t w = 0; w < wanted.n; w++)
		for (size_t o = 0; o < own.n && n < TOKEN_PATHS_MAX; o++) {
			if (is_within(wanted.at[w], own.at[o])) {
				r->paths[n++] = wanted.at[w];
				break;
			}
			if (is_within(own.at[o], wanted.at[w]))
				r->paths[n++] = own.at[o];
		}
	if (!n)
		return err_set(err, -EACCES,
			       "%.*s is outside the paths of this host's token",
			       SHOWN(wanted.at[0]));
	r->principal.paths = (schema_bytes_array){ r->paths, n };
	return 0;
}

int rights_narrow(struct rights *r, const struct principal *to, struct err *err)
{
	const char *fault = subject_validate_token(&(struct subject_info){
		.role = PRINCIPAL_CLIENT, .paths = to->paths });
	struct principal *p = &r->principal;

	if (fault)
		return err_set(err, -EINVAL, "%s", fault);
	if (to->groups.n > RIGHTS_GROUPS_MAX)
		return err_set(err, -E2BIG,
			       "a local program can have at most %d groups",
			       RIGHTS_GROUPS_MAX);
	/* `user` stays, so that the user's permissions apply as well. */
	p->role = PRINCIPAL_CLIENT;
	p->gateway = false;
	p->read_only |= to->read_only;
	p->has_uid = true;
	p->uid = to->uid;
	p->gid = to->gid;
	p->groups = to->groups;
	p->has_mount_group = to->has_mount_group;
	p->mount_group = to->mount_group;
	p->checks_root = to->checks_root;
	return rights_narrow_paths(r, to->paths, err);
}
