#include "fuse/fs.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>
#include <time.h>

#include "base/mem.h"
#include "base/time_ns.h"
#include "fuse/coherence/page_cache.h"
#include "fuse/coherence/stale_node.h"
#include "fuse/coherence/tail.h"
#include "fuse/session/errors.h"
#include "fuse/session/memory_file.h"
#include "launch/private_mount.h"
#include "runtime/buffer.h"
#include "runtime/secret.h"

#define LOG_MODULE "fuse"
#include "runtime/log.h"

enum { LOGGED_A_SECOND = 10 };

/* What programs like Python read at once, however little they want.  More would
 * cost those who jump about, and saves nothing: who reads in order has the
 * kernel's read-ahead. */
#define READ_SIZE (32 << 10)

struct fs *fs_of(fuse_req_t req)
{
	return session_owner(req);
}

uint64_t fs_length(const struct fs *fs, uint64_t id)
{
	struct attr a;

	return fs_known(fs, id, &a) ? a.length : UINT64_MAX;
}

bool fs_known(const struct fs *fs, uint64_t id, struct attr *out)
{
	struct known_name room;
	const struct known_name *k = names_get_id(&fs->names, id, &room);
	const struct attr *a = k ? &k->attr : open_files_get(&fs->open, id);
	struct snapshot_entry e;

	if (fs->o.snapshot && snapshot_get(fs->o.snapshot, id, &e))
		a = &e.attr;
	if (a)
		*out = *a;
	return a != NULL;
}

bool fs_known_node(const struct fs *fs, fuse_ino_t node, struct attr *out)
{
	const struct node *n = nodes_get(&fs->nodes, node);

	if (!n)
		return fs_known(fs, node, out);
	*out = node_attr(n);
	out->length = n->s.version_length;
	return true;
}

struct node *fs_node_entry(struct fs *fs, fuse_ino_t node, const struct attr *a)
{
	struct node *n = nodes_get(&fs->nodes, node);
	struct attr its = *a, known;

	if (n)
		return n;
	its.id = node;
	if (fs_known(fs, node, &known))
		its.length = known.length;
	return nodes_add(&fs->nodes, node, &its);
}

static struct timespec timespec_of(uint64_t ns)
{
	return (struct timespec){ (time_t)time_ns_in(ns, TIME_NS_S),
				  (long)time_ns_rest(ns, TIME_NS_S) };
}

static void fill_stat(const struct fs *fs, const struct attr *a,
		      struct stat *st)
{
	*st = (struct stat){
		.st_ino = attr_ino(a),
		.st_mode = mount_group_shown_mode(&fs->o.mount_group, a->mode),
		.st_nlink =
			1 + a->other_names, /* subdirectories do not count */
		.st_uid = a->uid,
		.st_gid = mount_group_shown_gid(&fs->o.mount_group, a->gid),
		.st_size = (off_t)a->length,
		.st_blksize = READ_SIZE,
		.st_blocks = (blkcnt_t)((a->length + 511) / 512),
	};
	private_mount_show(&st->st_uid, &st->st_gid, &st->st_mode);
	st->st_atim = st->st_mtim = timespec_of(a->mtime_ns);
	st->st_ctim = timespec_of(a->ctime_ns ? a->ctime_ns : a->mtime_ns);
	if (S_ISLNK(a->mode))
		st->st_size = (off_t)a->target.len;
}

void fs_stat(struct fs *fs, const struct attr *a, struct stat *st)
{
	fill_stat(fs, a, st);
	if (S_ISREG(a->mode) && !fs->o.snapshot &&
	    !names_has_id(&fs->names, a->id))
		names_put(&fs->names, a->id, "", 0, a,
			  (struct lease_stamp){ 0 });
}

uint64_t fs_id(const struct fs *fs, fuse_ino_t node)
{
	const struct node *n = nodes_get(&fs->nodes, node);

	if (n)
		return n->s.version;
	return node == FUSE_ROOT_ID ? fs->root : node;
}

uint64_t fs_ino(const struct fs *fs, fuse_ino_t node)
{
	const uint64_t id = fs_id(fs, node);
	struct attr a;

	return fs_known_node(fs, node, &a) && a.ino ? a.ino : id;
}

fuse_ino_t fs_node(const struct fs *fs, uint64_t id)
{
	return id == fs->root ? FUSE_ROOT_ID : id;
}

bool fs_has_backing(const struct fs *fs, fuse_ino_t node)
{
	const struct backing *b = open_files_backing(&fs->open, node);

	return b && b->id;
}

static bool is_writable_file(const struct attr *a)
{
	return S_ISREG(a->mode) && (a->flags & ATTR_WRITABLE);
}

