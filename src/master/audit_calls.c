/*
 * Turns the master's calls into audit log lines, with one describe_*() function
 * per audited call.
 *
 * Option values, extended attribute values and users' keys are never logged.  A
 * call that a client retries after a lost reply is logged twice.
 */
#include "master/audit_calls.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "base/option.h"
#include "rpc/handshake.h"
#include "wire/copy_job.h"

/* An audited call that has not been answered yet. */
struct audited_call {
	struct audit *audit;
	const struct namespace *tree; /* only while it is described */
	uint64_t began_us;
	const char *operation; /* NULL: a mere query, which is not logged */
	char *path, *to;
	char detail[1024];
};

#define COPY(s)  mem_strn((s).len ? (const char *)(s).ptr : "", (s).len)
#define SHOWN(s) (int)(s).len, (s).len ? (const char *)(s).ptr : ""

/* Appends a word to the detail, truncating it if the buffer is full. */
ATTR_PRINTF(2, 3)
static void add_detail(struct audited_call *d, const char *fmt, ...)
{
	size_t len = strlen(d->detail);
	va_list ap;

	if (len && len + 1 < sizeof(d->detail))
		d->detail[len++] = ' ';
	va_start(ap, fmt);
	vsnprintf(d->detail + len, sizeof(d->detail) - len, fmt, ap);
	va_end(ap);
}

/* An entry that no longer exists is shown as "#NUMBER". */
static char *path_of(const struct audited_call *d, struct path_at at)
{
	const char *name = at.path.ptr;
	char dir[PATH_MAX + 1];
	struct inode_view v;

	if ((namespace_get(d->tree, at.dir, &v) &&
	     namespace_get_ino(d->tree, at.dir, &v)) ||
	    namespace_path(d->tree, v.id, dir, sizeof(dir)) < 0)
		snprintf(dir, sizeof(dir), "#%" PRIu64, at.dir);
	if (!at.path.len)
		return mem_str(dir);
	return mem_printf("%s%s%.*s", strcmp(dir, "/") == 0 ? "" : dir,
			  name[0] == '/' ? "" : "/", SHOWN(at.path));
}

/* ---- administrative calls ---- */

static void add_options(struct audited_call *d,
			schema_mount_option_array options)
{
	size_t i;

	for (i = 0; i < options.n; i++)
		add_detail(d, "option=%.*s", SHOWN(options.at[i].key));
}

static void describe_mount(struct audited_call *d, const void *request)
{
	const struct mount_request *r = request;

	d->path = COPY(r->path);
	if (!option_uri_has_secret(r->uri.ptr, r->uri.len))
		d->to = COPY(r->uri);
	add_options(d, r->options);
}

static void describe_update_mount(struct audited_call *d, const void *request)
{
	const struct update_mount_request *r = request;
	size_t i;

	d->path = COPY(r->path);
	add_options(d, r->options);
	for (i = 0; i < r->unset.n; i++)
		add_detail(d, "unset=%.*s", SHOWN(r->unset.at[i]));
}

static void describe_unmount(struct audited_call *d, const void *request)
{
	const struct unmount_request *r = request;

	d->path = COPY(r->path);
	if (r->force)
		add_detail(d, "force");
}

static void describe_set_rule(struct audited_call *d, const void *request)
{
	const struct set_rule_request *r = request;
	const struct rules *to = &r->rules;

	d->path = COPY(r->path);
	if (r->given & GIVEN_PIN)
		add_detail(d, "pinned=%d", to->pinned);
	if (r->given & GIVEN_MIN)
		add_detail(d, "min=%u", to->min);
	if (r->given & GIVEN_MAX)
		add_detail(d, "max=%u never=%d", to->max, to->never);
	if (r->given & GIVEN_TTL)
		add_detail(d, "ttl_ms=%" PRIu64 " delete=%d", r->ttl_ms,
			   to->ttl_delete);
	if (r->given & GIVEN_QUOTA)
		add_detail(d, "quota=%" PRIu64, to->quota);
	if (r->given & GIVEN_WRITE_TYPE)
		add_detail(d, "write_type=%s", write_type_name(to->write_type));
}

static void describe_submit_job(struct audited_call *d, const void *request)
{
	const struct submit_job_request *r = request;

	d->path = COPY(r->path);
	add_detail(d, "%.*s", SHOWN(r->kind));
	if (r->paths.n > COPY_JOB_TO && (strcmp(d->detail, COPY_JOB) == 0 ||
					 strcmp(d->detail, MOVE_JOB) == 0))
		d->to = COPY(r->paths.at[COPY_JOB_TO]);
}

