/*
 * Implements stored_acls.h and stored_acls_mode.h.
 *
 * Only a create waits for a load, and not while the storage is down.  After the
 * other changes, the upload waits instead.  An entry that is created without
 * its directory's default ACL is private, because that ACL may demand it.
 *
 * A file is not replaced in the storage while its ACL is *unread*, which means
 * that the first load has failed or stalled.  The journal records that, because
 * a later run may have to persist the file.  A denial does not count, since
 * it could keep the file from ever being stored.
 */
#include "master/metadata/stored_acls.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/acl_limits.h"
#include "base/crc32c.h"
#include "base/mem.h"
#include "core/namespace/persist/persist_ops.h"
#include "master/metadata/precheck.h"
#include "master/metadata/stored_acls_mode.h"
#include "ufs/ufs_temporary.h"
#include "ufs/ufs_write.h"
#include "wire/acl_flags.h"

#define LOG_MODULE "master"
#include "runtime/report/log_job.h"

/* Setting ACL_ACCESS_NAME would undo a concurrent chmod. */
#define STORED_ACCESS_NAME "system.acached.stored_acl"
/* Its value while the ACL is unread. */
#define UNREAD_ACL ((schema_bytes){ "?", 1 })

enum { WAIT_MS = 10000, REFRESH_MS = 60000, RETRY_MS = 1000, PRUNE_MIN = 1024 };

struct stored_acl {
	uint64_t refresh_ms; /* 0 until the first load has ended */
	uint32_t checksum;   /* of the ACL that the storage had; 0: none */
	bool is_known;       /* The namespace has the ACL, if there is one. */
	bool has_missed;     /* An entry was created here before that. */
	bool is_unread;
	int error; /* of the last load, until an upload has reported it */
	struct acl_load *load;
};

struct acl_load {
	struct loader *loader;
	struct stored_acl *entry;
	struct storage *storage;
	uint64_t ino;
	uint32_t mode, checksum;
	char *next_path; /* after a pending rename, or NULL */
	bool is_moving, is_overdue;
	/* The storage has given or denied the ACL, or lacks the entry. */
	bool has_answer;
	struct list waiters;
	struct timer timer;
	struct storage_req req;
	struct journal_req journal;
};

static struct namespace *tree(const struct loader *l)
{
	return journal_namespace(l->o.journal);
}

void stored_acls_init(struct stored_acls *all)
{
	*all = (struct stored_acls){ .prune_at = PRUNE_MIN };
	map_init(&all->entries);
}

void stored_acls_close(struct stored_acls *all)
{
	const struct map_slot *slot;

	assert(!all->running && !all->overdue);
	for (size_t at = 0; (slot = map_next(&all->entries, &at));)
		free(slot->value);
	map_close(&all->entries);
}

/* Forgets the entries that have been removed. */
static void stored_acls_prune(struct loader *l)
{
	struct map old = l->acls.entries;
	const struct map_slot *slot;
	struct inode_view v;

	map_init(&l->acls.entries);
	for (size_t at = 0; (slot = map_next(&old, &at));) {
		struct stored_acl *e = slot->value;

		if (e->load || !namespace_get_ino(tree(l), slot->key, &v))
			map_put(&l->acls.entries, slot->key, e);
		else
			free(e);
	}
	map_close(&old);
	l->acls.prune_at = 2 * l->acls.entries.used + PRUNE_MIN;
}

static struct stored_acl *stored_acls_add(struct loader *l, uint64_t ino)
{
	struct stored_acl *e = mem_alloc(sizeof(*e));

	if (l->acls.entries.used >= l->acls.prune_at)
		stored_acls_prune(l);
	map_put(&l->acls.entries, ino, e);
	return e;
}

static bool serves_job(const struct loader *l)
{
	return l->o.mounts->env.is_job;
}

/* Returns NULL unless the mount's ACLs are followed. */
static struct storage *stored_acls_storage(struct loader *l, uint32_t mount)
{
	struct storage *s;

	if (!mount || mounts_storage(l->o.mounts, tree(l), mount, &s, NULL))
		return NULL;
	return storage_has_acls(s) && storage_is_writable(s) ? s : NULL;
}

static schema_bytes xattr_named(const struct loader *l, uint64_t id,
				const char *name)
{
	struct xattr x;

	for (uint32_t at = 0; namespace_next_xattr(tree(l), id, &at, &x);)
		if (x.name.len == strlen(name) &&
		    memcmp(x.name.ptr, name, x.name.len) == 0)
			return x.value;
	return (schema_bytes){ "", 0 };
}

