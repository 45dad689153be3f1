/*
 * Moves an open node to the latest version of its file.
 *
 * Usually a lease guarantees that the node's version is the latest, and no call
 * is needed.  Otherwise the master returns the latest version, together with a
 * write plan for it.  If the node has been edited or committed in the meantime,
 * the procedure starts again after that commit.
 */
#include "fuse/coherence/revalidate.h"

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"
#include "client/operations.h"
#include "fuse/coherence/name_cache.h"
#include "fuse/coherence/page_cache.h"
#include "fuse/coherence/stale_node.h"
#include "fuse/write/write_handle.h"

enum {
	/* After this many calls, a commit has merged every version that existed
	 * when the revalidation began. */
	ASKS = 2,
	WANTED_MS = 5000, /* how long a new node waits for its writer */
};

struct following {
	struct fs *fs;
	fuse_ino_t node;
	bool writes, anew;
	pid_t thread; /* that opens it for writing */
	fs_done_fn done;
	void *arg;
	struct cluster_call call;
	uint64_t version; /* of the node when the master was asked */
	unsigned asked;
};

static void follow(struct following *f);

static struct node *node_of(const struct following *f)
{
	return nodes_get(&f->fs->nodes, f->node);
}

static void end_following(struct following *f, int code)
{
	const struct pen_work empty = { .verb = WRITER_RESIZE };
	struct node *n = node_of(f);

	if (!code && f->anew)
		pen_run(f->fs, f->node, &empty, f->done, f->arg);
	else if (!code && !f->writes && n && node_is_invalidating(n))
		pages_wait(f->fs, n, f->done, f->arg);
	else
		f->done(f->arg, code);
	n = node_of(f);
	if (n)
		pen_settle(n);
	free(f);
}

static void on_committed(void *arg, int result)
{
	if (result < 0)
		end_following(arg, result);
	else
		follow(arg);
}

/* The later version may have come from our own background commit.  Committing
 * again would send a half-written file to the storage, so just ask again; this
 * call does not count against ASKS. */
static void on_background_ended(void *arg, int result)
{
	struct following *f = arg;

	f->asked--;
	on_committed(f, result);
}

static bool has_backing(const struct following *f)
{
	return fs_has_backing(f->fs, f->node);
}

static bool may_refuse(const struct following *f)
{
	return retry_refuse(&f->fs->retries, f->thread, f->node);
}

/* The retry must find the node that is bound to the file now. */
static int send_to_bound(const struct following *f, const struct attr *a)
{
	(void)may_refuse(f);
	retry_expect_writer(&f->fs->retries, f->thread, attr_ino(a));
	return -ESTALE;
}

/* Leaves the node to its readers, and binds a new one that the kernel gets when
 * it repeats the lookup. */
static int split_off(const struct following *f, const struct attr *a)
{
	struct fs *fs = f->fs;
	struct node *n = node_of(f);

	if (n)
		nodes_bind(&fs->nodes, n, false);
	n = nodes_add(&fs->nodes, 0, a);
	if (!n)
		return -ENFILE;
	n->wanted_ms = loop_now_ms(fs->loop) + WANTED_MS;
	nodes_bind(&fs->nodes, n, true);
	return send_to_bound(f, a);
}

static int begin_to_write(struct following *f, const struct plan_write_reply *p)
{
	struct fs *fs = f->fs;
	const struct node *bound =
		nodes_of_file(&fs->nodes, attr_ino(&p->attr));
	const enum pen_start start = f->anew ? START_TRUNCATING : PEN_GOES_ON;
	struct node *n;

	if (bound && bound->s.id != f->node)
		return send_to_bound(f, &p->attr);
	if (has_backing(f) ||
	    (p->attr.id != f->version &&
	     open_files_count(&fs->open, f->node).all &&
	     !(bound && retry_awaits_writer(&fs->retries, bound->s.ino)) &&
	     may_refuse(f)))
		return split_off(f, &p->attr);
	n = fs_node_entry(fs, f->node, &p->attr);
	if (!n)
		return -ENFILE;
	nodes_bind(&fs->nodes, n, true);
	f->anew = false;
	return pen_open(fs, n, &p->attr, &p->plan, start);
}

