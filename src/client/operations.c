#include "client/operations.h"

#include <string.h>

#include "client/internal.h"

static schema_bytes bytes_of(const char *s)
{
	return (schema_bytes){ s, s ? strlen(s) : 0 };
}

static schema_str str_of(const char *s)
{
	return (schema_str){ s, s ? strlen(s) : 0 };
}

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

struct client_operation client_check(const char *path)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(check),
		.request.check = { .path = bytes_of(path) },
	};
}

/* Entries that exist in the cache only. */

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
			.keep = how == CLIENT_RENAME_KEEP || how == CLIENT_RENAME_INTO,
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

struct client_operation client_unstored(uint64_t ino)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(unstored),
		.request.unstored = { ino },
	};
}

struct client_operation client_space(const struct client *c, uint64_t ino)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(space),
		.request.space = { ino, str_of(c->cluster.host) },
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

/* What is said of data. */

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

struct client_operation client_worker_probe(uint32_t worker, uint32_t mount)
{
	return (struct client_operation){
		.method = RPC_WORKER_METHOD(worker_probe),
		.worker = worker,
		.request.worker_probe = { .mount = mount },
	};
}

/* Jobs. */

struct client_operation client_load(const struct client_load *l)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(submit_job),
		.changes = true,
		.request.submit_job = {
			.kind = str_of("load"),
			.path = bytes_of(l->path),
			.recursive = true,
			.paths = l->paths,
			.verify = l->verify,
			.load = l->how,
		},
	};
}

struct client_operation client_load_metadata(const char *path, bool recursive)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(submit_job),
		.changes = true,
		.request.submit_job = {
			.kind = str_of("loadMetadata"),
			.path = bytes_of(path),
			.recursive = recursive,
		},
	};
}

struct client_operation client_copy(struct client_copy *c)
{
	c->words[COPY_JOB_TO] = bytes_of(c->to);
	c->words[COPY_JOB_TYPE] =
		bytes_of(c->type ? write_type_name(c->type) : "inherited");
	c->words[COPY_JOB_IF_THERE] =
		bytes_of(c->replace ? COPY_JOB_REPLACE : "keep");
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(submit_job),
		.changes = true,
		.request.submit_job = {
			.kind = str_of(c->move ? MOVE_JOB : COPY_JOB),
			.path = bytes_of(c->from),
			.recursive = true,
			.paths = { c->words, COPY_JOB_WORDS },
		},
	};
}

struct client_operation client_jobs(uint64_t id)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(jobs),
		.request.jobs = { .id = id },
	};
}

struct client_operation client_job_found(uint64_t id)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(job_found),
		.request.job_found = { .id = id },
	};
}

struct client_operation client_cancel_job(uint64_t id)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(cancel_job),
		.changes = true,
		.request.cancel_job = { .id = id },
	};
}

/* Workers and their caches. */

struct client_operation client_workers(void)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(workers),
		.request.workers = { .epoch = 0 },
	};
}

struct client_operation client_free_cached(const char *path, bool force)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(free),
		.request.free = { .path = bytes_of(path), .force = force },
	};
}

struct client_operation client_explain(uint32_t worker, uint64_t id, bool now)
{
	return (struct client_operation){
		.method = RPC_WORKER_METHOD(explain),
		.worker = worker,
		.now = now,
		.request.explain = { .id = id },
	};
}

struct client_operation client_stale(uint32_t worker, uint64_t from,
				     const uint64_t *in_use, size_t n)
{
	return (struct client_operation){
		.method = RPC_WORKER_METHOD(stale),
		.worker = worker,
		.now = true,
		.request.stale = { .from = from, .in_use = { in_use, n } },
	};
}

struct client_operation client_worker_report(uint32_t worker)
{
	return (struct client_operation){
		.method = RPC_WORKER_METHOD(worker_report),
		.worker = worker,
		.request.worker_report = { .all = true },
	};
}

struct client_operation client_busiest(uint32_t worker, uint64_t last_ms,
				       uint32_t limit)
{
	return (struct client_operation){
		.method = RPC_WORKER_METHOD(busiest),
		.worker = worker,
		.request.busiest = { .last_ms = last_ms, .limit = limit },
	};
}

struct client_operation client_decommission(uint32_t worker, bool back)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(decommission),
		.changes = true,
		.request.decommission = { .worker = worker, .back = back },
	};
}

struct client_operation client_replication(void)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(replication),
	};
}

struct client_operation client_rebalance(uint64_t rate)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(replication),
		.request.replication = { .rebalance = true, .rate = rate },
	};
}

struct client_operation client_scrub(uint32_t worker, bool start, uint64_t rate)
{
	return (struct client_operation){
		.method = RPC_WORKER_METHOD(scrub),
		.worker = worker,
		.request.scrub = { .start = start, .rate = rate },
	};
}

