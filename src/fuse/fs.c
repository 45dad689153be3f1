/* Connects the modules of a mountpoint, and lists their handlers. */
#include "fuse/fs.h"

#include "fuse/programs/certifier.h"
#include "fuse/session/receivers.h"
#include "fuse/write/own_copy.h"
#include "fuse/xattr/xattr.h"
#include "runtime/system/held_dirs.h"

static void fs_forget(fuse_req_t req, fuse_ino_t, uint64_t)
{
	fuse_reply_none(req);
}

static void fs_forget_multi(fuse_req_t req, size_t, struct fuse_forget_data *)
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

bool fs_is_at_rest(void *modules, fuse_ino_t node)
{
	return !nodes_get(&fs_from(modules)->view.nodes, node);
}

static bool on_changed(void *owner, uint64_t id)
{
	struct fs *fs = owner;

	/* The invalidation must not overtake a reply with the old state. */
	receivers_flush(fs->env.receivers);
	return coherence_note_change(&fs->coherence, id);
}

static void on_gone(void *owner, uint64_t id)
{
	own_copy_note_gone(&((struct fs *)owner)->coherence, id);
}

static void on_relisted(void *owner, uint64_t dir)
{
	fs_dirs_changed(&((struct fs *)owner)->meta, dir);
}

static size_t list_open(void *owner, uint64_t *inos, size_t max)
{
	return view_list_open(&((struct fs *)owner)->view, inos, max);
}

static void open_leases(struct fs *fs, bool successor)
{
	const struct leases_options o = {
		.client = fs->env.client,
		.session = fs->env.lease_session,
		.kernel_ttl_ms = fs->env.o.ttl_ms,
		.successor = successor,
		.changed = on_changed,
		.gone = on_gone,
		.relisted = on_relisted,
		.list_open = list_open,
		.owner = fs,
	};

	held_dirs_set_mountpoint(fs->env.o.mountpoint);
	view_open_leases(&fs->view, &o);
}

static void connect_handlers(struct fs *fs, struct audit_opens *audit)
{
	fs->reads = (struct fs_reads){
		.env = &fs->env,
		.view = &fs->view,
		.coherence = &fs->coherence,
		.prefetch = fs->prefetch,
		.loops = fs->loops,
		.audit = audit,
	};
	fs->meta = (struct fs_metadata){
		.env = &fs->env,
		.view = &fs->view,
		.coherence = &fs->coherence,
		.control = prefetch_control(fs->prefetch),
	};
	fs->dataset = (struct fs_dataset){
		.env = &fs->env,
		.view = &fs->view,
		.control = prefetch_control(fs->prefetch),
		.audit = audit,
	};
	map_init(&fs->dataset.listings);
	fs->writes = (struct fs_writes){
		.env = &fs->env,
		.view = &fs->view,
		.coherence = &fs->coherence,
		.reads = &fs->reads,
	};
	fs->modules = (struct fs_modules){
		.env = &fs->env,
		.view = &fs->view,
		.coherence = &fs->coherence,
		.reads = &fs->reads,
		.meta = &fs->meta,
		.dataset = &fs->dataset,
		.writes = &fs->writes,
	};
}

void fs_init(struct fs *fs, const struct fs_options *o)
{
	struct loops_options loops = o->loops;
	struct prefetch_options prefetch = { .memory = o->prefetch_memory,
					     .read = fs_read };

	*fs = (struct fs){ .env = o->env };
	view_init(&fs->view, &fs->env, &o->view);
	loops.client = fs->env.client;
	fs->loops = loops_new(fs->env.loop, &loops);
	fs->certifier = certifier_new(&fs->view, loops.masters);
	coherence_init(&fs->coherence, &fs->view, o->successor);
	prefetch.loops = fs->loops;
	fs->prefetch = prefetch_new(&fs->view, &prefetch);
	connect_handlers(fs, o->audit);
	fs_reads_init(&fs->reads, o->stream_memory);
	fs_metadata_init(&fs->meta);
	if (!o->view.snapshot)
		open_leases(fs, o->successor);
}

void fs_leave(struct fs *fs, bool unmounted, void (*left)(void *fs))
{
	if (fs->view.leases)
		view_close_leases(&fs->view, unmounted, left);
	else
		left(fs);
}

void fs_note_probe(void *modules, fuse_ino_t node, bool cached)
{
	struct fs *fs = fs_from(modules);

	prefetch_note_probe(fs->prefetch, node, cached);
	fs_open_note_probe(&fs->reads, node, cached);
}
