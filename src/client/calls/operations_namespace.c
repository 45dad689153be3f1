/* Builds the requests that read or change the namespace: lookups, listings,
 * changes of entries, policies and mounts.  See operations.h. */

#include "client/calls/operations_private.h"

#include "client/internal.h"

/* Names and attributes. */

struct client_operation client_stat(const char *path, bool refresh)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(stat),
		.request.stat = { .path = bytes_of(path), .refresh = refresh },
	};
}

struct client_operation client_getattr(uint64_t id, uint64_t session)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(getattr),
		.request.getattr = { .id = id, .session = session },
	};
}

struct client_operation client_getattr_settled(uint64_t id, uint64_t session,
					       uint32_t settle)
{
	struct client_operation op = client_getattr(id, session);

	op.request.getattr.settle = settle;
	return op;
}

struct client_operation client_lookup(uint64_t directory, const char *name,
				      size_t len, uint32_t next,
				      uint64_t session)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(lookup),
		.request.lookup = {
			.parent = directory,
			.name = { name, len },
			.next = next,
			.session = session,
		},
	};
}

struct client_operation client_lookup_to_write(struct client_operation lookup,
					       enum write_type type)
{
	lookup.request.lookup.writer = true;
	lookup.request.lookup.write_type = type;
	return lookup;
}

struct client_operation client_stat_to_write(const char *path)
{
	struct client_operation stat = client_stat(path, false);

	stat.request.stat.writer = true;
	return stat;
}

struct client_operation client_list(const struct client_list *l)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(list),
		.may_refer = !l->cache_state && !l->rules,
		.request.list = {
			.id = l->id,
			.path = bytes_of(l->path),
			.after = l->after,
			.limit = l->limit,
			.refresh = l->entries == CLIENT_ENTRIES_REFRESHED,
			.known = l->entries == CLIENT_ENTRIES_KNOWN,
			.after_name = bytes_of(l->after_name),
			.with_rules = l->rules,
			.writer = l->writer,
			.transient_dirs = l->transient_dirs,
			.session = l->session,
		},
	};
}

struct client_operation client_locate(uint64_t id)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(file),
		.request.file = { .id = id },
	};
}

struct client_operation client_paths(const uint64_t *ids, size_t n)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(paths),
		.request.paths = { .ids = { ids, n } },
	};
}

struct client_operation client_stat_known(const char *path)
{
	struct client_operation stat = client_stat(path, false);

	stat.request.stat.known = true;
	return stat;
}

struct client_operation client_find_object(const struct find_object_request *r)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(find_object),
		.request.find_object = *r,
	};
}

struct client_operation client_outdate_objects(
	const struct seen_object *objects, size_t n, bool written)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(outdate_objects),
		.request.outdate_objects = { { objects, n }, written },
	};
}

struct client_operation client_report_claim(
	const struct report_claim_request *r)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(report_claim),
		.request.report_claim = *r,
	};
}

struct client_operation client_check(const char *path)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(check),
		.request.check = { .path = bytes_of(path) },
	};
}

/* Changes to the namespace. */

struct client_operation client_create(const struct client_create *c)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(create),
		.changes = true,
		.request.create = {
			.at = { c->at.directory, bytes_of(c->at.path) },
			.mode = c->mode,
			.uid = c->uid,
			.gid = c->gid,
			.parents = c->parents,
			.target = bytes_of(c->target ? c->target : ""),
			.writing = c->writing,
			.umask = c->umask,
			.exclusive = c->exclusive,
			.type = c->type,
		},
	};
}

struct client_operation client_rename(struct client_at from,
				      struct client_at to,
				      enum client_rename how)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(rename),
		.changes = true,
		.request.rename = {
			.from = { from.directory, bytes_of(from.path) },
			.to = { to.directory, bytes_of(to.path) },
			.into = how == CLIENT_RENAME_INTO,
			.keep = how == CLIENT_RENAME_KEEP ||
				how == CLIENT_RENAME_INTO,
			.exchange = how == CLIENT_RENAME_EXCHANGE,
		},
	};
}

struct client_operation client_rename_over_version(struct client_at from,
						   struct client_at to,
						   uint64_t id)
{
	struct client_operation op =
		client_rename(from, to, CLIENT_RENAME_OVER);

	op.method = RPC_MASTER_METHOD(rename_if);
	op.request.rename.only = id;
	return op;
}

struct client_operation client_rename_confirmed(struct client_operation rename,
						enum write_type type)
{
	rename.request.rename.confirms = true;
	rename.request.rename.type = type;
	return rename;
}

struct client_operation client_remove(struct client_at at,
				      enum remove_what what)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(remove),
		.changes = true,
		.request.remove = {
			.at = { at.directory, bytes_of(at.path) },
			.what = what,
		},
	};
}

struct client_operation client_set_attr(const struct client_set_attr *s)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(set_attr),
		.changes = true,
		.request.set_attr = {
			.at = { s->at.directory, bytes_of(s->at.path) },
			.given = s->given,
			.mode = s->mode,
			.uid = s->uid,
			.gid = s->gid,
			.mtime_ns = s->mtime_ns,
		},
	};
}

struct client_operation client_remove_cached(struct client_at at)
{
	struct client_operation op = client_remove(at, REMOVE_ALL);

	op.request.remove.cache_only = true;
	return op;
}