static void stat_node(fuse_req_t req, const struct node *n, struct stat *st)
{
	struct fs *fs = fs_of(req);
	const struct attr a = node_attr(n);

	fill_stat(fs, &a, st);
	if (node_is_removed(n))
		st->st_nlink = 0;
	pages_before_attrs(fs, n, fuse_req_ctx(req)->pid);
}

void fs_stat_node(fuse_req_t req, fuse_ino_t node, const struct attr *a,
		  struct stat *st)
{
	struct fs *fs = fs_of(req);
	struct node *n = nodes_get(&fs->nodes, node);

	if (n) {
		nodes_update(&fs->nodes, n, a);
		stat_node(req, n, st);
	} else {
		fs_stat(fs, a, st);
	}
}

/* As nodes_resolve().  A writer that was sent to look the name up again must
 * find the node that was bound for it, so that one takes the new version even
 * if readers have it open. */
static struct node *resolve_node(struct fs *fs, const struct attr *a)
{
	struct node *n = nodes_of_file(&fs->nodes, attr_ino(a));

	if (n && a->id > n->s.version && !n->write_handle &&
	    retry_expects_writer(&fs->retries, n->s.ino) &&
	    !fs_has_backing(fs, n->s.id)) {
		nodes_adopt(&fs->nodes, n, a);
		nodes_save(&fs->nodes, n);
		pages_drop(fs, n, NULL, NULL);
	}
	return nodes_resolve(&fs->nodes, a);
}

void fs_reserve_node(struct fs *fs, pid_t thread, const struct attr *a)
{
	struct node *n = resolve_node(fs, a);

	if (fs_has_backing(fs, n ? n->s.id : a->id)) {
		if (n)
			nodes_bind(&fs->nodes, n, false);
		n = nodes_add(&fs->nodes, 0, a);
	} else if (!n) {
		n = nodes_add(&fs->nodes, a->id, a);
	}
	if (n && !node_is_removed(n))
		nodes_bind(&fs->nodes, n, true);
	retry_expect_writer(&fs->retries, thread, attr_ino(a));
}

/* Each commit of another host waits until the kernel has forgotten the file's
 * name.  So where others write, the kernel asks us at each use. */
void fs_entry(fuse_req_t req, uint64_t dir, const struct attr *a,
	      struct lease_stamp stamp, struct fuse_entry_param *e)
{
	struct fs *fs = fs_of(req);
	const struct node *n = S_ISREG(a->mode) ? resolve_node(fs, a) : NULL;
	const bool lent = !fs->o.root_squash && /* root_squash.h */
			  (!is_writable_file(a) ||
			   !leases_dir_is_contended(fs->leases, dir));
	uint64_t ms = 0;

	fs->root_is_new = false;
	if (!n || n->s.version == a->id)
		ms = lent ? leases_issue_ttl(fs->leases, a->id, stamp)
			  : leases_issue_attr_ttl(fs->leases, a->id, stamp);
	*e = (struct fuse_entry_param){
		.ino = n ? n->s.id : a->id,
		.attr_timeout = (double)ms / 1000,
		.entry_timeout = lent ? (double)ms / 1000 : 0,
	};
	if (n)
		stat_node(req, n, &e->attr);
	else
		fs_stat(fs, a, &e->attr);
}

/* Whether the names of the version lead to this node.  The kernel learns of
 * changes only for that one, and not for a node that was left to readers. */
static bool is_named_node(const struct fs *fs, fuse_ino_t node, uint64_t id)
{
	const struct node *bound = nodes_of_version(&fs->nodes, id);

	return node == (bound ? bound->s.id : fs_node(fs, id));
}

void fs_reply_attr(fuse_req_t req, fuse_ino_t node, const struct attr *a,
		   struct lease_stamp stamp)
{
	struct fs *fs = fs_of(req);
	uint64_t ms = 0;
	struct stat st;

	fs_stat_node(req, node, a, &st);
	if (a->id == fs_id(fs, node) && is_named_node(fs, node, a->id) &&
	    !fs->root_is_new)
		ms = is_writable_file(a)
			     ? leases_issue_attr_ttl(fs->leases, a->id, stamp)
			     : leases_issue_ttl(fs->leases, a->id, stamp);
	fuse_reply_attr(req, &st, (double)ms / 1000);
}

uint64_t fs_time_ns(void)
{
	struct timespec t;

	clock_gettime(CLOCK_REALTIME, &t);
	return (uint64_t)t.tv_sec * TIME_NS_S + (uint64_t)t.tv_nsec;
}

