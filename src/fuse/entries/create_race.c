/* Opens the existing file when a CREATE loses the race for its name to another
 * host: looks the name up, checks permissions, and opens the file. */
#include "fuse/entries/create_race.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "fuse/coherence/stale_node.h"
#include "fuse/common/open_access.h"
#include "fuse/common/squash_rules.h"
#include "fuse/write/revalidate.h"
#include "fuse/write/writable.h"
#include "launch/private_mount.h"

/* Each attempt fails only if another host changes the name meanwhile. */
enum { ATTEMPTS_MAX = 1000 };

/* The request's `more`. */
struct create_race {
	void (*create_again)(struct request *r);
	fuse_ino_t node; /* of the existing file */
	struct attr dir; /* Its id is 0 until it has been fetched. */
	/* `acl` is valid for a file with this ino, mode and owner. */
	struct attr file;
	size_t acl_len;
	char acl[];
};

static void race_look_up(struct request *r);

static pid_t thread_of(const struct request *r)
{
	return fuse_req_ctx(r->req)->pid;
}

static void race_leave_to_kernel(struct request *r)
{
	(void)retry_refuse(&r->modules->coherence->retries, thread_of(r),
			   r->node);
	fuse_reply_err(r->req, ESTALE);
}

/* The reply has TTLs of 0, so the kernel caches neither name nor attributes. */
static void race_opened(struct request *r, const void *)
{
	const struct create_race *c = r->more;
	struct node *n = nodes_get(&r->view->nodes, c->node);
	const struct attr a = node_attr(n);
	struct fuse_entry_param e = { .ino = c->node };

	if (!write_take_file_handle(r, n)) {
		fuse_reply_err(r->req, ENFILE);
		return;
	}
	coherence_stat_node(r->req, c->node, &a, &e.attr);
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
		stale_fail_in(r, r->node, code);
		return;
	}
	free(c);
	r->more = NULL;
	create_again(r);
}

/* ---- permissions: after each further call the name is looked up again ---- */

static void race_got_dir(struct request *r, const void *reply)
{
	struct create_race *c = r->more;

	c->dir = ((const struct getattr_reply *)reply)->attr;
	race_look_up(r);
}

static void race_got_acl(struct request *r, const void *reply)
{
	const struct xattr *acl = xattr_find(reply, ACL_ACCESS);
	const size_t len = acl ? acl->value.len : 0;
	struct create_race *c = mem_resize(r->more, sizeof(*c) + len, 1);

	r->more = c;
	c->acl_len = len;
	if (acl)
		memcpy(c->acl, acl->value.ptr, len);
	race_look_up(r);
}

static void race_cleared_bits(struct request *r, const void *)
{
	race_look_up(r);
}

static void race_call_failed(struct request *r, int code)
{
	struct create_race *c = r->more;

	c->file = (struct attr){ 0 };
	race_open_failed(r, code);
}

static bool race_has_acl_of(const struct create_race *c, const struct attr *a)
{
	return attr_ino(&c->file) == attr_ino(a) && c->file.mode == a->mode &&
	       c->file.uid == a->uid && c->file.gid == a->gid;
}

/* With root squash, a request from root already has the uid of `nobody`. */
static void race_identify(const struct request *r, struct caller *caller)
{
	const struct fuse_ctx *who = fuse_req_ctx(r->req);

	caller_init(caller, who->pid, who->uid, who->gid);
	caller->who.mount_group = r->env->o.mount_group;
	if (r->env->o.root_squash && who->uid == NOBODY &&
	    !caller->groups_known)
		caller->groups_known = caller->capabilities_known = true;
}

static void race_open(struct request *r, const struct attr *a)
{
	static const struct request_ops next = { "create", NULL, race_opened,
						 race_open_failed };
	struct create_race *c = r->more;
	struct fuse_entry_param e;

	coherence_entry(r->req, request_id(r), r->text, a,
			(struct lease_stamp){ 0 }, &e);
	c->node = e.ino;
	retry_note_lookup(&r->modules->coherence->retries, thread_of(r),
			  r->node, e.ino, (schema_bytes){ 0 });
	r->ops = &next;
	revalidate_for_write(r->modules->writes, c->node, thread_of(r),
			     r->fi.flags & O_TRUNC, request_go_on,
			     request_hold(r));
}

static void race_decide(struct request *r, const struct attr *a,
			schema_bytes acl, int level)
{
	static const struct request_ops clearing = { "create", NULL,
						     race_cleared_bits,
						     race_call_failed };
	const struct create_race *c = r->more;
	struct client_set_attr set = { .at = { a->id, "" },
				       .given = GIVEN_MODE,
				       .mode = a->mode };
	struct attr dir = c->dir, file = *a;
	struct caller caller;
	enum verdict verdict;

	dir.mode = fs_shown_mode(&r->env->o, &dir);
	file.mode = fs_shown_mode(&r->env->o, &file);
	private_mount_show(&dir.uid, &dir.gid, &dir.mode);
	private_mount_show(&file.uid, &file.gid, &file.mode);
	race_identify(r, &caller);
	verdict = caller_may_reuse(&caller, &file, &dir, level);
	if (verdict == VERDICT_ALLOWED)
		verdict = caller_may_open(&caller, &file, acl, r->fi.flags);
	if (r->fi.flags & O_TRUNC)
		set.mode = caller_mode_after_truncation(&caller, a);
	if (verdict == VERDICT_DENIED) {
		fuse_reply_err(r->req, EACCES);
	} else if (verdict == VERDICT_UNKNOWN ||
		   (set.mode != a->mode && !caller.capabilities_known)) {
		race_leave_to_kernel(r);
	} else if (set.mode != a->mode) {
		r->ops = &clearing;
		change_call_again(r, client_set_attr(&set));
	} else {
		race_open(r, a);
	}
	caller_close(&caller);
}

static void race_found(struct request *r, const void *reply)
{
	static const struct request_ops for_dir = { "create", NULL,
						    race_got_dir,
						    race_call_failed };
	static const struct request_ops for_acl = { "create", NULL,
						    race_got_acl,
						    race_call_failed };
	const struct attr *a = &((const struct lookup_reply *)reply)->attr;
	const bool owns = fuse_req_ctx(r->req)->uid == a->uid;
	const bool has_acl =
		!owns && r->env->o.acl && (a->flags & ATTR_HAS_XATTRS);
	const int level = owns ? 0 : caller_protection_level();
	struct create_race *c = r->more;

	if (S_ISDIR(a->mode)) {
		fuse_reply_err(r->req, EISDIR);
	} else if (!S_ISREG(a->mode)) {
		race_leave_to_kernel(r);
	} else if (level && !c->dir.id) {
		r->ops = &for_dir;
		request_call(r, client_getattr(request_id(r), 0));
	} else if (has_acl && !race_has_acl_of(c, a)) {
		c->file = *a;
		r->ops = &for_acl;
		request_call(r, client_xattrs(a->id));
	} else {
		race_decide(r, a,
			    (schema_bytes){ c->acl, has_acl ? c->acl_len : 0 },
			    level);
	}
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