struct client_operation client_remove_version(struct client_at at, uint64_t id)
{
	struct client_operation op = client_remove(at, REMOVE_FILE);

	op.request.remove.only = id;
	return op;
}

struct client_operation client_link(struct client_at from, struct client_at to,
				    enum write_type type)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(link),
		.changes = true,
		.request.link = {
			.from = { from.directory, bytes_of(from.path) },
			.to = { to.directory, bytes_of(to.path) },
			.type = type,
		},
	};
}

struct client_operation client_set_xattr(struct client_at at,
					 struct xattr xattr, enum xattr_how how)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(set_xattr),
		.changes = true,
		.request.set_xattr = {
			.at = { at.directory, bytes_of(at.path) },
			.xattr = xattr,
			.how = how,
		},
	};
}

struct client_operation client_xattrs(uint64_t ino)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(xattrs),
		.request.xattrs = { ino },
	};
}

struct client_operation client_plan_write(uint64_t ino)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(plan_write),
		.request.plan_write = { ino },
	};
}

struct client_operation client_recover(const char *path, bool confirm,
				       uint64_t max_lost)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(recover),
		.request.recover = { { path, strlen(path) },
				     confirm,
				     max_lost },
	};
}

struct client_operation client_unstored(uint64_t ino)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(unstored),
		.request.unstored = { .ino = ino },
	};
}

struct client_operation client_space(const struct client *c, uint64_t ino)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(space),
		.request.space = { ino, str_of(client_host(c)) },
	};
}

struct client_operation client_persist(struct client_at at, bool all,
				       uint64_t since)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(persist),
		.request.persist = {
			.at = { at.directory, bytes_of(at.path) },
			.all = all,
			.since = since,
		},
	};
}

struct client_operation client_change_for(struct client_operation change,
					  uint32_t uid)
{
	switch (change.method->number) {
	case MASTER_CALL_rename:
	case MASTER_CALL_rename_if:
		change.request.rename.caller = uid + 1;
		break;
	case MASTER_CALL_remove:
		change.request.remove.caller = uid + 1;
		break;
	case MASTER_CALL_set_attr:
		change.request.set_attr.caller = uid + 1;
		break;
	case MASTER_CALL_set_xattr:
		change.request.set_xattr.caller = uid + 1;
		break;
	default:
		break;
	}
	return change;
}

struct client_operation client_change_as(struct client_operation change,
					 uint64_t session, struct origin origin)
{
	assert(change.changes);
	change.request.origin = origin;
	switch (change.method->number) {
	case MASTER_CALL_create:
		change.request.create.session = session;
		break;
	case MASTER_CALL_rename:
	case MASTER_CALL_rename_if:
		change.request.rename.session = session;
		break;
	case MASTER_CALL_link:
		change.request.link.session = session;
		break;
	case MASTER_CALL_remove:
		change.request.remove.session = session;
		break;
	case MASTER_CALL_set_attr:
		change.request.set_attr.session = session;
		break;
	case MASTER_CALL_set_xattr:
		change.request.set_xattr.session = session;
		break;
	default:
		break;
	}
	return change;
}

/* Policies. */

struct client_operation client_set_rule(const struct client_rule *r)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(set_rule),
		.changes = true,
		.request.set_rule = {
			.path = bytes_of(r->path),
			.given = r->given,
			.rules = r->rules,
			.ttl_ms = r->ttl_ms,
		},
	};
}

/* Mounts. */

struct client_operation client_mounts(void)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(mounts),
		.request.mounts = { .keys = false },
	};
}

struct client_operation client_mount(const struct client_mount *m)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(mount),
		.changes = true,
		.request.mount = {
			.path = str_of(m->path),
			.uri = str_of(m->uri),
			.uid = m->uid,
			.gid = m->gid,
			.umask = m->umask,
			.options = m->options,
			.check = !m->unchecked,
		},
	};
}

struct client_operation client_update_mount(const struct client_mount_update *u)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(update_mount),
		.changes = true,
		.request.update_mount = {
			.path = str_of(u->path),
			.options = u->options,
			.unset = u->unset,
			.replace = u->replace,
			.given = u->given,
			.uid = u->uid,
			.gid = u->gid,
			.umask = u->umask,
			.check = !u->unchecked,
		},
	};
}

struct client_operation client_unmount(const char *path)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(unmount),
		.changes = true,
		.request.unmount = { .path = str_of(path) },
	};
}

struct client_operation client_unmount_by_force(const char *path)
{
	struct client_operation o = client_unmount(path);

	o.request.unmount.force = true;
	return o;
}

struct client_operation client_probe(uint32_t mount)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(probe),
		.request.probe = { .mount = mount },
	};
}

struct client_operation client_follower_probe(uint64_t member, uint32_t mount)
{
	struct client_operation o = client_probe(mount);

	o.request.probe.member = member;
	return o;
}

struct client_operation client_worker_probe(uint32_t worker, uint32_t mount)
{
	return (struct client_operation){
		.method = RPC_WORKER_METHOD(worker_probe),
		.worker = worker,
		.request.worker_probe = { .mount = mount },
	};
}

struct client_operation client_scan(const struct client_scan *s)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(scan),
		.request.scan = { .mount = s->mount,
				  .path = { s->path, strlen(s->path) },
				  .token = { s->token, strlen(s->token) },
				  .limit = s->limit,
				  .what = s->what },
	};
}
