/* Implements view.h. */
#include "fuse/view/view.h"

#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "base/time_ns.h"
#include "fuse/session/errors.h"
#include "fuse/session/memory_file.h"
#include "launch/private_mount.h"

#define LOG_MODULE "fuse"
#include "runtime/report/log_job.h"

enum { LOGGED_A_SECOND = 10 };

/* What programs like Python read at once, however little they want.  More would
 * cost those who jump about, and saves nothing: who reads in order has the
 * kernel's read-ahead. */
#define READ_SIZE (32 << 10)
/* Without the page cache, each read is a request. */
#define STREAMED_READ_SIZE (256 << 10)

/* ---- nodes and ids ---- */

void view_set_root(struct fs_view *view, uint64_t id)
{
	view->root = id;
	if (view->stored_root)
		*view->stored_root = id;
}

uint64_t view_id(const struct fs_view *view, fuse_ino_t node)
{
	const struct node *n = nodes_get(&view->nodes, node);

	if (n)
		return n->s.version;
	return node == FUSE_ROOT_ID ? view->root : node;
}

uint64_t view_ino(const struct fs_view *view, fuse_ino_t node)
{
	const uint64_t id = view_id(view, node);
	struct attr a;

	return view_known_node(view, node, &a) && a.ino ? a.ino : id;
}

fuse_ino_t view_node(const struct fs_view *view, uint64_t id)
{
	return id == view->root ? FUSE_ROOT_ID : id;
}

struct node *view_node_entry(struct fs_view *view, fuse_ino_t node,
			     const struct attr *a)
{
	struct node *n = nodes_get(&view->nodes, node);
	struct attr its = *a, known;

	if (n)
		return n;
	its.id = node;
	if (view_known(view, node, &known))
		its.length = known.length;
	return nodes_add(&view->nodes, node, &its);
}

/* ---- attributes ---- */

bool view_known(const struct fs_view *view, uint64_t id, struct attr *out)
{
	struct known_name room;
	const struct known_name *k = names_get_id(&view->names, id, &room);
	const struct attr *a = k ? &k->attr : open_files_get(&view->open, id);
	struct snapshot_entry e;

	if (view->snapshot && snapshot_get(view->snapshot, id, &e))
		a = &e.attr;
	if (a)
		*out = *a;
	return a != NULL;
}

bool view_known_node(const struct fs_view *view, fuse_ino_t node,
		     struct attr *out)
{
	const struct node *n = nodes_get(&view->nodes, node);

	if (!n)
		return view_known(view, node, out);
	*out = node_attr(n);
	out->length = n->s.version_length;
	return true;
}

uint64_t view_length(const struct fs_view *view, uint64_t id)
{
	struct attr a;

	return view_known(view, id, &a) ? a.length : UINT64_MAX;
}

static struct timespec timespec_of(uint64_t ns)
{
	return (struct timespec){ (time_t)time_ns_in(ns, TIME_NS_S),
				  (long)time_ns_rest(ns, TIME_NS_S) };
}

static bool view_is_streamed(const struct fs_view *view, uint64_t id)
{
	return id && view->streamed[id % ARRAY_SIZE(view->streamed)].id == id;
}

/* A node with an entry can shrink, and a notification could then disturb a
 * short READ (coherence/oversize.h).  Its attributes are left to time out. */
static void view_expire_block_size(const struct fs_view *view, fuse_ino_t node)
{
	if (!nodes_get(&view->nodes, node))
		session_expire_attrs(view->env->device, node);
}

void view_set_streamed(struct fs_view *view, fuse_ino_t node, bool streamed)
{
	const uint64_t id = view_id(view, node);
	struct streamed_file *f =
		&view->streamed[id % ARRAY_SIZE(view->streamed)];

	streamed = streamed && !nodes_get(&view->nodes, node);
	if (streamed == view_is_streamed(view, id))
		return;
	if (f->id && f->node != node)
		view_expire_block_size(view, f->node);
	*f = (struct streamed_file){ streamed ? id : 0, node };
	view_expire_block_size(view, node);
}

/* Makes this process's account the owner, with the rights that it had. */
static void view_take_ownership(struct stat *st)
{
	const uid_t uid = geteuid();

	if (st->st_uid == uid)
		return;
	const bool is_member =
		st->st_gid == getegid() || group_member(st->st_gid);
	const mode_t rights = st->st_mode >> (is_member ? 3 : 0) & 7;

	st->st_mode &= ~(mode_t)(S_ISUID | S_IRWXU);
	st->st_mode |= rights << 6;
	st->st_uid = uid;
}

/* The kernel checks the owner and the mode before it sends us a change.  But
 * scratch entries need only the right to read the storage, and a change to a
 * stored entry is to fail with EROFS.  So each stored entry appears as the
 * user's own, with the rights that the user has, and as writable. */
