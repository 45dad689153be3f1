/*
 * Implements certifier.h.
 *
 * A request takes four steps: it finds the path of its directory, reads the
 * program's rights from /proc on a thread, asks for the masters' addresses, and
 * gets the certificate.  It is answered within ANSWER_MS, and the program asks
 * again after -EAGAIN.
 *
 * Each certificate costs the leader a signature, so requests are limited for
 * each uid and for the whole mountpoint.
 */
#include "fuse/programs/certifier.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "client/calls/certify.h"
#include "client/operations.h"
#include "fuse/programs/program_rights.h"
#include "runtime/loop/timeout.h"
#include "runtime/network/address.h"
#include "wire/local_certificate.h"

enum {
	ANSWER_MS = 2000,
	ADDRESSES_MAX = 16, /* programs use no more */
	USER_LIMITS = 251,  /* uids with the same remainder share a limit */
};

/* A token bucket, kept as the time at which it is full again. */
struct limit {
	uint64_t full_ms;
	unsigned running;
};

struct limit_rule {
	unsigned interval_ms, burst, running;
};

static const struct limit_rule user_rule = { 20, 128, 16 };
static const struct limit_rule total_rule = { 5, 512, 128 };

struct certifier {
	const struct fs_env *env;
	struct fs_view *view;
	const char *const *masters;
	struct workpool *pool;
	struct limit total, users[USER_LIMITS];
};

struct certification {
	struct certifier *certifier;
	fuse_req_t req;
	struct limit *limit;
	struct timer deadline;
	bool calling, late;
	struct cluster_call call;
	struct task task;
	struct program_rights rights;
	struct local_certificate message;
};

/* ---- limits ---- */

static bool limit_allows(const struct limit *l, const struct limit_rule *rule,
			 uint64_t now_ms)
{
	return l->running < rule->running &&
	       l->full_ms < now_ms + (uint64_t)rule->interval_ms * rule->burst;
}

static void limit_take(struct limit *l, const struct limit_rule *rule,
		       uint64_t now_ms)
{
	l->running++;
	l->full_ms =
		(l->full_ms > now_ms ? l->full_ms : now_ms) + rule->interval_ms;
}

/* ---- replies ---- */

/* The kernel copies only the bytes that are sent. */
static void certifier_reply(fuse_req_t req, struct local_certificate *m,
			    int code, const char *reason)
{
	m->code = code;
	if (code) {
		m->len = (uint32_t)strlen(reason);
		memcpy(m->body, reason, m->len);
	}
	fuse_reply_ioctl(req, 0, m,
			 offsetof(struct local_certificate, body) + m->len);
}

static void certification_end(struct certification *c, int code,
			      const char *reason)
{
	certifier_reply(c->req, &c->message, code, reason);
	loop_timer_stop(&c->deadline);
	c->limit->running--;
	c->certifier->total.running--;
	caller_close(&c->rights.caller);
	free(c->rights.path);
	free(c);
}

/* Call after each step.  Returns false if the request has ended. */
static bool certification_goes_on(struct certification *c, int code)
{
	c->calling = false;
	if (c->late || code == -ETIMEDOUT || code == -ECANCELED)
		certification_end(c, -EAGAIN,
				  "it gets no reply from the leader");
	else if (code)
		certification_end(c, -EACCES,
				  c->call.err.msg[0] ? c->call.err.msg
						     : err_text(code));
	else
		return true;
	return false;
}

static void certification_on_deadline(struct timer *t)
{
	struct certification *c =
		container_of(t, struct certification, deadline);

	c->late = true;
	if (c->calling)
		client_cancel(&c->call);
}

/* ---- the steps, from the last to the first ---- */

static bool certification_pack(struct local_certificate *m,
			       const struct enroll_reply *reply)
{
	msgpack_sbuffer out = { 0 };
	msgpack_packer packer;
	bool fits;

	msgpack_packer_init(&packer, &out, msgpack_sbuffer_write);
	enroll_reply_encode(reply, &packer);
	fits = out.size <= sizeof(m->body);
	if (fits) {
		memcpy(m->body, out.data, out.size);
		m->len = (uint32_t)out.size;
	}
	msgpack_sbuffer_destroy(&out);
	return fits;
}

static void certification_on_enrolled(struct cluster_call *call, int code,
				      const void *reply)
{
	struct certification *c =
		container_of(call, struct certification, call);
	struct enroll_reply brief;

	if (!certification_goes_on(c, code))
		return;
	/* With another version, the program's first poll gets the lists. */
	brief = *(const struct enroll_reply *)reply;
	brief.trust.revoked.n = brief.trust.users.n = 0;
	brief.trust.users_change = 0;
	brief.trust.version = ~brief.trust.version;
	if (certification_pack(&c->message, reply) ||
	    certification_pack(&c->message, &brief))
		certification_end(c, 0, NULL);
	else
		certification_end(c, -EACCES,
				  "the certificate is too large: use a token "
				  "with fewer paths");
}

struct address_choice {
	char *list;
	size_t size;
	unsigned n;
	bool remote; /* the mountpoint reaches a master on another host */
};

/* Unix sockets are left out: a program may not see them, or not use them. */
static void address_choice_add(struct address_choice *a, schema_str list)
{
	char *text = mem_strn(list.ptr, list.len), *one;
	const char *rest = text;

	while ((one = address_list_next(&rest))) {
		const size_t before = strlen(a->list);

		if (a->n < ADDRESSES_MAX && !address_is_unix(one) &&
		    !(a->remote && address_is_loopback(one)))
			address_list_add(a->list, a->size, one);
		a->n += strlen(a->list) > before;
		free(one);
	}
	free(text);
}

