/* `fs mount` shows an under-storage in the namespace, `fs updateMount` changes
 * its options, `fs unmount` takes it away. */

#include <errno.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/hub_options.h"
#include "base/mem.h"
#include "base/option.h"
#include "base/path.h"
#include "cli/commands.h"
#include "cli/fs/mount_options.h"
#include "cli/text.h"
#include "show/cluster.h"

/* How long --keep waits for a storage, of what is mounted and of what is not.
 */
#define KEEP_MS  5000
#define FIRST_MS 45000

/* While a rate limit lasts, the leader answers without asking the Hub. */
enum { LIMIT_POLL_MS = 500, LIMIT_POLLS = 1800, POLLS_PER_WARNING = 60 };

/* The columns are those of Alluxio, which knows no more of a bucket's
 * capacity than we do; `uri` and `path` are as wide as these. */
static void print_mount(struct cli *cli, const struct mount_info *m, int uri,
			int path)
{
	const char *kind = TEXT_SHOWN(m->uri);
	const bool is_local = strncmp(kind, "file:", 5) == 0;
	size_t i;

	fprintf(cli->out,
		"%-*s  on  %-*s  (%.*s, capacity=-1B, used=-1B, %sread-only, "
		"not "
		"shared, properties={",
		uri, kind, path, TEXT_SHOWN(m->path),
		is_local ? 5 : (int)strcspn(kind, ":"),
		is_local ? "local" : kind,
		mount_options_writable(m->options) ? "not " : "");
	for (i = 0; i < m->options.n; i++) {
		const struct mount_option *o = &m->options.at[i];

		fprintf(cli->out, "%s%s=%s", i ? ", " : "", TEXT_SHOWN(o->key),
			option_is_secret(o->key.ptr, o->key.len)
				? "******"
				: TEXT_SHOWN(o->value));
	}
	fputs("})\n", cli->out);
}

static int widest(int so_far, const char *text)
{
	const int width = (int)strlen(text);

	return width > so_far ? width : so_far;
}

static int on_mounts(void *arg, const void *reply)
{
	const struct mounts_reply *r = reply;
	struct cli *cli = arg;
	json_t *all = cli->json ? json_array() : NULL;
	int uri = 0, path = 0;
	size_t i;

	for (i = 0; i < r->mounts.n; i++) {
		const struct mount_info *m = &r->mounts.at[i];

		uri = widest(uri, TEXT_SHOWN(m->uri));
		path = widest(path, TEXT_SHOWN(m->path));
	}
	for (i = 0; i < r->mounts.n; i++) {
		if (all)
			json_array_append_new(all,
					      mount_json(&r->mounts.at[i]));
		else
			print_mount(cli, &r->mounts.at[i], uri, path);
	}
	if (all)
		cli_print_json(cli, all);
	return 0;
}

struct mounted {
	struct cli *cli;
	const char *path, *uri;
	struct mount_options *options;
	uint32_t id; /* if `uri` is mounted at `path` already; else 0 */
	bool has_own_options; /* the command was given some */
	bool is_hub;
	struct mount_reply reply;
	char commit[64]; /* of hf:// */
};

static int on_mounted(void *arg, const void *reply)
{
	((struct mounted *)arg)->reply = *(const struct mount_reply *)reply;
	return 0;
}

static int on_mounts_for_commit(void *arg, const void *reply)
{
	const struct mounts_reply *r = reply;
	struct mounted *m = arg;

	for (size_t i = 0; i < r->mounts.n; i++) {
		const struct mount_option *o = mount_options_find(
			r->mounts.at[i].options, HUB_COMMIT_OPTION);

		if (o && r->mounts.at[i].id == m->reply.id)
			snprintf(m->commit, sizeof(m->commit), "%s",
				 TEXT_SHOWN(o->value));
	}
	return 0;
}