static void describe_cancel_job(struct audited_call *d, const void *request)
{
	const struct cancel_job_request *r = request;

	add_detail(d, "job=%" PRIu64, r->id);
}

static void describe_free(struct audited_call *d, const void *request)
{
	const struct free_request *r = request;

	d->path = COPY(r->path);
	if (r->force)
		add_detail(d, "force");
}

static void describe_decommission(struct audited_call *d, const void *request)
{
	const struct decommission_request *r = request;

	if (r->back)
		d->operation = "recommission";
	else if (r->lost)
		d->operation = "remove_worker";
	add_detail(d, "worker=%u", r->worker);
}

static void describe_replication(struct audited_call *d, const void *request)
{
	const struct replication_request *r = request;

	d->operation = r->rebalance ? "rebalance" : NULL;
	add_detail(d, "rate=%" PRIu64, r->rate);
}

static void describe_join(struct audited_call *d, const void *request)
{
	const struct join_request *r = request;

	add_detail(d, "master=%.*s", SHOWN(r->address));
}

static void describe_remove_member(struct audited_call *d, const void *request)
{
	const struct remove_member_request *r = request;

	add_detail(d, "master=%.*s", SHOWN(r->member));
}

static void describe_hand_over(struct audited_call *d, const void *request)
{
	const struct hand_over_request *r = request;

	if (r->member.len)
		add_detail(d, "master=%.*s", SHOWN(r->member));
}

static void describe_upgrade(struct audited_call *d, const void *request)
{
	const struct upgrade_request *r = request;

	if (!r->finalize)
		d->operation = NULL;
}

static void describe_backup(struct audited_call *d ATTR_UNUSED,
			    const void *request ATTR_UNUSED)
{
}

static const char *operation_name(uint32_t deed, const char *const words[4])
{
	return words[deed < 4 ? deed : 0];
}

static void describe_set_user(struct audited_call *d, const void *request)
{
	static const char *const operations[] = {
		"set_user", [USER_ADD] = "add_user",
		[USER_CHANGE] = "change_user", [USER_REMOVE] = "remove_user"
	};
	const struct set_user_request *r = request;
	size_t i;

	d->operation = operation_name(r->deed, operations);
	add_detail(d, "name=%.*s", SHOWN(r->user.name));
	if (r->given & USER_GIVEN_UID)
		add_detail(d, "uid=%u", r->user.uid);
	if (r->given & USER_GIVEN_GID)
		add_detail(d, "gid=%u", r->user.gid);
	for (i = 0; i < r->user.groups.n && i < USER_GROUPS_MAX; i++)
		add_detail(d, "group=%u", r->user.groups.at[i]);
	if (r->given & USER_GIVEN_RIGHTS)
		add_detail(d, "rights=%c%c%c",
			   r->user.rights & USER_READ ? 'r' : '-',
			   r->user.rights & USER_WRITE ? 'w' : '-',
			   r->user.rights & USER_ADMIN ? 'a' : '-');
	if (r->given & USER_GIVEN_KEYS)
		add_detail(d, "new_keys");
}

static void describe_set_token(struct audited_call *d, const void *request)
{
	static const char *const operations[] = {
		"set_token", [TOKEN_ISSUE] = "issue_token",
		[TOKEN_RENEW] = "renew_token", [TOKEN_CANCEL] = "cancel_token"
	};
	const struct set_token_request *r = request;

	d->operation = operation_name(r->deed, operations);
	add_detail(d, "name=%.*s", SHOWN(r->user));
}

/* ---- namespace changes ---- */

static void describe_create(struct audited_call *d, const void *request)
{
	const struct create_request *r = request;

	d->path = path_of(d, r->at);
	if (S_ISDIR(r->mode))
		d->operation = "mkdir";
	if (S_ISLNK(r->mode)) {
		d->operation = "symlink";
		d->to = COPY(r->target);
	}
	add_detail(d, "uid=%u gid=%u", r->uid, r->gid);
}

static void describe_rename(struct audited_call *d, const void *request)
{
	const struct rename_request *r = request;

	d->path = path_of(d, r->from);
	d->to = path_of(d, r->to);
	if (r->exchange)
		add_detail(d, "exchange");
	d->operation = "rename"; /* for rename_if too */
}