static void certification_list_masters(struct certification *c,
				       const struct quorum_reply *q)
{
	struct address_choice a = { c->message.masters,
				    sizeof(c->message.masters), 0, false };
	bool remote = false;

	for (const char *const *m = c->certifier->masters; *m; m++) {
		address_choice_add(&a, (schema_str){ *m, strlen(*m) });
		remote |= !address_is_unix(*m) && !address_is_loopback(*m);
	}
	a.remote = remote;
	address_choice_add(&a, q->address);
	for (size_t i = 0; i < q->members.n; i++)
		address_choice_add(&a, q->members.at[i].address);
	address_choice_add(&a, q->addresses);
	for (size_t i = 0; i < q->members.n; i++)
		address_choice_add(&a, q->members.at[i].addresses);
}

static void certification_on_quorum(struct cluster_call *call, int code,
				    const void *reply)
{
	struct certification *c =
		container_of(call, struct certification, call);
	const struct access_user *who = &c->rights.caller.who;
	const schema_bytes path = { c->rights.path, strlen(c->rights.path) };
	const struct principal to = {
		.paths = { &path, path.len > 1 },
		.read_only = c->rights.read_only,
		.uid = who->uid,
		.gid = who->gid,
		.groups = { who->groups, who->n_groups },
		.checks_root = c->rights.checks_root,
		.has_mount_group = c->certifier->env->o.mount_group.is_set,
		.mount_group = c->certifier->env->o.mount_group.gid,
	};

	if (!certification_goes_on(c, code))
		return;
	certification_list_masters(c, reply);
	c->calling = true;
	client_certify(c->certifier->env->client, call,
		       (schema_bytes){ c->message.public_key,
				       sizeof(c->message.public_key) },
		       &to, certification_on_enrolled);
}

static void certification_on_rights(struct task *t)
{
	struct certification *c = container_of(t, struct certification, task);

	if (!certification_goes_on(c, (int)t->status))
		return;
	c->calling = true;
	client_run(c->certifier->env->client, &c->call, client_quorum(),
		   certification_on_quorum);
}

static ssize_t certification_find_rights(struct task *t)
{
	struct certification *c = container_of(t, struct certification, task);

	return program_rights_find(&c->rights, &c->call.err);
}

/* Takes `path`. */
static void certification_use_path(struct certification *c, char *path)
{
	c->rights.path = path;
	workpool_submit(c->certifier->pool, c->certifier->env->loop, &c->task,
			certification_find_rights, certification_on_rights);
}

static void certification_on_path(struct cluster_call *call, int code,
				  const void *reply)
{
	struct certification *c =
		container_of(call, struct certification, call);
	const struct paths_reply *r = reply;

	if (!code && (r->paths.n != 1 || !r->paths.at[0].len))
		code = err_set(&call->err, -ENOENT,
			       "its directory was removed, or is outside the "
			       "paths of this host's token");
	if (certification_goes_on(c, code))
		certification_use_path(
			c, mem_strn(r->paths.at[0].ptr, r->paths.at[0].len));
}

/* A bind mount may show a container only one directory of the mountpoint. */
static void certification_start(struct certification *c, fuse_ino_t directory)
{
	const uint64_t id = view_id(c->certifier->view, directory);

	list_init(&c->deadline.link);
	loop_timer_start(c->certifier->env->loop, &c->deadline,
			 timeout_scaled(ANSWER_MS), certification_on_deadline);
	if (directory == FUSE_ROOT_ID) {
		certification_use_path(c, mem_str(c->certifier->env->o.path));
		return;
	}
	c->calling = true;
	client_run(c->certifier->env->client, &c->call, client_paths(&id, 1),
		   certification_on_path);
}

/* ---- admission ---- */

struct certifier *certifier_new(struct fs_view *view,
				const char *const *masters)
{
	struct certifier *certifier = mem_alloc(sizeof(*certifier));

	certifier->env = view->env;
	certifier->view = view;
	certifier->masters = masters;
	return certifier;
}

/* Returns the user's limit, or NULL if the request must wait. */
static struct limit *certifier_admit(struct certifier *certifier, uid_t uid)
{
	const uint64_t now_ms = loop_now_ms(certifier->env->loop);
	struct limit *user;

	user = &certifier->users[uid % USER_LIMITS];
	if (!limit_allows(user, &user_rule, now_ms) ||
	    !limit_allows(&certifier->total, &total_rule, now_ms) ||
	    (!certifier->pool && workpool_new(&certifier->pool, "certify", 1)))
		return NULL;
	limit_take(user, &user_rule, now_ms);
	limit_take(&certifier->total, &total_rule, now_ms);
	return user;
}

void certifier_serve(struct certifier *certifier, fuse_req_t req,
		     fuse_ino_t directory, const void *in, size_t size)
{
	const struct fuse_ctx *who = fuse_req_ctx(req);
	struct local_certificate message = { 0 };
	struct certification *c;
	struct limit *limit;

	if (size != sizeof(message)) {
		fuse_reply_err(req, EINVAL);
		return;
	}
	memcpy(message.public_key, in, sizeof(message.public_key));
	limit = certifier_admit(certifier, who->uid);
	if (!limit) {
		certifier_reply(req, &message, -EAGAIN,
				"too many programs ask it for a certificate");
		return;
	}
	c = mem_alloc(sizeof(*c));
	c->certifier = certifier;
	c->req = req;
	c->limit = limit;
	c->message = message;
	c->rights = (struct program_rights){
		.thread = who->pid,
		.uid = who->uid,
		.gid = who->gid,
		.root_squash = certifier->env->o.root_squash,
		.writable_point = certifier->env->o.writable
					  ? certifier->env->o.mountpoint
					  : NULL,
	};
	certification_start(c, directory);
}