static int print_mounted(struct mounted *m)
{
	const struct mount_reply *r = &m->reply;

	if (m->is_hub &&
	    cli_call(m->cli, client_mounts(), on_mounts_for_commit, m))
		return cli_failed(m->cli);
	if (m->cli->json)
		cli_print_json(
			m->cli,
			json_pack("{s:o, s:o, s:I, s:b, s:s*}", "path",
				  text_json(m->path, strlen(m->path)), "uri",
				  text_json(m->uri, strlen(m->uri)), "id",
				  (json_int_t)r->id, "updated", r->updated,
				  "commit", m->is_hub ? m->commit : NULL));
	else
		fprintf(m->cli->out, "%s %s at %s%s%s\n",
			r->updated ? "Updated the options of" : "Mounted",
			TEXT_PATH(m->uri), TEXT_PATH(m->path),
			m->is_hub ? ", commit " : "", m->commit);
	if (r->empty && !mount_options_writable((schema_mount_option_array){
				m->options->at, m->options->n }))
		cli_warn(m->cli,
			 "%s is empty: check the prefix, and use --replace to "
			 "mount a different URI",
			 m->uri);
	return 0;
}

/* Mounting again changes neither whether the storage takes writes nor, unless
 * it is given, the write type. */
static void keep_how_it_writes(struct mounted *m, const struct mount_info *was)
{
	const schema_mount_option_array given = { m->options->at,
						  m->options->n };
	const bool writable = mount_options_writable(was->options);
	const struct mount_option *type =
		mount_options_find(was->options, WRITE_TYPE_OPTION);

	if (writable ? cli_flag(m->cli, 'r') : mount_options_writable(given))
		cli_warn(m->cli,
			 "%s is already mounted and stays %s; to change that, "
			 "run `acached fs updateMount --%s %s`",
			 TEXT_PATH(m->uri), writable ? "writable" : "read-only",
			 writable ? "readonly" : "writable",
			 TEXT_PATH(m->path));
	if (mount_options_find(given, WRITE_TYPE_OPTION))
		type = NULL;
	mount_options_set(m->options, WRITABLE_OPTION, NULL);
	m->has_own_options = m->options->n || m->options->given;
	if (writable)
		mount_options_set(m->options, WRITABLE_OPTION, "true");
	if (type)
		mount_options_set(m->options, WRITE_TYPE_OPTION,
				  TEXT_SHOWN(type->value));
}

static int on_mounts_before(void *arg, const void *reply)
{
	const struct mounts_reply *r = reply;
	struct mounted *m = arg;
	const schema_str path = text_str(m->path);
	const size_t len = path_trimmed(m->uri, strlen(m->uri));
	const struct mount_info *i;

	for (i = r->mounts.at; i < r->mounts.at + r->mounts.n; i++) {
		if (!schema_str_same(&i->path, &path) ||
		    path_trimmed(i->uri.ptr, i->uri.len) != len ||
		    memcmp(i->uri.ptr, m->uri, len) != 0)
			continue;
		m->id = i->id;
		keep_how_it_writes(m, i);
	}
	return 0;
}

/* Returns true, after a pause, if the Hub's rate limit has refused a call. */
static bool await_rate_limit(struct cli *cli, int rv, unsigned *polls)
{
	if (rv != -EAGAIN || *polls == LIMIT_POLLS)
		return false;
	if ((*polls)++ % POLLS_PER_WARNING == 0)
		cli_warn(cli, "waiting: %s", TEXT_PATH(cli->err.msg));
	cli_wait(cli, LIMIT_POLL_MS);
	return true;
}

/* `ms`: 0 for as long as it takes. */
static int ask_mount(struct cli *cli, uint64_t ms,
		     const struct client_mount *what, struct mounted *m)
{
	const bool waits = m->is_hub && !(ms && m->id);
	unsigned polls = 0;
	int rv;

	do
		rv = ms ? cli_call_within(cli, ms, client_mount(what),
					  on_mounted, m)
			: cli_call(cli, client_mount(what), on_mounted, m);
	while (waits && await_rate_limit(cli, rv, &polls));
	return rv;
}

/* Another URI may be mounted at the path: with --replace that goes, once the
 * master has listed something of the new one.  It is not listed again: if that
 * failed, nothing would be mounted. */
