/*
 * Implements `fs getfacl` and `fs setfacl`.
 *
 * These are the POSIX ACLs that mountpoints and gateways use.  A mountpoint
 * enforces them only with `-o acl`, so setfacl refuses to add named entries
 * while it can see a mountpoint without that option.
 */

#include <endian.h>
#include <errno.h>
#include <grp.h>
#include <linux/posix_acl.h>
#include <linux/posix_acl_xattr.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>

#include "base/mem.h"
#include "cli/commands.h"
#include "cli/process.h"
#include "cli/text.h"
#include "cli/tree_visit.h"
#include "runtime/system/mountinfo.h"
#include "runtime/system/mountpoint.h"
#include "show/acl_spec.h"

static const char *const xattr_names[SCOPES] = { ACL_ACCESS_NAME,
						 ACL_DEFAULT_NAME };

struct acl_command {
	struct cli *cli;
	enum acl_edit edit;
	struct text spec; /* in the syntax of show/acl_spec.h */
	bool checked;     /* the mountpoints have been checked */
};

struct acl_entry {
	struct tree_entry tree;
	bool is_argument;
	struct acl_list was[SCOPES], now[SCOPES];
	enum acl_scope stored; /* the scopes before it have been dealt with */
};

/* `lists` has one for each scope. */
static int acl_on_xattrs(void *lists, const void *reply)
{
	const schema_xattr_array *all =
		&((const struct xattrs_reply *)reply)->xattrs;
	struct acl_list *was = lists;

	for (const struct xattr *x = all->at; x < all->at + all->n; x++)
		for (enum acl_scope s = 0; s < SCOPES; s++) {
			if (x->name.len != strlen(xattr_names[s]) ||
			    memcmp(x->name.ptr, xattr_names[s], x->name.len) ||
			    x->value.len > ACL_BYTES_MAX ||
			    !acl_is_valid(x->value.ptr, x->value.len))
				continue;
			memcpy(was[s].bytes, x->value.ptr, x->value.len);
			was[s].len = x->value.len;
		}
	return 0;
}

static int acl_on_stat(void *attr, const struct dirent *e)
{
	*(struct attr *)attr = (struct attr){ .id = e->attr.id,
					      .mode = e->attr.mode,
					      .uid = e->attr.uid,
					      .gid = e->attr.gid };
	return 0;
}

/* ---- getfacl ---- */

/* Appends the entries of `list` to `lines`, in the order of Alluxio. */
static void acl_format(const struct acl_list *list, const char *prefix,
		       json_t *lines)
{
	static const struct {
		unsigned tag;
		const char *word;
	} order[] = { { ACL_USER_OBJ, "user" }, { ACL_GROUP_OBJ, "group" },
		      { ACL_OTHER, "other" },   { ACL_USER, "user" },
		      { ACL_GROUP, "group" },   { ACL_MASK, "mask" } };
	struct posix_acl_xattr_entry e;
	char *line;

	for (size_t i = 0; i < ARRAY_SIZE(order); i++)
		for (size_t at = ACL_HEAD_BYTES; at < list->len;
		     at += sizeof(e)) {
			memcpy(&e, list->bytes + at, sizeof(e));
			const unsigned tag = le16toh(e.e_tag);
			const unsigned bits = le16toh(e.e_perm);

			if (tag != order[i].tag)
				continue;
			line = mem_printf(
				"%s%s:%s:%c%c%c", prefix, order[i].word,
				tag == ACL_USER    ? text_user(le32toh(e.e_id))
				: tag == ACL_GROUP ? text_group(le32toh(e.e_id))
						   : "",
				bits & 4 ? 'r' : '-', bits & 2 ? 'w' : '-',
				bits & 1 ? 'x' : '-');
			json_array_append_new(lines,
					      text_json(line, strlen(line)));
			free(line);
		}
}

