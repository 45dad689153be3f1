/*
 * Checks each FUSE request from root against the rights of the user `nobody`.
 *
 * Usually the attributes of the entries involved are cached under a lease, and
 * the request is checked and handled at once.  Otherwise it waits while the
 * attributes and ACLs are fetched from the master, one call at a time.  If they
 * cannot be fetched, the request fails.
 */
#include "fuse/metadata/root_squash.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "client/operations.h"
#include "fuse/common/open_access.h"
#include "fuse/common/squash_rules.h"
#include "fuse/common/urgent.h"
#include "fuse/prefetch/control_file.h"
#include "fuse/session/errors.h"
#include "fuse/view/name_cache.h"
#include "launch/private_mount.h"
#include "runtime/system/id_map.h"
#include "wire/acl_flags.h"

struct squash_check_state {
	struct fs_view *view;
	struct session *session;
	struct fuse_in_header *request; /* a copy */
	size_t len;
	struct subject subjects[SUBJECTS_MAX];
	struct rights rights[SUBJECTS_MAX];
	unsigned n, known;
	struct attr attr; /* of the subject whose ACL is asked for */
	struct cluster_call call;
	struct urgent_watch urgent;
};

static void check_next(struct squash_check_state *c);

static void check_end(struct squash_check_state *c, int refusal)
{
	urgent_watch_stop(&c->urgent);
	if (refusal)
		session_refuse(c->session, c->request, refusal);
	else
		session_handle(c->session, c->request, c->len);
	free(c->request);
	free(c);
}

/* The mode that the mountpoint shows has the account's rights. */
static struct rights remapped_rights(const struct attr *a)
{
	struct rights r = { a->mode, NOBODY, NOBODY, R_OK | W_OK | X_OK };
	uint32_t uid = a->uid, gid = a->gid, mode = a->mode;

	if (id_map_gives_power(a->uid, a->gid))
		return r;
	private_mount_show(&uid, &gid, &mode);
	r.granted = mode >> 6 & 7;
	if (a->uid != 0)
		r.uid = 0;
	return r;
}

static void take_rights(struct squash_check_state *c, schema_bytes acl)
{
	c->rights[c->known++] = c->view->env->o.root_squash
					? squash_rights(&c->attr, acl)
					: remapped_rights(&c->attr);
	check_next(c);
}

static void on_xattrs(struct cluster_call *call, int code, const void *reply)
{
	struct squash_check_state *c =
		container_of(call, struct squash_check_state, call);
	const struct xattr *acl = code ? NULL : xattr_find(reply, ACL_ACCESS);

	if (code && code != -ESTALE)
		check_end(c, fuse_errno(code));
	else
		take_rights(c, acl ? acl->value : (schema_bytes){ 0 });
}

static void take_attr(struct squash_check_state *c, const struct attr *a)
{
	c->attr = *a;
	if (!c->view->env->o.acl)
		c->attr.mode = mode_without_acl(a->mode, a->flags);
	if (c->view->env->o.acl && (a->flags & ATTR_HAS_XATTRS))
		client_run(c->view->env->client, &c->call, client_xattrs(a->id),
			   on_xattrs);
	else
		take_rights(c, (schema_bytes){ 0 });
}

/* The last attributes of a node do not show whether it had an ACL. */
static void take_removed(struct squash_check_state *c)
{
	c->attr.flags |= ATTR_HAS_XATTRS;
	take_attr(c, &c->attr);
}

/* A file that was replaced or removed may still be open. */
static void on_latest(struct cluster_call *call, int code, const void *reply)
{
	struct squash_check_state *c =
		container_of(call, struct squash_check_state, call);
	const struct plan_write_reply *p = reply;

	if (!code)
		take_attr(c, &p->attr);
	else if ((code == -ESTALE || code == -ENOENT || code == ERR_CHANGED) &&
		 view_known_node(c->view, c->subjects[c->known].node, &c->attr))
		take_removed(c);
	else
		check_end(c, fuse_errno(code));
}