static int mount_or_replace(struct cli *cli, uint64_t ms,
			    const struct client_mount *what, struct mounted *m)
{
	struct client_mount again = *what;
	int rv = ask_mount(cli, ms, what, m);

	if (rv != -EBUSY)
		return rv;
	if (!cli_flag(cli, OPT_REPLACE))
		return err_set(&cli->err, rv,
			       "%s; use --replace to mount %s instead",
			       cli->err.msg, m->uri);
	rv = cli_call(cli, client_unmount(what->path), NULL, NULL);
	again.unchecked = true;
	return rv ? rv : ask_mount(cli, ms, &again, m);
}

/* Returns whether a mount failed because the storage is unreachable, rather
 * than because it rejected the options. */
static bool is_away(int code)
{
	return code == -EIO || code == -ETIMEDOUT || code == -EAGAIN;
}

/* The session token that would not fit a new access key, in any dialect's
 * words. */
struct old_token {
	const struct client_mount *mount;
	char name[320]; /* "": there is none */
};

static bool is_named(const struct mount_option *o, const char *pattern)
{
	return fnmatch(pattern, TEXT_SHOWN(o->key), FNM_CASEFOLD) == 0;
}

static int on_mounts_for_token(void *arg, const void *reply)
{
	const struct mounts_reply *r = reply;
	struct old_token *t = arg;
	const schema_str path = text_str(t->mount->path);
	const struct mount_option *o;
	size_t i, k;

	for (i = 0; i < r->mounts.n; i++) {
		if (!schema_str_same(&r->mounts.at[i].path, &path))
			continue;
		for (k = 0; k < r->mounts.at[i].options.n; k++) {
			o = &r->mounts.at[i].options.at[k];
			if (is_named(o, "*.session*token") ||
			    is_named(o, "*.securityToken"))
				snprintf(t->name, sizeof(t->name), "%s",
					 TEXT_SHOWN(o->key));
		}
	}
	return 0;
}

static bool has_access_key(const schema_mount_option_array *options)
{
	size_t i;

	for (i = 0; i < options->n; i++)
		if (is_named(&options->at[i], "*access*key*") ||
		    is_named(&options->at[i], "*.secretId"))
			return true;
	return false;
}

/* Options that were given hold though nobody could check them: if there are new
 * keys, the old may be good for nothing when the storage is back.  All others
 * stay, but for the token of old keys. */
static int update_unseen(struct cli *cli, const struct client_mount *what,
			 unsigned given)
{
	struct old_token old = { .mount = what };
	int rv = cli_call(cli, client_mounts(), on_mounts_for_token, &old);
	schema_str token = text_str(old.name);
	const struct client_mount_update update = {
		.path = what->path,
		.options = what->options,
		.unset = { &token,
			   token.len && has_access_key(&what->options) },
		.given = given,
		.uid = what->uid,
		.gid = what->gid,
		.umask = what->umask,
		.unchecked = true,
	};

	return rv ? rv
		  : cli_call(cli, client_update_mount(&update), NULL, NULL);
}

/* With --keep the storage may be away: what is cached is served without it.  It
 * is how a start mounts, for which somebody waits. */
static int call_mount(struct cli *cli, const struct client_mount *what,
		      struct mounted *m)
{
	struct mount_reply kept = { .id = m->id };
	int rv;

	if (!cli_flag(cli, 'k'))
		return mount_or_replace(cli, 0, what, m);
	rv = mount_or_replace(cli, kept.id ? KEEP_MS : FIRST_MS, what, m);
	if (rv == -ETIMEDOUT)
		err_wrap(&cli->err, rv, "%s: the storage does not respond",
			 m->uri);
	if (!rv || !kept.id || rv == -EINVAL)
		return rv;
	kept.updated = m->has_own_options && is_away(rv);
	if (kept.updated) {
		rv = update_unseen(cli, what, m->options->given);
		if (rv)
			return rv;
	}
	cli_warn(cli, "%s: serving cached data %s: %s", m->uri,
		 kept.updated ? "with the new, unchecked options"
			      : "with the previous options",
		 cli->err.msg);
	return on_mounted(m, &kept);
}

