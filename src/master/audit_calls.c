/*
 * Turns the master's calls into audit log lines, with one describe_*() function
 * per audited call.
 *
 * Option values, keys, and extended attribute values other than ACLs are never
 * logged.  A call that a client retries after a lost reply is logged twice.
 */
#include "master/audit_calls.h"

#include <endian.h>
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <linux/posix_acl.h>
#include <linux/posix_acl_xattr.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "base/option.h"
#include "core/acl.h"
#include "core/namespace/format.h"
#include "core/temp_name.h"
#include "rpc/handshake.h"
#include "wire/copy_job.h"

/* An audited call that has not been answered yet. */
struct audited_call {
	struct audit *audit;
	const struct namespace *tree; /* only while it is described */
	const struct rpc_call *call;
	uint64_t began_us;
	const char *operation; /* NULL: a mere query, which is not logged */
	bool by_default;       /* It is logged at the level "changes" too. */
	uint32_t caller;       /* as in wire/entries.h */
	char *path, *to, *acl;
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

	if (!r->format)
		d->operation = NULL;
}

static void describe_backup(struct audited_call *, const void *)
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

/* ---- credentials ---- */

/* Text that the caller chose comes last, so it cannot pose as another word. */
static void describe_create_token(struct audited_call *d, const void *request)
{
	const struct create_token_request *r = request;
	const struct subject_info *s = &r->subject;

	add_detail(d, "role=%s", subject_role_name(s));
	if (subject_is_read_only(s))
		add_detail(d, "read_only");
	if (r->ttl_ms)
		add_detail(d, "ttl_ms=%" PRIu64, r->ttl_ms);
	if (s->name.len)
		add_detail(d, "name=%.*s", SHOWN(s->name));
	for (size_t i = 0; i < s->paths.n && i < TOKEN_PATHS_MAX; i++)
		add_detail(d, "%spath=%.*s",
			   s->writable && subject_path_is_read_only(s, i)
				   ? "read_only_"
				   : "",
			   SHOWN(s->paths.at[i]));
}

static void describe_revoke(struct audited_call *d, const void *request)
{
	const struct revoke_request *r = request;

	d->operation = r->identity ? "revoke_identity" : "revoke_token";
	add_detail(d, "id=%016" PRIx64, r->id);
}

static void describe_tls_policy(struct audited_call *d, const void *request)
{
	const struct tls_policy_request *r = request;

	d->operation = r->action == TLS_REQUIRE     ? "require_tls"
		       : r->action == TLS_ALLOW_OLD ? "allow_old"
						    : NULL;
	if (r->force)
		add_detail(d, "force");
}

static void describe_keys(struct audited_call *d, const void *request)
{
	const struct keys_request *r = request;

	if (!r->perform)
		d->operation = NULL;
	else
		d->operation = r->step == KEY_STEP_RETIRE ? "retire_key"
							  : "activate_key";
	if (r->force)
		add_detail(d, "force");
}