/* Returns a POSIX ACL, or an empty one. */
static schema_bytes acl_named(const struct loader *l, uint64_t id,
			      const char *name)
{
	const schema_bytes acl = xattr_named(l, id, name);

	return acl.len <= ACL_BYTES_MAX && acl_is_valid(acl.ptr, acl.len)
		       ? acl
		       : (schema_bytes){ "", 0 };
}

static bool acl_equal(schema_bytes a, schema_bytes b)
{
	return a.len == b.len && memcmp(a.ptr, b.ptr, a.len) == 0;
}

/* Whether a load has journalled this value for the file. */
static bool acl_is_recorded(const struct loader *l, uint64_t id,
			    schema_bytes value)
{
	const schema_bytes name = { STORED_ACCESS_NAME,
				    strlen(STORED_ACCESS_NAME) };
	struct xattr x;

	for (uint32_t at = 0; namespace_next_xattr(tree(l), id, &at, &x);)
		if (acl_equal(x.name, name))
			return acl_equal(x.value, value);
	return false;
}

/* ---- loading ---- */

static struct journal_record acl_load_record(const struct acl_load *load,
					     schema_bytes acl)
{
	const char *name =
		S_ISDIR(load->mode) ? ACL_DEFAULT_NAME : STORED_ACCESS_NAME;

	return (struct journal_record){
		.type = JOURNAL_set_xattr,
		.set_xattr = { .at = { load->ino, { "", 0 } },
			       .xattr = { { name, strlen(name) }, acl } },
	};
}

static void acl_load_on_marked(struct journal_req *req,
			       const struct namespace_result *)
{
	free(req);
}

static void acl_load_mark_unread(struct acl_load *load)
{
	struct journal_record r = acl_load_record(load, UNREAD_ACL);
	struct stored_acl *e = load->entry;

	if (S_ISDIR(load->mode) || load->has_answer || e->is_known ||
	    e->is_unread || load->loader->stopped)
		return;
	e->is_unread = true;
	journal_submit(load->loader->o.journal, &r,
		       mem_alloc(sizeof(struct journal_req)),
		       acl_load_on_marked);
}

static void acl_load_wake(struct acl_load *load)
{
	struct list *link;

	while ((link = list_pop_front(&load->waiters))) {
		struct loader_wait *w =
			list_entry(link, struct loader_wait, link);

		w->done(w, load->loader->stopped ? -ESHUTDOWN : 0, NULL);
	}
}

static void acl_load_on_overdue(struct timer *t)
{
	struct acl_load *load = container_of(t, struct acl_load, timer);

	load->is_overdue = true;
	load->loader->acls.overdue++;
	acl_load_mark_unread(load);
	acl_load_wake(load);
}

static void acl_load_end(struct acl_load *load, int code)
{
	struct loader *l = load->loader;
	struct stored_acl *e = load->entry;
	struct inode_view v;

	acl_load_mark_unread(load);
	e->is_unread &= !load->has_answer;
	e->error = code;
	if (!code) {
		e->checksum = load->checksum;
	} else if (!e->refresh_ms && !e->is_unread &&
		   !namespace_get_ino(tree(l), load->ino, &v)) {
		log_warn("cannot read an ACL", "error=\"%s\"",
			 load->req.code ? load->req.err.msg : err_text(code));
		l->acls.has_missed = true;
	}
	e->is_known |= !code || (code == -ENOENT && !load->is_moving);
	e->refresh_ms = loop_now_ms(l->o.loop) + (code ? RETRY_MS : REFRESH_MS);
	e->load = NULL;
	l->acls.overdue -= load->is_overdue;
	l->acls.running--;
	loop_timer_stop(&load->timer);
	acl_load_wake(load);
	storage_req_close(&load->req);
	free(load->next_path);
	free(load);
}

static void acl_load_on_applied(struct journal_req *req,
				const struct namespace_result *res)
{
	acl_load_end(container_of(req, struct acl_load, journal), res->code);
}

static uint32_t acl_checksum(schema_bytes acl)
{
	return acl.len ? crc32c(0, acl.ptr, acl.len) | 1 : 0;
}

/* In a standing cluster, a default ACL that was set through acached stays. */
static bool acl_load_is_overridden(const struct acl_load *load)
{
	const struct loader *l = load->loader;
	const schema_bytes own = xattr_named(l, load->ino, ACL_DEFAULT_NAME);

	return !serves_job(l) && own.len &&
	       acl_checksum(own) != load->entry->checksum;
}