static int mount_one(struct cli *cli, const char *path, const char *uri)
{
	struct mount_options options = { .uid = geteuid(), .gid = getegid() };
	struct mounted m = {
		.cli = cli,
		.path = path,
		.uri = uri,
		.options = &options,
		.is_hub = hub_has_uri(uri, strlen(uri)),
	};
	struct client_mount what;
	int rv = mount_options_take(cli, &options);

	if (!rv && m.is_hub)
		rv = mount_options_add_hub(cli, &options, path);
	/* Alluxio's mounts are writable by default, but web servers cannot be.
	 */
	if (cli->as_alluxio && !cli_flag(cli, 'r') && !m.is_hub &&
	    strncmp(uri, "http", 4) != 0 && strncmp(uri, "webdav", 6) != 0)
		mount_options_set(&options, WRITABLE_OPTION, "true");
	if (!rv && cli_call(cli, client_mounts(), on_mounts_before, &m))
		rv = cli_failed(cli);
	if (!rv) {
		what = (struct client_mount){
			.path = path,
			.uri = uri,
			.uid = options.uid,
			.gid = options.gid,
			.umask = options.umask,
			.options = { options.at, options.n },
			.unchecked = cli_flag(cli, 'n'),
		};
		rv = call_mount(cli, &what, &m) ? cli_failed(cli)
						: print_mounted(&m);
	}
	mount_options_free(&options);
	return rv;
}

int cmd_mount(struct cli *cli, int argc, char **argv)
{
	char *path, *uri;
	int rv;

	if (argc == 1)
		return cli_misuse(
			cli, "expected both PATH and URI, or no arguments");
	if (argc == 0)
		return cli_call(cli, client_mounts(), on_mounts, cli)
			       ? cli_failed(cli)
			       : CLI_DONE;
	if (argv[1][0] != '/' && !strstr(argv[1], "://"))
		return cli_misuse(
			cli, "\"%s\" is not a URI such as s3://BUCKET/PREFIX",
			argv[1]);
	if (option_uri_has_secret(argv[1], strlen(argv[1])))
		return cli_misuse(cli, "the URI " OPTION_URI_HAS_SECRET);
	rv = cli_path(cli, argv[0], &path);
	if (rv)
		return rv;
	uri = mem_printf("%s%s", argv[1][0] == '/' ? "file://" : "", argv[1]);
	rv = cli_connect(cli);
	rv = rv ? cli_failed(cli) : mount_one(cli, path, uri);
	free(uri);
	free(path);
	return rv;
}

struct updated {
	struct cli *cli;
	const char *path;
	bool was_writable, is_hub;
};

static int on_updated(void *arg, const void *reply)
{
	const struct update_mount_reply *r = reply;
	const struct updated *u = arg;

	if (u->cli->json)
		cli_print_json(u->cli,
			       json_pack("{s:o, s:o, s:b}", "path",
					 text_json(u->path, strlen(u->path)),
					 "uri", TEXT_JSON(r->uri), "updated",
					 true));
	else
		fprintf(u->cli->out, "Updated the options of %s at %s\n",
			TEXT_SHOWN(r->uri), TEXT_PATH(u->path));
	return 0;
}

/* The words after --unset, and the option that --readonly ends. */
static schema_str_array unset_keys(const struct cli *cli)
{
	schema_str *keys = mem_array(cli->n_values + 1, sizeof(*keys));
	size_t n = 0, i;

	for (i = 0; i < cli->n_values; i++)
		if (cli->values[i].flag->letter == 'u')
			keys[n++] = text_str(cli->values[i].value);
	if (cli_flag(cli, 'r'))
		keys[n++] = text_str(WRITABLE_OPTION);
	return (schema_str_array){ keys, n };
}

/* Looks at the mount as it is.  A word after --unset that was mistyped is not
 * taken for done, and --replace does not make a mount read-only. */
