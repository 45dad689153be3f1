#include "fuse/create_race.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "fuse/follow.h"
#include "fuse/gone.h"
#include "fuse/writable.h"

/* Each attempt fails only if another host changes the name meanwhile. */
enum { ATTEMPTS_MAX = 1000 };

/* The request's `more`. */
struct create_race {
	void (*create_again)(struct request *r);
	fuse_ino_t node; /* of the existing file */
};

static void race_look_up(struct request *r);

static pid_t thread_of(const struct request *r)
{
	return fuse_req_ctx(r->req)->pid;
}

/* The caller's capabilities are not known, and its supplementary groups may not
 * be.  Others than the owner are subject to further checks, as of
 * fs.protected_regular, so the kernel gets the first attempt.  It also gets a
 * truncation that may have to clear set-ID bits. */
static bool race_is_permitted(const struct request *r, const struct attr *a)
{
	const struct fuse_ctx *who = fuse_req_ctx(r->req);
	const int access = r->fi.flags & O_ACCMODE;
	const unsigned wanted =
		(access != O_WRONLY ? S_IROTH : 0) |
		(access != O_RDONLY || (r->fi.flags & O_TRUNC) ? S_IWOTH : 0);
	unsigned allowed = a->mode >> 3;

	if (!S_ISREG(a->mode) ||
	    ((a->mode & (S_ISUID | S_ISGID)) && (r->fi.flags & O_TRUNC)) ||
	    (r->fs->o.root_squash && who->uid == 0))
		return false;
	if (who->uid == a->uid)
		allowed = a->mode >> 6;
	else if (!retry_is_running(&r->fs->retries, who->pid) ||
		 (r->fs->o.acl && (a->flags & ATTR_HAS_XATTRS)))
		return false;
	else if (!change_is_by_member(r, a->gid))
		allowed &= a->mode;
	return (allowed & wanted) == wanted;
}

static void race_leave_to_kernel(struct request *r)
{
	(void)retry_refuse(&r->fs->retries, thread_of(r), r->node);
	fuse_reply_err(r->req, ESTALE);
}

/* The kernel may keep neither the name nor the attributes. */
static void race_opened(struct request *r, const void *reply ATTR_UNUSED)
{
	const struct create_race *c = r->more;
	struct node *n = nodes_get(&r->fs->nodes, c->node);
	const struct attr a = node_attr(n);
	struct fuse_entry_param e = { .ino = c->node };

	if (!write_take_handle(r, n)) {
		fuse_reply_err(r->req, ENFILE);
		return;
	}
	fs_stat_node(r->fs, c->node, &a, &e.attr);
	write_reply_open(r, n, &e);
}

static void race_open_failed(struct request *r, int code)
{
	if (code == -ESTALE)
		race_look_up(r);
	else
		fs_reply_error(r->req, r->node, "create", code, &r->call.err);
}

static void race_lookup_failed(struct request *r, int code)
{
	struct create_race *c = r->more;
	void (*create_again)(struct request *) = c->create_again;

	if (code != -ENOENT) {
		gone_fail_in(r, r->node, code);
		return;
	}
	free(c);
	r->more = NULL;
	create_again(r);
}

static void race_found(struct request *r, const void *reply)
{
	static const struct request_ops next = { "create", NULL, race_opened,
						 race_open_failed };
	const struct attr *a = &((const struct lookup_reply *)reply)->attr;
	struct create_race *c = r->more;
	struct fuse_entry_param e;

	if (S_ISDIR(a->mode)) {
		fuse_reply_err(r->req, EISDIR);
		return;
	}
	if (!race_is_permitted(r, a)) {
		race_leave_to_kernel(r);
		return;
	}
	fs_entry(r->fs, request_id(r), a, (struct lease_stamp){ 0 }, &e);
	c->node = e.ino;
	retry_note_lookup(&r->fs->retries, thread_of(r), r->node, e.ino,
			  (schema_bytes){ 0 });
	r->ops = &next;
	follow_to_write(r->fs, c->node, thread_of(r), r->fi.flags & O_TRUNC,
			request_go_on, request_hold(r));
}

static void race_look_up(struct request *r)
{
	static const struct request_ops ops = { "create", NULL, race_found,
						race_lookup_failed };

	if (++r->asked > ATTEMPTS_MAX) {
		race_leave_to_kernel(r);
		return;
	}
	r->ops = &ops;
	request_call(r, client_lookup(request_id(r), r->text, strlen(r->text),
				      0, 0));
}

void create_race_open(struct request *r,
		      void (*create_again)(struct request *r))
{
	struct create_race *c = mem_alloc(sizeof(*c));

	c->create_again = create_again;
	r->more = c;
	race_look_up(r);
}