/* An under-storage that is down fails thousands of reads a second. */
static void log_eio(struct fs *fs, uint64_t node, const char *what, int code,
		    const struct err *err)
{
	uint64_t second = loop_now_ms(fs->loop) / 1000;

	if (second != fs->logged_second) {
		fs->logged_second = second;
		fs->logged = 0;
	}
	if (fs->logged++ < LOGGED_A_SECOND)
		log_warn("FUSE request failed",
			 "request=%s node=%" PRIu64 " code=%d error=\"%s\"",
			 what, node, code,
			 err && err->msg[0] ? err->msg : err_text(code));
	else if (fs->logged == LOGGED_A_SECOND + 1)
		log_warn("further failed FUSE requests are not logged in this "
			 "second",
			 "limit_per_second=%d", LOGGED_A_SECOND);
}

void fs_reply_error(fuse_req_t req, uint64_t node, const char *what, int code,
		    const struct err *err)
{
	int number = fuse_errno(code);

	if (number == EIO)
		log_eio(fs_of(req), node, what, code, err);
	/* The kernel looks its name up again. */
	if (number == ESTALE && fs_of(req)->leases)
		leases_invalidate(fs_of(req)->leases, fs_id(fs_of(req), node));
	fuse_reply_err(req, number);
}

/* What this file system is, for the kernel: once a mountpoint. */
void fs_negotiate(void *session, struct fuse_conn_info *conn)
{
	const struct fs *fs = session_owner_of(session);

	/* Keep only these of libfuse's defaults, which change between its
	 * versions.  AUTO_INVAL_DATA is not needed: the page cache of a node
	 * never changes, and opendir drops listings. */
	conn->want &= FUSE_CAP_ASYNC_DIO | FUSE_CAP_ATOMIC_O_TRUNC |
		      FUSE_CAP_IOCTL_DIR | FUSE_CAP_HANDLE_KILLPRIV |
		      FUSE_CAP_POSIX_LOCKS | FUSE_CAP_FLOCK_LOCKS;
	conn->want |= conn->capable &
		      (FUSE_CAP_ASYNC_READ | FUSE_CAP_PARALLEL_DIROPS |
		       FUSE_CAP_READDIRPLUS | FUSE_CAP_READDIRPLUS_AUTO |
		       FUSE_CAP_EXPLICIT_INVAL_DATA | FUSE_CAP_CACHE_SYMLINKS);
	/* The umask does not count where an ACL is inherited. */
	if (fs->o.acl)
		conn->want |= conn->capable &
			      (FUSE_CAP_POSIX_ACL | FUSE_CAP_DONT_MASK);
	conn->max_write =
		SESSION_MAX_WRITE; /* which libfuse makes max_pages of */
	/* Read-ahead of an under-storage that is stuck counts against it. */
	conn->max_background = 1024;
	conn->congestion_threshold = 768;
}

static void fs_forget(fuse_req_t req, fuse_ino_t ino ATTR_UNUSED,
		      uint64_t n ATTR_UNUSED)
{
	fuse_reply_none(req);
}

static void fs_forget_multi(fuse_req_t req, size_t n ATTR_UNUSED,
			    struct fuse_forget_data *at ATTR_UNUSED)
{
	fuse_reply_none(req);
}

static const struct fuse_lowlevel_ops handlers = {
	.init = fs_negotiate,
	.lookup = fs_lookup,
	.forget = fs_forget,
	.forget_multi = fs_forget_multi,
	.getattr = fs_getattr,
	.readlink = fs_readlink,
	.open = fs_open,
	.read = deferred_open_read,
	.release = fs_release,
	.opendir = fs_opendir,
	.readdir = fs_readdir,
	.readdirplus = fs_readdirplus,
	.releasedir = fs_releasedir,
	.statfs = fs_statfs,
	.ioctl = fs_ioctl,
	.getxattr = fs_getxattr,
	.listxattr = fs_listxattr,
	.setxattr = fs_setxattr,
	.removexattr = fs_removexattr,
};

void fs_ops(struct fuse_lowlevel_ops *ops, bool xattr)
{
	*ops = handlers;
	if (xattr)
		return;
	ops->getxattr = NULL;  /* libfuse answers ENOSYS, and is not asked */
	ops->listxattr = NULL; /* again */
	ops->setxattr = NULL;
	ops->removexattr = NULL;
}

static void on_control(void *owner, unsigned pipe, int fd, const char *dir,
		       bool new)
{
	prefetch_list(((struct fs *)owner)->prefetch, pipe, fd, dir, new);
}

static void on_list_closed(void *owner, unsigned pipe)
{
	control_closed(((struct fs *)owner)->control, pipe);
}

static void open_control(struct fs *fs)
{
	const struct prefetch_options o = {
		.closed = on_list_closed,
		.owner = fs,
	};
	const struct control_options control = {
		.client = fs->o.client,
		.mountpoint = fs->o.mountpoint,
		.memory = fs->o.memory,
		.opened = on_control,
		.owner = fs,
	};

	fs->prefetch = prefetch_new(fs, &o);
	if (fs->o.mountpoint)
		fs->control = control_new(fs->loop, &control);
}