static int acl_print(void *arg, const char *path)
{
	struct acl_command *c = arg;
	struct acl_list was[SCOPES] = { 0 };
	const char *user, *group;
	struct attr a;
	json_t *lines;
	int rv = list_self(c->cli, path, false, acl_on_stat, &a);

	if (rv)
		return rv;
	acl_spec_of_mode(&was[SCOPE_ACCESS], a.mode);
	rv = cli_call(c->cli, client_xattrs(a.id), acl_on_xattrs, was);
	if (rv)
		return rv;
	user = text_user(a.uid);
	group = text_group(a.gid);
	lines = json_array();
	acl_format(&was[SCOPE_ACCESS], "", lines);
	acl_format(&was[SCOPE_DEFAULT], "default:", lines);
	if (c->cli->json) {
		cli_print_item(c->cli,
			       json_pack("{s:o, s:o, s:o, s:o}", "path",
					 text_json(path, strlen(path)), "owner",
					 text_json(user, strlen(user)), "group",
					 text_json(group, strlen(group)),
					 "entries", lines));
		return 0;
	}
	fprintf(c->cli->out, "# file: %s\n# owner: %s\n# group: %s\n",
		TEXT_PATH(path), user, group);
	for (size_t i = 0; i < json_array_size(lines); i++)
		fprintf(c->cli->out, "%s\n",
			json_string_value(json_array_get(lines, i)));
	json_decref(lines);
	return 0;
}

int cmd_getfacl(struct cli *cli, int argc, char **argv)
{
	struct acl_command c = { .cli = cli };

	return cli_end_paths(cli,
			     cli_each_path(cli, argc, argv, acl_print, &c));
}

/* ---- setfacl: the mountpoints ---- */

/* Returns whether two comma-separated lists have an address in common. */
static bool acl_share_address(const char *some, const char *others)
{
	char *list = mem_printf(",%s,", others), *one;
	bool found = false;
	size_t len;

	for (; *some && !found; some += len + (some[len] == ',')) {
		len = strcspn(some, ",");
		one = mem_printf(",%.*s,", (int)len, some);
		found = strstr(list, one);
		free(one);
	}
	free(list);
	return found;
}

/* Returns whether a mountpoint of this host belongs to the cluster.  `own` has
 * the mountpoints of the state directory. */
static bool acl_is_of_cluster(struct cli *cli, const char *point,
			      const struct processes *own)
{
	const struct mountpoint *m = mountpoints_find(cli->mountpoints, point);

	for (size_t i = 0; i < own->n; i++)
		if (strcmp(own->at[i].name + strlen("fuse:"), point) == 0)
			return true;
	return m && acl_share_address(m->masters, cli->cluster);
}

/* Returns 0 if the mountpoint enforces ACLs, -EOPNOTSUPP if not, or another
 * error if that is unknown.  If it has no extended attributes at all, the
 * kernel reports a missing ACL, so a second name is needed. */
static int acl_probe(const char *point)
{
	static const char *const names[] = { ACL_ACCESS_NAME, "user.probe" };

	for (size_t i = 0; i < ARRAY_SIZE(names); i++)
		if (getxattr(point, names[i], NULL, 0) < 0 && errno != ENODATA)
			return -errno;
	return 0;
}

/* Fails if a mountpoint on this host would ignore named entries.  Those on
 * other hosts cannot be asked, so it warns if there is none to go by. */
static int acl_check_mountpoints(struct acl_command *c)
{
	struct processes own = { 0 };
	bool enforced = false;
	struct mountinfo table;
	int rv = 0;

	if (c->checked || cli_flag(c->cli, 'f'))
		return 0;
	if (processes_find(c->cli, "fuse", &own))
		own = (struct processes){ 0 };
	mountinfo_read(&table, MOUNTINFO_OWN);
	mountinfo_each (m, &table) {
		if (rv || strcmp(m->type, MOUNTPOINT_TYPE) != 0 ||
		    !acl_is_of_cluster(c->cli, m->point, &own))
			continue;
		const int code = acl_probe(m->point);

		enforced |= code == 0;
		if (code == -EOPNOTSUPP)
			rv = err_set(&c->cli->err, -EOPNOTSUPP,
				     "the mountpoint %s would not enforce this "
				     "ACL; restart it with -o acl, or use "
				     "--force to set the ACL anyway",
				     m->point);
	}
	mountinfo_close(&table);
	processes_free(&own);
	if (!rv && !enforced)
		cli_warn(c->cli, "a mountpoint enforces this ACL only if it "
				 "runs with -o acl");
	c->checked = !rv;
	return rv;
}

/* ---- setfacl ---- */