static void acl_load_on_read(struct storage_req *req)
{
	struct acl_load *load = container_of(req, struct acl_load, req);
	struct journal_record r = acl_load_record(load, req->acl);

	if (req->code == -ENOENT && load->next_path) {
		storage_req_close(req);
		storage_read_acl(load->storage, req, load->next_path,
				 load->mode, acl_load_on_read);
		free(load->next_path);
		load->next_path = NULL;
		return;
	}
	load->has_answer = !req->code || req->code == -EACCES ||
			   req->code == -EPERM ||
			   (req->code == -ENOENT && !load->is_moving);
	load->checksum = acl_checksum(req->acl);
	if (req->code || load->loader->stopped ||
	    acl_load_is_overridden(load) ||
	    (load->checksum == load->entry->checksum &&
	     !load->entry->is_unread))
		acl_load_end(load, req->code);
	else
		journal_submit(load->loader->o.journal, &r, &load->journal,
			       acl_load_on_applied);
}

static void acl_load_start(struct loader *l, struct storage *s,
			   const struct inode_view *v, struct stored_acl *e,
			   const char *path, const char *next_path)
{
	struct acl_load *load = e->load = mem_alloc(sizeof(*load));

	load->loader = l;
	load->entry = e;
	load->storage = s;
	load->ino = v->file_ino;
	load->mode = v->mode;
	load->is_moving = next_path[0] != '\0';
	if (load->is_moving)
		load->next_path = mem_str(next_path);
	list_init(&load->waiters);
	list_init(&load->timer.link);
	l->acls.running++;
	loop_timer_start(l->o.loop, &load->timer, WAIT_MS, acl_load_on_overdue);
	storage_read_acl(s, &load->req, path, v->mode, acl_load_on_read);
}

/* Returns the running load of an entry whose ACL is unknown. */
static struct acl_load *acl_load_find(const struct loader *l, uint64_t ino)
{
	const struct stored_acl *e = map_get(&l->acls.entries, ino);

	return e && !e->is_known ? e->load : NULL;
}

/* Whether a new directory may have been created without its parent's ACL. */
static bool stored_acls_missed(const struct loader *l,
			       const struct inode_view *dir)
{
	const struct stored_acl *e;
	struct inode_view parent;

	if (namespace_get(tree(l), dir->parent, &parent))
		return false;
	e = map_get(&l->acls.entries, parent.file_ino);
	return e && e->has_missed &&
	       (!e->is_known || !(dir->mode & (S_IRWXG | S_IRWXO)));
}

/* Starts a load, unless the namespace has a recent ACL of the entry. */
static void stored_acls_want(struct loader *l, const struct inode_view *v)
{
	/* A mount point does not show the attributes of the storage's root. */
	const bool may_have_one = serves_job(l) || v->is_mount_point ||
				  (v->flags & ATTR_STORED_ACL);
	struct storage *s =
		may_have_one ? stored_acls_storage(l, v->mount) : NULL;
	struct stored_acl *e = map_get(&l->acls.entries, v->file_ino);
	const uint64_t now_ms = loop_now_ms(l->o.loop);
	struct backlog_view b;
	const bool is_unstored =
		s && backlog_get(tree(l), v->ino, &b) && b.needs_put;

	if (!s || !(S_ISDIR(v->mode) || (S_ISREG(v->mode) && !is_unstored)))
		return;
	if (!e)
		e = stored_acls_add(l, v->file_ino);
	if (!is_unstored) {
		struct file_strings at;
		struct file_info info;

		if (!e->load && now_ms >= e->refresh_ms &&
		    !namespace_locate(tree(l), v, &info, &at))
			acl_load_start(l, s, v, e, at.path, at.next_path);
	} else if (!e->has_missed && !stored_acls_missed(l, v)) {
		e->is_known = true;
		e->refresh_ms = now_ms + REFRESH_MS;
	}
}

/* Loads the directory that has, or will have, the name `at`. */
static void stored_acls_want_parent(struct loader *l, const struct path_at *at)
{
	struct inode_view v;
	const int rv = precheck_follow(tree(l), at, &v, NULL);

	if (rv == -ENOENT || (!rv && !namespace_get(tree(l), v.parent, &v)))
		stored_acls_want(l, &v);
}