static int on_mounts_to_update(void *arg, const void *reply)
{
	const struct mounts_reply *r = reply;
	struct updated *u = arg;
	const schema_str path = text_str(u->path);
	const struct cli_value *v;
	const struct mount_info *m;

	for (m = r->mounts.at; m < r->mounts.at + r->mounts.n; m++) {
		if (!schema_str_same(&m->path, &path))
			continue;
		for (v = u->cli->values; v < u->cli->values + u->cli->n_values;
		     v++)
			if (v->flag->letter == 'u' &&
			    !mount_options_find(m->options, v->value))
				return err_set(&u->cli->err, -ENOENT,
					       "%s: the option %s is not set "
					       "on this mount",
					       u->path, v->value);
		u->is_hub = hub_has_uri(m->uri.ptr, m->uri.len);
		u->was_writable = mount_options_writable(m->options);
	}
	return 0;
}

static int update(struct updated *u, struct mount_options *options)
{
	struct cli *cli = u->cli;
	const schema_mount_option_array given = { options->at, options->n };
	struct client_mount_update what = {
		.path = u->path,
		.replace = cli_flag(cli, OPT_REPLACE),
		.given = options->given,
		.uid = options->uid,
		.gid = options->gid,
		.umask = options->umask,
		.unchecked = cli_flag(cli, 'n'),
	};
	unsigned polls = 0;
	int rv;

	if (cli_flag(cli, 'r'))
		mount_options_set(options, WRITABLE_OPTION, NULL);
	else if (what.replace && u->was_writable &&
		 !mount_options_find(given, WRITABLE_OPTION))
		mount_options_set(options, WRITABLE_OPTION, "true");
	what.options = (schema_mount_option_array){ options->at, options->n };
	what.unset = unset_keys(cli);
	do
		rv = cli_call(cli, client_update_mount(&what), on_updated, u);
	while (u->is_hub && await_rate_limit(cli, rv, &polls));
	free((void *)(uintptr_t)what.unset.at);
	return rv;
}

static int update_one(struct cli *cli, const char *path)
{
	struct mount_options options = { 0 };
	struct updated u = { .cli = cli, .path = path };
	int rv = mount_options_take(cli, &options);

	if (!rv && cli_call(cli, client_mounts(), on_mounts_to_update, &u))
		rv = cli_failed_at(cli, path);
	if (!rv && u.is_hub && cli_flag(cli, OPT_REPLACE))
		rv = mount_options_add_hub(cli, &options, path);
	if (!rv && update(&u, &options))
		rv = cli_failed_at(cli, path);
	mount_options_free(&options);
	return rv;
}

int cmd_update_mount(struct cli *cli, int, char **argv)
{
	char *path;
	int rv = cli_path(cli, argv[0], &path);

	if (rv)
		return rv;
	rv = cli_connect(cli);
	rv = rv ? cli_failed(cli) : update_one(cli, path);
	free(path);
	return rv;
}

static int unmount(struct cli *cli, const char *path)
{
	int rv = -EINPROGRESS;

	if (!cli_flag(cli, 'f'))
		rv = cli_call(cli, client_unmount(path), NULL, NULL);
	if (rv != -EINPROGRESS)
		return rv;
	rv = cli_confirm(cli,
			 "%s has unpersisted changes that would be lost (run "
			 "`acached fs persist` to write them to the storage)",
			 path);
	return rv ? rv
		  : cli_call(cli, client_unmount_by_force(path), NULL, NULL);
}

int cmd_unmount(struct cli *cli, int, char **argv)
{
	char *path;
	int rv = cli_path(cli, argv[0], &path);

	if (rv)
		return rv;
	rv = unmount(cli, path);
	if (rv)
		rv = cli_failed(cli);
	else if (cli->json)
		rv = cli_print_json(cli,
				    json_pack("{s:o}", "path",
					      text_json(path, strlen(path))));
	else
		fprintf(cli->out, "Unmounted %s\n", TEXT_PATH(path));
	free(path);
	return rv;
}