static void view_show_as_own(struct stat *st)
{
	if (!geteuid() && !private_mount_hides_owners())
		return;
	view_take_ownership(st);
	st->st_mode |= S_IWUSR;
}

/* A snapshot keeps its root even if the directory is replaced. */
static bool view_is_root(const struct fs_view *view, uint64_t id)
{
	struct snapshot_entry e;

	return id == view->root ||
	       (view->snapshot &&
		snapshot_get(view->snapshot, SNAPSHOT_ROOT, &e) &&
		id == e.attr.id);
}

/* Otherwise a closed root would admit its owner, and not the mounting user. */
static bool view_owns_root(const struct fs_view *view)
{
	return view->env->o.closed.mode && geteuid() != 0;
}

bool view_hides_root_owner(const struct fs_view *view)
{
	struct attr a;

	return view_owns_root(view) && view_known(view, view->root, &a) &&
	       a.uid != geteuid();
}

/* Every path passes the root, so its mode decides who may use the mountpoint.
 * If it must show another group, no account gains rights by that. */
static void view_close_root(const struct fs_view *view, const struct attr *a,
			    struct stat *st)
{
	const struct fs_closed *closed = &view->env->o.closed;

	if (view_owns_root(view) && st->st_uid != geteuid()) {
		view_take_ownership(st);
		/* An ACL may give the user as much as its mask. */
		if (view->env->o.acl && (a->flags & ATTR_HAS_XATTRS))
			st->st_mode |= (st->st_mode & S_IRWXG) << 3;
	}
	if (closed->mode >> 3 != (closed->mode & 7) &&
	    st->st_gid != closed->gid) {
		const mode_t common = st->st_mode & st->st_mode >> 3 & 7;

		st->st_mode &= ~(mode_t)077 | common * 011;
		st->st_gid = closed->gid;
	}
	st->st_mode &= ~closed->mode;
}

void view_fill_stat(const struct fs_view *view, const struct attr *a,
		    struct stat *st)
{
	*st = (struct stat){
		.st_ino = attr_ino(a),
		.st_mode = fs_shown_mode(&view->env->o, a),
		.st_nlink =
			1 + a->other_names, /* subdirectories do not count */
		.st_uid = a->uid,
		.st_gid = mount_group_shown_gid(&view->env->o.mount_group,
						a->gid),
		.st_size = (off_t)a->length,
		.st_blksize = view_is_streamed(view, a->id) ? STREAMED_READ_SIZE
							    : READ_SIZE,
		.st_blocks = (blkcnt_t)((a->length + 511) / 512),
	};
	private_mount_show(&st->st_uid, &st->st_gid, &st->st_mode);
	if ((a->flags & ATTR_SCRATCH_MOUNT) && !(a->flags & ATTR_WRITABLE))
		view_show_as_own(st);
	if (view->env->o.closed.mode && view_is_root(view, a->id))
		view_close_root(view, a, st);
	st->st_atim = st->st_mtim = timespec_of(a->mtime_ns);
	st->st_ctim = timespec_of(a->ctime_ns ? a->ctime_ns : a->mtime_ns);
	if (S_ISLNK(a->mode))
		st->st_size = (off_t)a->target.len;
}

void view_stat(struct fs_view *view, const struct attr *a, struct stat *st)
{
	view_fill_stat(view, a, st);
	if (S_ISREG(a->mode) && !view->snapshot &&
	    !names_has_id(&view->names, a->id))
		names_put(&view->names, a->id, "", 0, a,
			  (struct lease_stamp){ 0 });
}

void view_keep_ticket(struct fs_view *view, uint64_t id)
{
	struct snapshot_entry e;
	uint64_t ticket;

	if (!view->snapshot || !snapshot_get(view->snapshot, id, &e) ||
	    !e.attr.ticket)
		return;
	ticket = client_keep_ticket(view->env->client, id, e.attr.ticket);
	if (ticket != e.attr.ticket)
		snapshot_set_ticket(view->snapshot, id, ticket);
}

/* ---- open files and directories ---- */

bool view_has_backing(const struct fs_view *view, fuse_ino_t node)
{
	const struct backing *b = open_files_backing(&view->open, node);

	return b && b->id;
}

bool view_dir_is_open(const struct fs_view *view, fuse_ino_t node)
{
	const struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(&view->dirs, &at)))
		if (((const struct open_dir *)slot->value)->id ==
		    view_id(view, node))
			return true;
	return false;
}

static size_t view_list_open_dirs(const struct fs_view *view, uint64_t *ids,
				  size_t max)
{
	const struct map_slot *slot;
	size_t at = 0, n = 0;

	while (n < max && (slot = map_next(&view->dirs, &at)))
		ids[n++] = ((const struct open_dir *)slot->value)->id;
	return view->dirs.used;
}