static bool stored_acls_await(struct loader *l, const struct inode_view *dir,
			      struct loader_wait *w)
{
	struct acl_load *load;

	stored_acls_want(l, dir);
	load = acl_load_find(l, dir->file_ino);
	if (!load || l->acls.overdue || outage_is_active(l, dir->mount))
		return false;
	list_push_back(&load->waiters, &w->link);
	return true;
}

bool stored_acls_load(struct loader *l, const struct journal_record *r,
		      struct loader_wait *w)
{
	struct inode_view v;

	if (l->stopped)
		return false;
	if (r->type == JOURNAL_create &&
	    precheck_follow(tree(l), &r->create.at, &v, NULL) == -ENOENT)
		return stored_acls_await(l, &v, w);
	if (r->type == JOURNAL_rename) {
		stored_acls_want_parent(l, &r->rename.to);
	} else if (r->type == JOURNAL_link &&
		   !precheck_follow(tree(l), &r->link.from, &v, NULL)) {
		stored_acls_want(l, &v);
		stored_acls_want_parent(l, &r->link.to);
	} else if (r->type == JOURNAL_commit &&
		   !namespace_get_ino(tree(l), r->commit.ino, &v)) {
		stored_acls_want(l, &v);
		stored_acls_want_parent(l, &(struct path_at){ .dir = v.id });
	}
	return false;
}

void stored_acls_limit_mode(struct loader *l, struct create_record *r)
{
	struct inode_view dir;
	struct stored_acl *e;
	schema_bytes name;

	if (!l->acls.entries.used || S_ISLNK(r->mode) ||
	    precheck_follow(tree(l), &r->at, &dir, &name) != -ENOENT)
		return;
	e = map_get(&l->acls.entries, dir.file_ino);
	if (!e)
		return;
	if (!e->is_known) {
		if (!e->has_missed)
			log_job_warn(
				"new files are private",
				"new files are private",
				"error=\".../%.*s: cannot read its directory's "
				"ACL now; use chmod to share them\"",
				(int)name.len, (const char *)name.ptr);
		e->has_missed = l->acls.has_missed = true;
		r->mode &= ~(uint32_t)(S_IRWXG | S_IRWXO);
	}
}

/* ---- persisting ---- */

bool stored_acls_delay(struct loader *l, const struct persist_op_view *op)
{
	struct inode_view v, dir;

	return l->acls.running && !namespace_get_ino(tree(l), op->ino, &v) &&
	       !namespace_get(tree(l), v.parent, &dir) &&
	       (acl_load_find(l, v.file_ino) || acl_load_find(l, dir.file_ino));
}

static bool op_stores_file(const struct persist_op_view *op)
{
	char *path = mem_strn(op->path.ptr, op->path.len);
	const bool stores = op->kind == PERSIST_OP_PUT ||
			    (op->kind == PERSIST_OP_MOVE && ufs_is_spill(path));

	free(path);
	return stores;
}

/* Returns where the storage has the file before the operation.  After a rename
 * or a spill, that is `to`.  The caller frees it. */
static char *op_stored_path(const struct loader *l,
			    const struct persist_op_view *op,
			    const struct inode_view *v)
{
	const schema_bytes path = op->to.len ? op->to : op->path;
	struct inode_view primary;
	struct file_strings at;
	struct file_info info;

	if (v->id != v->file_id &&
	    !namespace_get(tree(l), v->file_id, &primary) &&
	    !namespace_locate(tree(l), &primary, &info, &at) &&
	    !(info.staged.draft && op->to.len))
		return mem_str(at.path);
	return mem_strn(path.ptr, path.len);
}

int stored_acls_retry(struct loader *l, const struct persist_op_view *op,
		      struct err *err)
{
	struct storage *s = stored_acls_storage(l, op->mount);
	struct stored_acl *e;
	struct inode_view v;
	char *path;
	int rv = 0;

	if (!s || !S_ISREG(op->mode) || namespace_get_ino(tree(l), op->ino, &v))
		return 0;
	e = map_get(&l->acls.entries, v.file_ino);
	if (!e && acl_is_recorded(l, v.id, UNREAD_ACL)) {
		e = stored_acls_add(l, v.file_ino);
		e->is_unread = true;
	}
	if (!e || !e->is_unread || e->load || !op_stores_file(op))
		return 0;
	path = op_stored_path(l, op, &v);
	if (e->error || l->stopped)
		rv = err_set(err, -EAGAIN,
			     "%s: cannot read its ACL in the storage: %s", path,
			     err_text(e->error ? e->error : -ESHUTDOWN));
	else
		acl_load_start(l, s, &v, e, path, "");
	e->error = 0;
	free(path);
	return rv;
}