struct client_operation client_fsck_store(uint32_t worker, uint64_t at)
{
	return (struct client_operation){
		.method = RPC_WORKER_METHOD(fsck_store),
		.worker = worker,
		.request.fsck_store = { .start = at == 0, .at = at },
	};
}

struct client_operation client_holdings(uint32_t worker, uint64_t at)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(holdings),
		.request.holdings = { .worker = worker,
				      .list = true,
				      .at = at },
	};
}

struct client_operation client_compare_holdings(uint32_t worker,
						const uint64_t *ids, size_t n)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(holdings),
		.request.holdings = { .worker = worker, .ids = { ids, n } },
	};
}

/* Users. */

struct client_operation client_users(uint64_t known)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(users),
		.request.users = { .known = known },
	};
}

struct client_operation client_set_user(enum user_deed deed, uint32_t given,
					const struct user_info *user)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(set_user),
		.changes = true,
		.request.set_user = { .deed = deed,
				      .given = given,
				      .user = *user },
	};
}

struct client_operation client_set_token(enum token_deed deed, const char *user,
					 uint64_t number, uint64_t life_ms)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(set_token),
		.changes = true,
		.request.set_token = {
			.deed = deed,
			.user = str_of(user),
			.number = number,
			.life_ms = life_ms,
		},
	};
}

struct client_operation client_token(const char *user, uint64_t number)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(token),
		.request.token = { .user = str_of(user), .number = number },
	};
}

/* Locality. */

struct client_operation client_announce_gateway(
	const struct client_gateway *gateway)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(announce_face),
		.endless = true,
		.request.announce_face = {
			.address = str_of(gateway->address),
			.host = str_of(gateway->host),
			.socket = str_of(gateway->socket),
			.ips = gateway->ips,
			.worker = gateway->worker,
		},
	};
}

struct client_operation client_choose_gateway(
	const struct client_gateway *asked, const char *from, uint64_t id,
	uint64_t offset)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(choose_face),
		.request.choose_face = {
			.id = id,
			.offset = offset,
			.client = str_of(from),
			.host = str_of(asked->host),
			.worker = asked->worker,
		},
	};
}

struct client_operation client_block_hosts(uint64_t id, uint32_t first,
					   uint32_t n)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(block_hosts),
		.request.block_hosts = { id, first, n },
	};
}

/* The master itself. */

struct client_operation client_leader(void)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(leader),
		.request.leader = { .wait = true },
	};
}

struct client_operation client_quorum(void)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(quorum),
		.request.quorum = { .all = true },
	};
}

struct client_operation client_add_master(uint64_t id, const char *address)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(join),
		.request.join = { id, str_of(address) },
	};
}

struct client_operation client_remove_master(const char *master)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(remove_member),
		.request.remove_member = { str_of(master) },
	};
}

struct client_operation client_hand_over(const char *master)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(hand_over),
		.request.hand_over = { str_of(master) },
	};
}

struct client_operation client_upgrade(bool finalize)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(upgrade),
		.request.upgrade = { finalize },
	};
}

struct client_operation client_backup(void)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(backup),
		.request.backup = { .all = true },
	};
}

struct client_operation client_checkpoint(uint64_t index, uint64_t offset,
					  void *to, uint32_t len)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(checkpoint),
		.data = to,
		.data_len = len,
		.request.checkpoint = { index, offset, len },
	};
}

struct client_operation client_report(void)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(report),
		.request.report = { .all = true },
	};
}

struct client_operation client_journal(uint64_t after)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(journal_dump),
		.request.journal_dump = { .after = after },
	};
}

struct client_operation client_compare_masters(void)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(compare),
		.request.compare = { .all = true },
	};
}

struct client_operation client_fsck_tree(void)
{
	return (struct client_operation){
		.method = RPC_MASTER_METHOD(fsck_tree),
		.request.fsck_tree = { .checkpoints = true },
	};
}

/* Any process. */

struct client_operation client_metrics(void)
{
	return (struct client_operation){
		.method = RPC_PROCESS_METHOD(metrics),
		.request.metrics = { .all = true },
	};
}

struct client_operation client_log_lines(uint32_t limit)
{
	return (struct client_operation){
		.method = RPC_PROCESS_METHOD(log_lines),
		.request.log_lines = { .limit = limit },
	};
}

struct client_operation client_settings(void)
{
	return (struct client_operation){
		.method = RPC_PROCESS_METHOD(settings),
		.request.settings = { .all = true },
	};
}

struct client_operation client_of_worker(uint32_t worker,
					 struct client_operation operation)
{
	operation.worker = worker;
	operation.now = true;
	return operation;
}

struct client_operation client_log_level(const char *module, const char *level)
{
	return (struct client_operation){
		.method = RPC_PROCESS_METHOD(log_level),
		.request.log_level = { .module = str_of(module),
				       .level = str_of(level) },
	};
}