/*
 * The kernel needs the attributes for the next use of the entry.  For one that
 * is gone it gets ESTALE then, and looks the name up again.
 *
 * Names are not taken from it: that waits for the lock of their directory,
 * which a lookup may hold that waits for us, and a process that waits there
 * cannot be killed and replaced.
 */
static bool on_changed(void *owner, uint64_t id)
{
	struct fs *fs = owner;
	const struct node *n = nodes_of_version(&fs->nodes, id);
	const bool expired =
		(fs->root_is_new && id == fs->root) ||
		session_expire_attrs(fs->o.device, fs_node(fs, id));

	stale_announce_readers(fs, id);
	tail_watch(fs, id);
	if (n) {
		tail_watch(fs, n->s.id);
		pages_note_expiry(fs, n->s.id);
	}
	if (n && n->s.id != id)
		return session_expire_attrs(fs->o.device, n->s.id);
	return expired;
}

static size_t list_open(void *owner, uint64_t *inos, size_t max)
{
	const struct fs *fs = owner;
	size_t n = fs_dirs_list_open(fs, inos, max), at = 0;
	const struct map_slot *slot;

	for (; (slot = map_next(&fs->open.by_id, &at)); n++)
		if (n < max)
			inos[n] = fs_ino(fs, slot->key);
	return n;
}

static void open_leases(struct fs *fs)
{
	const struct leases_options o = {
		.client = fs->o.client,
		.session = fs->o.lease_session,
		.kernel_ttl_ms = fs->o.ttl_ms,
		.successor = fs->o.successor,
		.changed = on_changed,
		.relisted = fs_dirs_changed,
		.list_open = list_open,
		.owner = fs,
	};

	fs->leases = leases_new(fs->loop, &o);
	fs->name_prefetch = name_prefetch_new(&(struct name_prefetch_options){
		.client = o.client,
		.leases = fs->leases,
		.session = o.session,
		.names = &fs->names,
	});
}

/* The next process needs them for open files that the leader no longer has. */
static void fs_store_tickets(const struct fs_options *o)
{
	void *memory = memory_file_map(o->memory, MEMORY_TICKETS,
				       MEMORY_TICKETS_BYTES);

	if (memory)
		client_store_tickets(o->client, memory, MEMORY_TICKETS_BYTES);
}

void fs_set_root(struct fs *fs, uint64_t id)
{
	fs->root = id;
	if (fs->stored_root)
		*fs->stored_root = id;
}

/* The directory may have been renamed, so a successor must not look its path up
 * again. */
static void fs_open_root(struct fs *fs)
{
	if (strcmp(fs->o.path, "/") == 0) {
		fs->root = fs->o.root ? fs->o.root : FUSE_ROOT_ID;
		return;
	}
	fs->stored_root =
		memory_file_map(fs->o.memory, MEMORY_ROOT, sizeof(fs->root));
	fs_set_root(fs, fs->o.root || !fs->stored_root ? fs->o.root
						       : *fs->stored_root);
}

static bool fs_is_open(void *open, uint64_t id)
{
	return open_files_count(open, id).all > 0;
}

void fs_init(struct fs *fs, struct loop *loop, const struct fs_options *o)
{
	*fs = (struct fs){ .loop = loop,
			   .o = *o,
			   .root_is_new = !o->successor };
	fs_open_root(fs);
	/* Handles of another process of this mountpoint are none of ours. */
	secret_random(&fs->last_handle, sizeof(fs->last_handle));
	fs_store_tickets(o);
	open_files_init(&fs->open, loop, o->client, o->memory, SESSION_MEMORY);
	client_set_open_files(o->client, fs_is_open, &fs->open);
	fs->passthrough = (struct passthrough){
		.open = &fs->open,
		.client = o->client,
		.device = o->device,
		.least = o->passthrough,
	};
	passthrough_init(&fs->passthrough);
	fs->o.loops.client = o->client;
	fs->loops = loops_new(loop, &fs->o.loops);
	open_control(fs);
	names_init(&fs->names, &o->names);
	fs->names.keeps_replaced = true;
	retries_init(&fs->retries, loop);
	if (!o->snapshot)
		open_leases(fs);
	fs->statfs = mem_alloc(sizeof(*fs->statfs));
	fs_dirs_init(fs);
	fs->hot = buffer_get(FS_HOT);
	memset(fs->hot, 0, FS_HOT); /* present */
}

void fs_leave(struct fs *fs, bool unmounted, void (*left)(void *fs))
{
	name_prefetch_free(fs->name_prefetch);
	fs->name_prefetch = NULL;
	if (fs->leases)
		leases_close(fs->leases, unmounted, left);
	else
		left(fs);
}