/* The default ACL at the operation's path.  The entry may have left that
 * directory since, or the directory may have been renamed. */
static schema_bytes acl_inherited(const struct loader *l,
				  const struct persist_op_view *op,
				  const struct inode_view *v)
{
	const char *path = op->path.ptr;
	struct path_at at = { .path = op->path };
	struct mount_view m;
	struct inode_view dir;

	while (at.path.len && path[at.path.len - 1] != '/')
		at.path.len--;
	at.dir = namespace_mount(tree(l), op->mount, &m) ? 0 : m.root;
	if (precheck_follow(tree(l), &at, &dir, NULL))
		dir.id = v->parent;
	return acl_named(l, dir.id, ACL_DEFAULT_NAME);
}

/* Copies an access ACL, and masks everyone but the owner. */
static schema_bytes acl_private_copy(schema_bytes acl, unsigned char *to)
{
	if (!acl_is_extended(acl.len))
		return (schema_bytes){ "", 0 };
	memcpy(to, acl.ptr, acl.len);
	acl_set_mode(to, acl.len, S_IRWXU);
	return (schema_bytes){ to, acl.len };
}

schema_bytes_array stored_acls_for_put(struct loader *l,
				       const struct persist_op_view *op,
				       struct put_acls *buf)
{
	/* A spill gets its attributes by an operation of their own. */
	const bool may_end_spill = op->kind == PERSIST_OP_ATTRS &&
				   S_ISREG(op->mode) &&
				   write_type_waits(op->type);
	const schema_bytes_array inherit = { 0 };
	unsigned char copy[ACL_BYTES_MAX];
	schema_bytes access, inherited;
	struct inode_view v;

	if ((op->kind != PERSIST_OP_PUT && !may_end_spill) ||
	    S_ISLNK(op->mode) || !stored_acls_storage(l, op->mount) ||
	    namespace_get_ino(tree(l), op->ino, &v))
		return inherit;
	access = xattr_named(l, v.id, STORED_ACCESS_NAME);
	if (ufs_acl_is_nfs4((struct ufs_acl){ access.ptr, access.len })) {
		buf->both[0] = access;
		buf->both[1] = (schema_bytes){ "", 0 };
		return (schema_bytes_array){ buf->both, ARRAY_SIZE(buf->both) };
	}
	access = acl_named(l, v.id, ACL_ACCESS_NAME);
	/* An ACL that was set in a standing cluster stays in the journal. */
	if (!serves_job(l) &&
	    (access.len || !acl_named(l, v.id, STORED_ACCESS_NAME).len))
		return inherit;
	if (!access.len)
		access = acl_named(l, v.id, STORED_ACCESS_NAME);
	/* The file had no ACL, and that of its directory may be unknown. */
	if (!access.len && acl_is_recorded(l, v.id, access)) {
		buf->both[0] = buf->both[1] = access;
		return (schema_bytes_array){ buf->both, ARRAY_SIZE(buf->both) };
	}
	/* A plain chmod has loaded nothing. */
	if (!access.len &&
	    (l->acls.has_missed ||
	     (may_end_spill && !map_get(&l->acls.entries, v.file_ino))))
		return inherit;
	inherited = acl_inherited(l, op, &v);
	buf->both[0] = acl_private_copy(access, buf->access);
	buf->both[1] = acl_named(l, v.id, ACL_DEFAULT_NAME);
	if (serves_job(l) &&
	    acl_equal(buf->both[0], acl_private_copy(inherited, copy)) &&
	    (!S_ISDIR(v.mode) || acl_equal(buf->both[1], inherited)))
		return inherit;
	return (schema_bytes_array){ buf->both, ARRAY_SIZE(buf->both) };
}

uint32_t stored_acls_mode(struct loader *l, const struct persist_op_view *op)
{
	const schema_bytes acl = namespace_access_acl(tree(l), op->ino);
	uint32_t mode = op->mode;

	if (acl.len)
		mode = (mode & ~ACL_LIMITS) |
		       acl_limits_of_posix(acl.ptr, acl.len);
	return !(mode & ACL_LIMITS) || stored_acls_storage(l, op->mount)
		       ? mode
		       : acl_limited_mode(mode);
}