static bool acl_id_of(void *, bool group, const char *name, uint32_t *id)
{
	const struct passwd *user;
	const struct group *g;

	if (!name[strspn(name, "0123456789")]) {
		const unsigned long long n = strtoull(name, NULL, 10);

		*id = (uint32_t)n;
		return n < UINT32_MAX;
	}
	if (group) {
		g = getgrnam(name);
		*id = g ? g->gr_gid : 0;
		return g;
	}
	user = getpwnam(name);
	*id = user ? user->pw_uid : 0;
	return user;
}

static bool acl_is_changed(const struct acl_entry *a, enum acl_scope s)
{
	return a->now[s].len != a->was[s].len ||
	       memcmp(a->now[s].bytes, a->was[s].bytes, a->now[s].len) != 0;
}

static struct acl_entry *acl_entry_of(struct tree_entry *e)
{
	return container_of(e, struct acl_entry, tree);
}

/* Below an argument, skips entries that were removed meanwhile.  A directory
 * with a stale id may still be listed by its path. */
static int acl_end(struct tree_entry *e, int rv)
{
	if (rv && acl_entry_of(e)->is_argument)
		return rv;
	if (rv && rv != -ENOENT && rv != -ESTALE)
		return list_leave_out(
			e->visit->cli, e->path,
			err_wrap(&e->visit->cli->err, rv, "%s", e->path));
	return S_ISDIR(e->mode) ? TREE_DESCEND : 0;
}

/* Stores the next ACL that has changed. */
static int acl_store(struct tree_entry *e)
{
	struct acl_entry *a = acl_entry_of(e);
	const struct client_at by_id = { e->id, "" };

	while (a->stored < SCOPES && !acl_is_changed(a, a->stored))
		a->stored++;
	if (e->item.code || a->stored == SCOPES)
		return acl_end(e, e->item.code);

	const enum acl_scope s = a->stored++;
	const struct xattr x = { text_bytes(xattr_names[s]),
				 { a->now[s].bytes, a->now[s].len } };

	return tree_call(
		e,
		client_set_xattr(a->is_argument ? cli_at(e->path) : by_id, x,
				 x.value.len ? XATTR_ALWAYS : XATTR_REMOVE),
		NULL, acl_store);
}

static int acl_change(struct tree_entry *e)
{
	struct acl_command *c = e->visit->arg;
	struct acl_entry *a = acl_entry_of(e);
	const struct acl_names names = { .id_of = acl_id_of };
	const bool adds = c->edit == EDIT_SET || c->edit == EDIT_MODIFY;
	struct acl_list *inherited = &a->now[SCOPE_DEFAULT];
	int rv = e->item.code;

	memcpy(a->now, a->was, sizeof(a->now));
	if (!rv)
		rv = acl_spec_edit(a->now, c->edit, c->spec.at, &names,
				   &c->cli->err);
	if (!rv && inherited->len && !S_ISDIR(e->mode)) {
		if (!cli_flag(c->cli, 'R'))
			return err_set(&c->cli->err, -ENOTDIR,
				       "only directories have a default ACL");
		inherited->len = 0;
	}
	for (enum acl_scope s = 0; s < SCOPES && !rv; s++)
		if (adds && acl_is_changed(a, s) &&
		    acl_is_extended(a->now[s].len))
			rv = acl_check_mountpoints(c);
	return rv ? acl_end(e, rv) : acl_store(e);
}

static void acl_on_read(struct pipeline_item *item, const void *reply)
{
	acl_on_xattrs(container_of(item, struct acl_entry, tree.item)->was,
		      reply);
}

static int acl_read(struct tree_entry *e)
{
	struct acl_entry *a = acl_entry_of(e);

	if (S_ISLNK(e->mode) && !a->is_argument)
		return 0;
	acl_spec_of_mode(&a->was[SCOPE_ACCESS], e->mode);
	return tree_call(e, client_xattrs(e->id), acl_on_read, acl_change);
}

static int acl_unlisted(struct tree_visit *v, const char *path, int code)
{
	return list_leave_out(v->cli, path, code);
}