/* A commit also makes a version id stale.  The request then acts on the file's
 * latest version, so the mode and ACL of that version apply. */
static void on_getattr(struct cluster_call *call, int code, const void *reply)
{
	struct squash_check_state *c =
		container_of(call, struct squash_check_state, call);
	const struct getattr_reply *p = reply;
	const fuse_ino_t node = c->subjects[c->known].node;

	if (!code)
		take_attr(c, &p->attr);
	else if (code == -ESTALE)
		client_run(c->view->env->client, &c->call,
			   client_plan_write(view_ino(c->view, node)),
			   on_latest);
	else
		check_end(c, fuse_errno(code));
}

/* If the directory was removed, the request's handler deals with that. */
static void on_lookup(struct cluster_call *call, int code, const void *reply)
{
	struct squash_check_state *c =
		container_of(call, struct squash_check_state, call);
	const struct lookup_reply *p = reply;

	if (code && code != -ENOENT && code != -ESTALE)
		check_end(c, fuse_errno(code));
	else
		take_attr(c, code ? &(struct attr){ 0 } : &p->attr);
}

static void on_root(struct cluster_call *call, int code, const void *reply)
{
	struct squash_check_state *c =
		container_of(call, struct squash_check_state, call);
	const struct stat_reply *p = reply;

	if (code) {
		check_end(c, fuse_errno(code));
		return;
	}
	view_set_root(c->view, p->attr.id);
	check_next(c);
}

static void check_next(struct squash_check_state *c)
{
	const struct subject *s = &c->subjects[c->known];
	struct client *client = c->view->env->client;
	struct known_name k;
	uint64_t id;

	if (c->known == c->n) {
		check_end(c,
			  c->view->env->o.root_squash
				  ? squash_check(c->request, c->rights)
				  : squash_check_change(c->request, c->rights));
		return;
	}
	id = view_id(c->view, s->node);
	if (!id)
		client_run(client, &c->call,
			   client_stat(c->view->env->o.path, false), on_root);
	else if (s->name)
		client_run(client, &c->call,
			   client_lookup(id, s->name, strlen(s->name), 0, 0),
			   on_lookup);
	else if (name_cache_attrs(c->view, id, &k))
		take_attr(c, &k.attr);
	else
		client_run(client, &c->call, client_getattr(id, 0), on_getattr);
}

/* Saves calls to the master where the kernel's own check is right. */
static bool remapped_needs_check(const struct fs_view *view,
				 const struct fuse_in_header *request)
{
	struct subject subjects[SUBJECTS_MAX];
	struct attr a;

	if (!squash_is_change(request))
		return false;
	for (unsigned i = squash_subjects(request, subjects); i-- > 0;)
		if (!view_known_node(view, subjects[i].node, &a) ||
		    !id_map_gives_power(a.uid, a.gid))
			return true;
	return false;
}

bool squash_screen(struct fs_view *view, struct session *s, void *request,
		   size_t len)
{
	const struct fuse_in_header *head = request;
	struct subject subjects[SUBJECTS_MAX];
	struct squash_check_state *c;

	if (head->uid != 0)
		return false;
	if (view->env->o.root_squash)
		squash_drop_privileges(request);
	else if (!remapped_needs_check(view, head))
		return false;
	if (!squash_subjects(head, subjects) ||
	    control_is_own_node(head->nodeid, head->opcode == FUSE_LOOKUP
						      ? (const char *)(head + 1)
						      : NULL))
		return false;
	c = mem_alloc(sizeof(*c));
	c->view = view;
	c->session = s;
	c->request = mem_copy(request, len);
	c->len = len;
	c->n = squash_subjects(c->request, c->subjects);
	c->urgent = (struct urgent_watch){
		.env = view->env,
		.call = &c->call,
		.pid = (int)head->pid,
		.polls_signals = true,
	};
	urgent_watch_start(&c->urgent);
	check_next(c);
	return true;
}