/* The file was removed after the lookup.  Nothing of it is ever committed. */
static int write_unlinked(struct following *f)
{
	static const struct write_plan plan = { .type = WRITE_MUST_CACHE };
	const enum pen_start start = f->anew ? PEN_ANEW : PEN_GOES_ON;
	struct node *n;
	struct attr a;

	if (may_refuse(f) || has_backing(f))
		return -ESTALE;
	n = gone_unlinked_node(f->fs, f->node);
	if (!n)
		return -ESTALE;
	if (n->pen)
		return 0;
	a = node_attr(n);
	f->anew = false;
	return pen_open(f->fs, n, &a, &plan, start);
}

static int move_readers(struct following *f, const struct attr *a)
{
	struct node *n;

	if (a->id == f->version || has_backing(f))
		return 0;
	n = fs_node_entry(f->fs, f->node, a);
	if (!n)
		return -ENFILE;
	pages_adopt(f->fs, n, a);
	nodes_bind(&f->fs->nodes, n,
		   node_is_bound(n) || !nodes_of_file(&f->fs->nodes, n->s.ino));
	return 0;
}

static void on_plan(struct cluster_call *call, int code, const void *reply)
{
	struct following *f = container_of(call, struct following, call);
	const struct plan_write_reply *p = reply;
	struct node *n = node_of(f);
	struct pen *pen = n ? n->pen : NULL;

	if (code == -ESTALE && call->heard && f->writes) {
		end_following(f, write_unlinked(f));
		return;
	}
	if (code == -ENOENT || code == ERR_CHANGED)
		code = -ESTALE;
	if (!code && f->writes && !(p->attr.flags & ATTR_WRITABLE))
		code = -EROFS;
	if (code) { /* A node without a later version stays as it is. */
		if ((code == -ESTALE && pen) ||
		    (!f->writes && (code == -ESTALE || code == -EROFS)))
			code = 0;
		end_following(f, code);
	} else if (f->version != fs_id(f->fs, f->node)) {
		follow(f);
	} else if (!pen) {
		end_following(f, f->writes ? begin_to_write(f, p)
					   : move_readers(f, &p->attr));
	} else if (p->attr.id == f->version || node_was_emptied(n)) {
		end_following(f, 0);
	} else if (pen_is_dirty(pen)) {
		if (!pen_await_background(pen, on_background_ended, f))
			pen_commit_briefly(f->fs, f->node, on_committed, f);
	} else {
		end_following(
			f, pen_open(f->fs, n, &p->attr, &p->plan, PEN_GOES_ON));
	}
}

static void follow(struct following *f)
{
	const struct node *n = node_of(f);
	const bool has_pen = n && n->pen;
	const bool unsure = has_pen && pen_is_committing(n->pen);

	f->version = fs_id(f->fs, f->node);
	if (f->writes && n && node_is_removed(n)) {
		end_following(f, write_unlinked(f));
		return;
	}
	if ((has_pen &&
	     (f->anew || node_was_emptied(n) || node_is_removed(n))) ||
	    ((has_pen || !f->writes) &&
	     (f->asked >= ASKS ||
	      (!unsure && known_attrs(f->fs, f->version))))) {
		end_following(f, 0);
		return;
	}
	f->asked++;
	client_run(f->fs->o.client, &f->call,
		   client_plan_write(fs_ino(f->fs, f->node)), on_plan);
}

void follow_to_write(struct fs *fs, fuse_ino_t node, pid_t thread, bool anew,
		     fs_done_fn done, void *arg)
{
	const struct following f = { .fs = fs,
				     .node = node,
				     .writes = true,
				     .thread = thread,
				     .anew = anew,
				     .done = done,
				     .arg = arg };

	follow(mem_copy(&f, sizeof(f)));
}

void fs_refresh(struct fs *fs, fuse_ino_t node, fs_done_fn done, void *arg)
{
	const struct following f = {
		.fs = fs, .node = node, .done = done, .arg = arg
	};

	follow(mem_copy(&f, sizeof(f)));
}

static void follow_appends(struct fs *fs, struct node *n,
			   const struct plan_write_reply *latest)
{
	if (!pen_open(fs, n, &latest->attr, &latest->plan, PEN_GOES_ON))
		pen_settle(n);
}

const struct tail_pens follow_pens = { pen_has_edits, pen_hurry,
				       follow_appends };