size_t view_list_open(const struct fs_view *view, uint64_t *inos, size_t max)
{
	size_t n = view_list_open_dirs(view, inos, max), at = 0;
	const struct map_slot *slot;

	for (; (slot = map_next(&view->open.by_id, &at)); n++)
		if (n < max)
			inos[n] = view_ino(view, slot->key);
	return n;
}

/* ---- errors ---- */

/* An under-storage that is down fails thousands of reads a second. */
static void log_eio(struct fs_view *view, uint64_t node, const char *what,
		    int code, const struct err *err)
{
	uint64_t second = loop_now_ms(view->env->loop) / 1000;

	if (second != view->logged_second) {
		view->logged_second = second;
		view->logged = 0;
	}
	if (view->logged++ < LOGGED_A_SECOND)
		log_job_warn("a file operation has failed",
			     "FUSE request failed",
			     "request=%s node=%" PRIu64 " code=%d error=\"%s\"",
			     what, node, code,
			     err && err->msg[0] ? err->msg : err_text(code));
	else if (view->logged == LOGGED_A_SECOND + 1)
		log_warn("further failed FUSE requests are not logged in this "
			 "second",
			 "limit_per_second=%d", LOGGED_A_SECOND);
}

void fs_reply_error(fuse_req_t req, uint64_t node, const char *what, int code,
		    const struct err *err)
{
	int number = fuse_errno(code);

	if (number == EIO)
		log_eio(view_of(req), node, what, code, err);
	/* The kernel looks its name up again. */
	if (number == ESTALE && view_of(req)->leases)
		leases_invalidate(view_of(req)->leases,
				  view_id(view_of(req), node));
	fuse_reply_err(req, number);
}

/* ---- startup and shutdown ---- */

/* The next process needs them for open files that the leader no longer has. */
static void view_store_tickets(const struct fs_env *env)
{
	void *memory = memory_file_map(env->memory, MEMORY_TICKETS,
				       MEMORY_TICKETS_BYTES);

	if (memory)
		client_store_tickets(env->client, memory, MEMORY_TICKETS_BYTES);
}

/* The directory may have been renamed, so a successor must not look its path up
 * again. */
static void view_open_root(struct fs_view *view, uint64_t root)
{
	if (strcmp(view->env->o.path, "/") == 0) {
		view->root = root ? root : FUSE_ROOT_ID;
		return;
	}
	view->stored_root = memory_file_map(view->env->memory, MEMORY_ROOT,
					    sizeof(view->root));
	view_set_root(view,
		      root || !view->stored_root ? root : *view->stored_root);
}

static bool view_is_open(void *open, uint64_t id)
{
	return open_files_count(open, id).all > 0;
}

void view_init(struct fs_view *view, const struct fs_env *env,
	       const struct view_options *o)
{
	*view = (struct fs_view){ .env = env, .snapshot = o->snapshot };
	view_open_root(view, o->root);
	view_store_tickets(env);
	open_files_init(&view->open, env->loop, env->client, env->memory,
			SESSION_MEMORY);
	client_set_open_files(env->client, view_is_open, &view->open);
	map_init(&view->dirs);
	names_init(&view->names, &o->names);
	view->names.keeps_replaced = true;
}

void view_open_leases(struct fs_view *view, const struct leases_options *o)
{
	view->leases = leases_new(view->env->loop, o);
	view->shared_names =
		shared_names_new(o->client, view->leases, &view->names);
	view->name_prefetch = name_prefetch_new(&(struct name_prefetch_options){
		.client = o->client,
		.leases = view->leases,
		.session = o->session,
		.names = &view->names,
	});
}

static void view_version_read(struct open_files *o, struct client_file *file)
{
	const struct fs_view *view = container_of(o, struct fs_view, open);
	const struct node *n = nodes_get(&view->nodes, file->id);

	if (n)
		*file = (struct client_file){ node_was_emptied(n)
						      ? 0
						      : n->s.version,
					      n->s.version_length };
}

int view_load_nodes(struct fs_view *view, struct err *err)
{
	const int rv = nodes_init(&view->nodes, &view->open, view->env->memory);

	if (rv == -EPROTO)
		return err_set(
			err, rv,
			"the mountpoint was created by an incompatible "
			"version of acached: unmount it and mount it again");
	if (rv)
		return err_set(err, rv,
			       "cannot map the mountpoint's memory file: %s",
			       err_text(rv));
	view->nodes.has_acls = view->env->o.acl;
	view->open.reads = view_version_read;
	return 0;
}

void view_close_leases(struct fs_view *view, bool unmounted,
		       void (*closed)(void *owner))
{
	name_prefetch_free(view->name_prefetch);
	view->name_prefetch = NULL;
	shared_names_close(view->shared_names);
	view->shared_names = NULL;
	leases_close(view->leases, unmounted, closed);
}