static int acl_change_tree(void *arg, const char *path)
{
	struct acl_command *c = arg;
	struct walk_check check = { 0 };
	struct tree_visit visit = {
		.cli = c->cli,
		.arg = c,
		.width = TREE_CHANGES,
		.entry_size = sizeof(struct acl_entry),
		.entries = CLIENT_ENTRIES_ALL,
		.check = &check,
		.enter = acl_read,
		.unlisted = acl_unlisted,
	};
	struct acl_entry top = { .tree = { .visit = &visit, .path = path },
				 .is_argument = true };
	struct attr a;
	int rv = list_self(c->cli, path, false, acl_on_stat, &a);

	if (rv)
		return rv;
	top.tree.id = a.id;
	top.tree.mode = a.mode;
	rv = tree_run_one(&top.tree, acl_read);
	if (rv == TREE_DESCEND)
		rv = cli_flag(c->cli, 'R')
			     ? list_tree_end(c->cli, &check, path,
					     tree_visit(&visit, path))
			     : 0;
	if (!rv && c->cli->json)
		cli_tell_done(c->cli, "%s", path);
	return rv;
}

static bool acl_is_word(const char *given, const char *word)
{
	return strcasecmp(given, word) == 0 ||
	       (given[0] == word[0] && !given[1]);
}

/* Appends one entry to c->spec, with the abbreviations of setfacl(1), such as
 * "d:u:bob:rw", written out.  Returns false if it is malformed. */
static bool acl_take_entry(struct acl_command *c, char *text)
{
	static const char *const kinds[] = { "user", "group", "mask", "other" };
	const char *kind = strsep(&text, ":"), *name;
	bool is_default = cli_flag(c->cli, 'd');
	size_t i = 0;

	if (text && acl_is_word(kind, "default")) {
		is_default = true;
		kind = strsep(&text, ":");
	}
	name = text ? strsep(&text, ":") : "";
	while (i < ARRAY_SIZE(kinds) && !acl_is_word(kind, kinds[i]))
		i++;
	if (i == ARRAY_SIZE(kinds))
		return false;
	if (!text || !*text) {
		if (c->edit != EDIT_REMOVE)
			return false;
	} else if (text[strspn(text, "rwx-")]) {
		return false;
	}
	text_addf(&c->spec, "%s%s:%s:", is_default ? "default:" : "", kinds[i],
		  name);
	for (const char *bit = "rwx"; *bit; bit++)
		text_addn(&c->spec, text && strchr(text, *bit) ? bit : "-", 1);
	text_add(&c->spec, ",");
	return true;
}

static int acl_take_entries(struct acl_command *c, const char *list)
{
	char *entry;
	size_t len;
	int rv = 0;

	do {
		len = strcspn(list, ",");
		entry = mem_strn(list, len);
		if (!acl_take_entry(c, entry))
			rv = cli_misuse(c->cli,
					"\"%.*s\" is not an ACL entry such as "
					"user:NAME:r-x",
					(int)len, list);
		free(entry);
		list += len + (list[len] == ',');
	} while (*list && !rv);
	return rv;
}

static int acl_take_options(struct acl_command *c)
{
	static const int letters[] = {
		[EDIT_SET] = OPT_SET,    [EDIT_MODIFY] = 'm',
		[EDIT_REMOVE] = 'x',     [EDIT_REMOVE_DEFAULT] = 'k',
		[EDIT_REMOVE_ALL] = 'b',
	};
	const struct cli *cli = c->cli;
	unsigned given = 0;
	int rv = 0;

	for (enum acl_edit e = 0; e < ARRAY_SIZE(letters); e++)
		if (cli_flag(cli, letters[e])) {
			c->edit = e;
			given++;
		}
	if (given != 1)
		return cli_misuse(
			c->cli,
			"expected exactly one of -m, -x, -b, -k and --set");
	for (unsigned i = 0; i < cli->n_values && !rv; i++)
		if (cli->values[i].flag->arg)
			rv = acl_take_entries(c, cli->values[i].value);
	return rv;
}

int cmd_setfacl(struct cli *cli, int argc, char **argv)
{
	struct acl_command c = { .cli = cli };
	int rv = acl_take_options(&c);

	if (!rv)
		rv = cli_end_paths(cli, cli_each_path(cli, argc, argv,
						      acl_change_tree, &c));
	text_close(&c.spec);
	return rv;
}