static void describe_link(struct audited_call *d, const void *request)
{
	const struct link_request *r = request;

	d->path = path_of(d, r->from);
	d->to = path_of(d, r->to);
}

static void describe_remove(struct audited_call *d, const void *request)
{
	const struct remove_request *r = request;

	d->path = path_of(d, r->at);
	if (r->what == REMOVE_ALL)
		add_detail(d, "recursive");
	if (r->cache_only)
		add_detail(d, "cache_only");
}

static void describe_set_attr(struct audited_call *d, const void *request)
{
	const struct set_attr_request *r = request;

	d->path = path_of(d, r->at);
	if (r->given & GIVEN_MODE)
		add_detail(d, "mode=%04o", r->mode & 07777);
	if (r->given & GIVEN_UID)
		add_detail(d, "uid=%u", r->uid);
	if (r->given & GIVEN_GID)
		add_detail(d, "gid=%u", r->gid);
	if (r->given & GIVEN_TIME)
		add_detail(d, "mtime_ns=%" PRIu64, r->mtime_ns);
}

static void describe_set_xattr(struct audited_call *d, const void *request)
{
	const struct set_xattr_request *r = request;

	d->path = path_of(d, r->at);
	if (r->how == XATTR_REMOVE)
		d->operation = "remove_xattr";
	add_detail(d, "%.*s", SHOWN(r->xattr.name));
}

static void describe_commit(struct audited_call *d, const void *request)
{
	const struct commit_request *r = request;

	d->path = path_of(d, (struct path_at){ .dir = r->ino });
	add_detail(d, "length=%" PRIu64, r->length);
}

/* ---- writing the line ---- */

static const struct audited {
	void (*describe)(struct audited_call *d, const void *request);
	bool administers;
} audited[] = {
#define ADMINISTERS(name) [MASTER_CALL_##name] = { describe_##name, true }
#define CHANGES(name)     [MASTER_CALL_##name] = { describe_##name, false }
	ADMINISTERS(mount),
	ADMINISTERS(update_mount),
	ADMINISTERS(unmount),
	ADMINISTERS(set_rule),
	ADMINISTERS(submit_job),
	ADMINISTERS(cancel_job),
	ADMINISTERS(free),
	ADMINISTERS(decommission),
	ADMINISTERS(replication),
	ADMINISTERS(join),
	ADMINISTERS(remove_member),
	ADMINISTERS(hand_over),
	ADMINISTERS(upgrade),
	ADMINISTERS(backup),
	ADMINISTERS(set_user),
	ADMINISTERS(set_token),
	CHANGES(create),
	CHANGES(rename),
	[MASTER_CALL_rename_if] = { describe_rename, false },
	CHANGES(link),
	CHANGES(remove),
	CHANGES(set_attr),
	CHANGES(set_xattr),
	CHANGES(commit),
};

static void audited_call_free(struct audited_call *d)
{
	free(d->path);
	free(d->to);
	free(d);
}

static void on_outcome(void *owner, const struct rpc_call *call, int code)
{
	const struct rpc_peer *peer = rpc_call_peer(call);
	struct audited_call *d = owner;
	char uid[24];
	const struct audit_event e = {
		.via = rpc_role_name(peer->role),
		.user = peer->local     ? uid
			: peer->has_key ? "(key)"
					: NULL,
		.from = peer->address,
		.operation = d->operation,
		.path = d->path,
		.to = d->to,
		.detail = d->detail,
		.result = code == -EACCES || code == -EPERM ? AUDIT_REFUSED
			  : code                            ? AUDIT_FAILED
							    : AUDIT_OK,
		.code = code,
		.took_us = loop_clock_us(rpc_call_loop(call)) - d->began_us,
	};

	snprintf(uid, sizeof(uid), "(uid %u)", peer->uid);
	audit_write(d->audit, &e);
	audited_call_free(d);
}

void audit_call(struct audit *a, const struct namespace *tree, unsigned number,
		struct rpc_call *call, const void *request)
{
	struct audited_call *d;

	if (number >= ARRAY_SIZE(audited) || !audited[number].describe ||
	    !(audited[number].administers || audit_takes_all(a)))
		return;
	d = mem_alloc(sizeof(*d));
	d->audit = a;
	d->tree = tree;
	d->began_us = loop_clock_us(rpc_call_loop(call));
	d->operation = rpc_master_methods[number].name;
	audited[number].describe(d, request);
	if (d->operation)
		rpc_call_on_outcome(call, on_outcome, d);
	else
		audited_call_free(d);
}