/* Every renewal and every command enrolls, so only a join is of interest. */
static void describe_enroll(struct audited_call *d, const void *request)
{
	const struct enroll_request *r = request;

	d->by_default = r->join;
	if (r->join)
		add_detail(d, "join name=%.*s", SHOWN(r->name));
	else if (r->narrow)
		add_detail(d, "for_uid=%u", r->to.uid);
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

static bool audit_is_known(const struct audited_call *d, const char *path)
{
	struct inode_view v;
	size_t rest;

	return namespace_find(d->tree, path, strlen(path), &v, &rest) == 0;
}

/* A gateway ends each upload with a rename, and logs the request itself. */
static bool audit_is_upload(const struct audited_call *d)
{
	const struct rpc_peer *peer = rpc_call_peer(d->call);
	const char *slash = strrchr(d->path, '/');

	return (peer->has_key || peer->principal->gateway) &&
	       peer->role == RPC_CLIENT && slash &&
	       temp_name_is_upload(slash + 1, strlen(slash + 1));
}

/* A rename deletes the file at its destination.  That file may be only in the
 * storage, or in a change that is not applied yet.  So a rename is logged
 * whenever it is allowed to replace. */
static void describe_rename(struct audited_call *d, const void *request)
{
	const struct rename_request *r = request;

	d->path = path_of(d, r->from);
	d->to = path_of(d, r->to);
	d->caller = r->caller;
	d->by_default = r->exchange || !r->keep;
	if (r->exchange)
		add_detail(d, "exchange");
	else if (!r->keep && !r->into && audit_is_known(d, d->to))
		add_detail(d, "replaces");
	else if (audit_is_upload(d))
		d->by_default = false;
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
	d->caller = r->caller;
	if (r->what == REMOVE_ALL)
		add_detail(d, "recursive");
	if (r->cache_only)
		add_detail(d, "cache_only");
}

static void describe_recover(struct audited_call *d, const void *request)
{
	const struct recover_request *r = request;

	d->path = COPY(r->path);
	if (!r->confirm)
		d->operation = NULL;
}

static void describe_set_attr(struct audited_call *d, const void *request)
{
	const struct set_attr_request *r = request;

	d->path = path_of(d, r->at);
	d->caller = r->caller;
	d->by_default = r->given & (GIVEN_MODE | GIVEN_UID | GIVEN_GID);
	if (r->given & GIVEN_MODE)
		add_detail(d, "mode=%04o", r->mode & 07777);
	if (r->given & GIVEN_UID)
		add_detail(d, "uid=%u", r->uid);
	if (r->given & GIVEN_GID)
		add_detail(d, "gid=%u", r->gid);
	if (r->given & GIVEN_TIME)
		add_detail(d, "mtime_ns=%" PRIu64, r->mtime_ns);
}

/* Returns an ACL in the short form of setfacl(1), or NULL if it is invalid. */
static char *audit_acl_text(schema_bytes acl)
{
	enum { ENTRY_TEXT = sizeof(",u:4294967295:rwx") };
	struct posix_acl_xattr_entry e;
	char *text, *end;
	unsigned tag, bits;

	if (!acl_is_valid(acl.ptr, acl.len))
		return NULL;
	end = text = mem_array(acl.len / sizeof(e) + 1, ENTRY_TEXT);
	for (size_t at = ACL_HEAD_BYTES; at < acl.len; at += sizeof(e)) {
		memcpy(&e, (const char *)acl.ptr + at, sizeof(e));
		tag = le16toh(e.e_tag);
		bits = le16toh(e.e_perm);
		end += sprintf(end, "%s%c:", end == text ? "" : ",",
			       tag & (ACL_USER_OBJ | ACL_USER)     ? 'u'
			       : tag & (ACL_GROUP_OBJ | ACL_GROUP) ? 'g'
			       : tag == ACL_MASK                   ? 'm'
								   : 'o');
		if (tag & (ACL_USER | ACL_GROUP))
			end += sprintf(end, "%u", le32toh(e.e_id));
		end += sprintf(end, ":%c%c%c", bits & ACL_READ ? 'r' : '-',
			       bits & ACL_WRITE ? 'w' : '-',
			       bits & ACL_EXECUTE ? 'x' : '-');
	}
	return text;
}

static void describe_set_xattr(struct audited_call *d, const void *request)
{
	const struct set_xattr_request *r = request;

	d->path = path_of(d, r->at);
	if (r->how == XATTR_REMOVE)
		d->operation = "remove_xattr";
	add_detail(d, "%.*s", SHOWN(r->xattr.name));
	d->caller = r->caller;
	d->by_default = strcmp(d->detail, ACL_ACCESS_NAME) == 0 ||
			strcmp(d->detail, ACL_DEFAULT_NAME) == 0;
	if (d->by_default && r->how != XATTR_REMOVE)
		d->acl = audit_acl_text(r->xattr.value);
}

static void describe_commit(struct audited_call *d, const void *request)
{
	const struct commit_request *r = request;

	d->path = path_of(d, (struct path_at){ .dir = r->ino });
	add_detail(d, "length=%" PRIu64, r->length);
}

/* ---- writing the line ---- */

typedef void (*audit_describe_fn)(struct audited_call *d, const void *request);

static const struct audited {
	audit_describe_fn describe;
	bool by_default; /* `describe` may change this for one call */
} audited[] = {
#define BY_DEFAULT(name)   [MASTER_CALL_##name] = { describe_##name, true }
#define AT_LEVEL_ALL(name) [MASTER_CALL_##name] = { describe_##name, false }
	BY_DEFAULT(mount),
	BY_DEFAULT(update_mount),
	BY_DEFAULT(unmount),
	BY_DEFAULT(set_rule),
	BY_DEFAULT(submit_job),
	[MASTER_CALL_submit_list] = { describe_submit_job, true },
	BY_DEFAULT(cancel_job),
	BY_DEFAULT(free),
	BY_DEFAULT(decommission),
	BY_DEFAULT(replication),
	BY_DEFAULT(join),
	BY_DEFAULT(remove_member),
	BY_DEFAULT(hand_over),
	BY_DEFAULT(upgrade),
	BY_DEFAULT(backup),
	BY_DEFAULT(set_user),
	BY_DEFAULT(set_token),
	BY_DEFAULT(create_token),
	BY_DEFAULT(revoke),
	BY_DEFAULT(tls_policy),
	BY_DEFAULT(keys),
	BY_DEFAULT(enroll),
	BY_DEFAULT(rename),
	[MASTER_CALL_rename_if] = { describe_rename, true },
	BY_DEFAULT(remove),
	BY_DEFAULT(recover),
	BY_DEFAULT(set_attr),
	BY_DEFAULT(set_xattr),
	AT_LEVEL_ALL(create),
	AT_LEVEL_ALL(link),
	AT_LEVEL_ALL(commit),
};

static void audited_call_free(struct audited_call *d)
{
	free(d->path);
	free(d->to);
	free(d->acl);
	free(d);
}

/* A caller that may only read is refused with -EROFS. */
static enum audit_result audit_result_of(const struct rpc_call *call, int code)
{
	if (code == -EACCES || code == -EPERM ||
	    (code == -EROFS &&
	     principal_is_restricted(rpc_call_principal(call))))
		return AUDIT_REFUSED;
	return code ? AUDIT_FAILED : AUDIT_OK;
}

/* A certificate's uid was verified by the mountpoint that asked for it, so it
 * wins over the one in the request. */
static void audit_write_line(const struct audited_call *d,
			     const struct rpc_call *call, int code)
{
	const struct principal *p = rpc_call_principal(call);
	const struct rpc_peer *peer = rpc_call_peer(call);
	char name[SUBJECT_NAME_MAX + 1], uid[24], caller[24] = "";
	const struct audit_event e = {
		.via = rpc_role_name(peer->role),
		.user = p->role == PRINCIPAL_USER ? name
			: peer->local             ? uid
			: peer->has_key           ? "(key)"
						  : NULL,
		.role = principal_role_name(p->role),
		.identity =
			p->role == PRINCIPAL_ADMIN ? "(administrator)" : name,
		.identity_id = p->identity,
		.token_id = p->token,
		.caller = caller,
		.from = peer->address,
		.operation = d->operation,
		.path = d->path,
		.to = d->to,
		.detail = d->detail,
		.acl = d->acl,
		.result = audit_result_of(call, code),
		.code = code,
		.took_us = loop_clock_us(rpc_call_loop(call)) - d->began_us,
	};

	snprintf(name, sizeof(name), "%.*s", SHOWN(p->name));
	snprintf(uid, sizeof(uid), "(uid %u)", peer->uid);
	if (p->role != PRINCIPAL_USER && (p->has_uid || d->caller))
		snprintf(caller, sizeof(caller), "(uid %u)",
			 p->has_uid ? p->uid : d->caller - 1);
	audit_write(d->audit, &e);
}

static void on_outcome(void *owner, const struct rpc_call *call, int code)
{
	struct audited_call *d = owner;

	if (d->by_default || audit_takes_all(d->audit) ||
	    audit_result_of(call, code) == AUDIT_REFUSED)
		audit_write_line(d, call, code);
	audited_call_free(d);
}

static struct audited_call *audited_call_new(struct audit *a,
					     const struct namespace *tree,
					     const struct rpc_method *method,
					     const struct rpc_call *call)
{
	struct audited_call *d = mem_alloc(sizeof(*d));

	d->audit = a;
	d->tree = tree;
	d->call = call;
	d->began_us = loop_clock_us(rpc_call_loop(call));
	d->operation = method->name;
	return d;
}

static audit_describe_fn audit_describer(unsigned number)
{
	return number < ARRAY_SIZE(audited) ? audited[number].describe : NULL;
}

/* Any change by a restricted caller is followed, because it may be refused. */
void audit_call(struct audit *a, const struct namespace *tree, unsigned number,
		struct rpc_call *call, const void *request)
{
	struct audited_call *d;

	if (!audit_describer(number) ||
	    !(audited[number].by_default || audit_takes_all(a) ||
	      principal_is_restricted(rpc_call_principal(call))))
		return;
	d = audited_call_new(a, tree, &rpc_master_methods[number], call);
	d->by_default = audited[number].by_default;
	audited[number].describe(d, request);
	if (d->operation)
		rpc_call_on_outcome(call, on_outcome, d);
	else
		audited_call_free(d);
}

void audit_refusal(struct audit *a, const struct namespace *tree,
		   const struct rpc_method *method, struct rpc_call *call,
		   const void *request)
{
	struct audited_call *d = audited_call_new(a, tree, method, call);

	if (tree && request && audit_describer(method->number))
		audited[method->number].describe(d, request);
	if (!d->operation)
		d->operation = method->name;
	d->by_default = true;
	rpc_call_on_outcome(call, on_outcome, d);
}

void audit_finalized(struct audit *a, const struct namespace *tree,
		     const struct journal_record *record)
{
	const schema_str reason = format_reason(record);
	struct audited_call d = { .tree = tree };

	add_detail(&d, "format=%u because %.*s", namespace_format(tree),
		   SHOWN(reason));
	audit_write(a, &(struct audit_event){ .via = "master",
					      .operation = "upgrade_finalized",
					      .detail = d.detail });
}
