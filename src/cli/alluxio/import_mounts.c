/*
 * Maps Alluxio's mounts to `acached fs mount` commands for a POSIX shell.
 *
 * The options of a mount are its own, followed by the properties of the site
 * file that its storage accepts.  A secret never appears in a command.  It
 * reaches the command on standard input, from a shell variable.  If the input
 * files have the secret, the command first reads that variable from them.
 */

#include <ctype.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <string.h>

#include "base/option.h"
#include "base/path.h"
#include "cli/alluxio/import.h"
#include "cli/alluxio/settings.h"
#include "codec/text.h"
#include "show/json.h"
#include "ufs/driver.h"
#include "ufs/ufs_option.h"
#include "wire/entries.h"

#define ROOT        "alluxio.master.mount.table.root."
#define ROOT_OPTION ROOT "option."

#define NAME_CHARACTERS \
	"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"

/* One mount that is being mapped. */
struct import_mount {
	struct import *im;
	const struct listed_mount *listed;
	const char *uri;
	const struct ufs_ops *driver;
	json_t *options;       /* by name; secrets are masked */
	struct text variables; /* the commands that read secrets */
	struct text flags;     /* the options of `fs mount` */
	struct text secrets;   /* the lines for its standard input */
};

/* Appends a space and one word for the shell. */
static void import_add_word(struct text *out, const char *word)
{
	if (*word && !word[strspn(word, NAME_CHARACTERS "/:=@,+")]) {
		text_addf(out, " %s", word);
		return;
	}
	text_add(out, " '");
	for (; *word; word++)
		if (*word == '\'')
			text_add(out, "'\\''");
		else
			text_addn(out, word, 1);
	text_add(out, "'");
}

static bool import_has_control(const char *text)
{
	for (; *text; text++)
		if (iscntrl((unsigned char)*text))
			return true;
	return false;
}

/* ---- options ---- */

/* Returns the name under which the driver takes the option `key`, or NULL if
 * the option would have no effect. */
static const char *import_option_name(const struct ufs_ops *driver,
				      const char *key)
{
	const struct ufs_alias *a = driver->aliases;

	/* Azure's driver looks these up separately. */
	if (strncmp(key, "fs.azure.sas.", strlen("fs.azure.sas.")) == 0)
		return key;
	while (a && a->name && fnmatch(a->name, key, 0) != 0)
		a++;
	if (!a || !a->name)
		return key;
	if (!a->ours)
		return NULL;
	/* The `*` selects a bucket or an account, so the name must stay. */
	return strchr(a->name, '*') || !ufs_option_is_known(driver, a->ours)
		       ? key
		       : a->ours;
}

/* One driver serves several vendors of S3, but in Alluxio each vendor has its
 * own properties.  Returns whether `key` is meant for the vendor of `uri`. */
static bool import_is_for_vendor(const char *key, const char *uri)
{
	static const char *const vendors[] = { "oss", "cos", "obs" };
	char infix[8];

	for (size_t i = 0; i < ARRAY_SIZE(vendors); i++) {
		snprintf(infix, sizeof(infix), "fs.%s", vendors[i]);
		if (strstr(key, infix) || strncmp(uri, vendors[i], 3) == 0)
			return strstr(key, infix) &&
			       strncmp(uri, vendors[i], 3) == 0;
	}
	return true;
}

/* Passes the secret `p` as the option `name`.  `file` has the secret, unless it
 * is masked there. */
static void import_add_secret(struct import_mount *m, const char *name,
			      const struct property *p,
			      const struct import_file *file)
{
	const bool is_listed = file == &m->im->table_file;
	const char *path = m->listed->path;
	char *variable = mem_printf("SECRET%s_%s", path[1] ? path : "", name);
	char *wanted =
		is_listed ? mem_printf("%s@%s", p->key, path) : mem_str(p->key);

	for (char *c = variable; *c; c++)
		*c = isalnum((unsigned char)*c) ? (char)toupper(*c) : '_';
	/* Paths such as /a-b and /a/b must not share a secret. */
	if (path[1 +
		 strspn(path + 1, "abcdefghijklmnopqrstuvwxyz0123456789")]) {
		char *unique = mem_printf("%s_%u", variable, m->listed->line);

		free(variable);
		variable = unique;
	}
	if (file->path && strcmp(p->value, MOUNT_TABLE_MASK) != 0) {
		text_addf(&m->variables,
			  "%s=$(acached admin import-alluxio --secret",
			  variable);
		import_add_word(&m->variables, wanted);
		import_add_word(&m->variables, file->path);
		text_add(&m->variables, ")\n");
	} else {
		char *note =
			mem_printf("Set the shell variable %s to the %s of "
				   "the mount %s.",
				   variable, p->key, path);

		import_note(m->im, note);
		free(note);
	}
	if (textfile_has_comment(p->value)) {
		char *note = mem_printf("%s:%u: " TEXTFILE_COMMENT ".",
					file->name, p->line);

		import_note(m->im, note);
		free(note);
	}
	text_addf(&m->secrets, "%s=${%s:?}\n", name, variable);
	free(wanted);
	free(variable);
}

static void import_add_option(struct import_mount *m, const char *name,
			      const char *value)
{
	char *word = mem_printf("%s=%s", name, value);

	json_object_set_new(m->options, name, text_json(value, strlen(value)));
	text_add(&m->flags, " --option");
	import_add_word(&m->flags, word);
	free(word);
}

/* Adds the property `p` of `file` as the option `key`, unless the mount has
 * that option already. */
static void import_take_option(struct import_mount *m, struct property *p,
			       const char *key, const struct import_file *file)
{
	const char *name = import_option_name(m->driver, key);
	const json_t *taken = name ? json_object_get(m->options, name) : NULL;

	if (!ufs_option_is_known(m->driver, key) ||
	    key[strspn(key, NAME_CHARACTERS)]) {
		property_refuse(p, "the storage of %s has no such option",
				m->listed->path);
	} else if (!name) {
		property_refuse(p, "it has no effect in acached");
	} else if (import_has_control(p->value)) {
		property_refuse(p, "the value has a control character");
	} else if (taken) {
		p->used |= strcmp(json_string_value(taken), p->value) == 0;
		property_refuse(p, "another property sets %s", name);
	} else if (option_is_secret(name, strlen(name)) ||
		   strcmp(p->value, MOUNT_TABLE_MASK) == 0) {
		json_object_set_new(m->options, name,
				    json_string(MOUNT_TABLE_MASK));
		import_add_secret(m, name, p, file);
		p->used = true;
	} else if (option_uri_has_secret(p->value, strlen(p->value))) {
		property_refuse(p, "the value " OPTION_URI_HAS_SECRET);
	} else {
		import_add_option(m, name, p->value);
		p->used = true;
	}
}

/* Returns whether the root mount got the option `key` from the site file. */
static bool import_root_has(const struct import_mount *m, const char *key)
{
	const char *name = import_option_name(m->driver, key);

	return name && json_object_get(m->options, name);
}

static void import_take_options(struct import_mount *m, bool is_root)
{
	const struct properties *site = &m->im->site,
				*own = &m->listed->options;
	const size_t prefix = strlen(ROOT_OPTION);
	struct property *p;

	/* The table repeats these, but with masked secrets. */
	for (size_t i = 0; i < site->n && is_root; i++) {
		p = &site->at[i];
		if (p->value && strncmp(p->key, ROOT_OPTION, prefix) == 0)
			import_take_option(m, p, p->key + prefix,
					   &m->im->site_file);
	}
	for (size_t i = 0; i < own->n; i++) {
		p = &own->at[i];
		if (is_root && strcmp(p->value, MOUNT_TABLE_MASK) == 0 &&
		    import_root_has(m, p->key))
			p->used = true;
		else if (strcmp(p->key, ALLUXIO_SYNC_INTERVAL) != 0)
			import_take_option(m, p, p->key, &m->im->table_file);
	}
	for (size_t i = 0; i < site->n; i++) {
		p = &site->at[i];
		if (p->value && ufs_option_is_known(m->driver, p->key) &&
		    import_is_for_vendor(p->key, m->uri))
			import_take_option(m, p, p->key, &m->im->site_file);
	}
}

static void import_take_sync_interval(struct import_mount *m)
{
	static const struct {
		const char *name;
		int64_t ms;
	} units[] = { { "d", 86400000 },
		      { "h", 3600000 },
		      { "m", 60000 },
		      { "s", 1000 },
		      { "ms", 1 } };
	struct property *p =
		properties_find(&m->listed->options, ALLUXIO_SYNC_INTERVAL);
	char text[32] = "0";
	size_t i = 0;
	int64_t ms;

	if (!p)
		p = properties_find(&m->im->site, ALLUXIO_SYNC_INTERVAL);
	if (!p || !alluxio_parse_time(p->value, &ms)) {
		property_refuse(p, "the value is not a duration such as 5min");
		return;
	}
	p->used = true;
	while (ms % units[i].ms)
		i++;
	if (ms > 0)
		snprintf(text, sizeof(text), "%" PRId64 "%s", ms / units[i].ms,
			 units[i].name);
	import_add_option(m, "acached.sync.interval", ms < 0 ? "never" : text);
}

/* Returns whether the mount is writable. */
static bool import_take_write_type(struct import_mount *m)
{
	struct property *p = properties_find(&m->im->site, ALLUXIO_WRITE_TYPE);
	const enum write_type type =
		p ? write_type_named(p->value, strlen(p->value))
		  : WRITE_INHERITED;
	const bool writable = !m->listed->readonly && m->driver->write;

	text_add(&m->flags, writable ? " --writable" : " --readonly");
	if (type == WRITE_INHERITED) {
		property_refuse(p, "acached has no such write type");
	} else if (writable) {
		text_addf(&m->flags, " --write-type %s", write_type_name(type));
		p->used = true;
	}
	return writable;
}

/* ---- mounts ---- */

static void import_note_access(const struct import_mount *m)
{
	const char *endpoint =
		json_string_value(json_object_get(m->options, "s3.endpoint"));

	if (endpoint && !strstr(endpoint, "://") &&
	    !json_object_get(m->options, "s3.tls"))
		import_note(m->im,
			    "An s3.endpoint without a scheme uses HTTPS. "
			    "Put http:// before it if the server has no "
			    "TLS.");
	if (m->driver != &ufs_local && m->driver != &ufs_hdfs &&
	    !m->listed->shared)
		import_note(
			m->im,
			"All users can read the files of an object store, "
			"even if its mount was not shared. To restrict that, "
			"add the options uid, gid and umask.");
	if (m->listed->shared && !m->listed->readonly)
		import_note(m->im,
			    "A shared mount does not let all users write. Set "
			    "the owner of its files with the options uid and "
			    "gid.");
}

static void import_add_mount(struct import_mount *m)
{
	const char *path = m->listed->path;
	const bool writable = import_take_write_type(m);
	struct text command = { 0 };

	m->options = json_object();
	import_take_options(m, strcmp(path, "/") == 0);
	import_take_sync_interval(m);
	import_note_access(m);
	text_addf(&command, "%sacached fs mount",
		  m->variables.len ? m->variables.at : "");
	import_add_word(&command, path);
	import_add_word(&command, m->uri);
	text_add(&command, m->flags.at);
	if (m->secrets.len)
		text_addf(&command, " --option-file - <<END\n%sEND",
			  m->secrets.at);
	json_array_append_new(m->im->mounts,
			      json_pack("{s:o, s:o, s:b, s:o, s:o}", "path",
					text_json(path, strlen(path)), "uri",
					text_json(m->uri, strlen(m->uri)),
					"writable", writable, "options",
					m->options, "command",
					text_json(command.at, command.len)));
	text_close(&command);
	text_close(&m->variables);
	text_close(&m->flags);
	text_close(&m->secrets);
}

/* Returns the URI in acached's form, which the caller frees. */
static char *import_uri(const char *uri)
{
	if (uri[0] == '/')
		return mem_printf("file://%s", uri);
	if (strncmp(uri, "file:/", 6) == 0 && uri[6] != '/')
		return mem_printf("file://%s", uri + 5);
	return mem_str(uri);
}

/* Returns NULL, or why the mount cannot be mapped; the caller frees that. */
static char *import_mount(struct import *im, const struct listed_mount *listed)
{
	char *uri = import_uri(listed->uri), *problem = NULL;
	struct import_mount m = { .im = im,
				  .listed = listed,
				  .uri = uri,
				  .driver = ufs_driver_for(uri) };

	if (option_uri_has_secret(uri, strlen(uri)))
		problem = mem_str("the URI " OPTION_URI_HAS_SECRET);
	else if (import_has_control(uri) || import_has_control(listed->path))
		problem = mem_str("the URI or path has a control character");
	else if (!strstr(uri, "://"))
		problem = mem_str(
			"the storage is neither a URI nor an absolute path");
	else if (!m.driver)
		problem = mem_printf(
			"acached does not support the storage %.*s://",
			(int)strcspn(uri, ":"), uri);
	else
		import_add_mount(&m);
	free(uri);
	return problem;
}

/* Applies the root mount's flag `key` to *flag, unless a table has set it. */
static void import_root_flag(struct import *im, const char *key, bool listed,
			     bool *flag)
{
	struct property *p = properties_find(&im->site, key);
	const bool value = p && strcasecmp(p->value, "true") == 0;

	if (!p)
		return;
	if (!value && strcasecmp(p->value, "false") != 0) {
		property_refuse(p, "expected true or false");
		*flag |= !listed; /* rather read-only than writable */
		return;
	}
	if (!listed)
		*flag = value;
	p->used = *flag == value;
	property_refuse(
		p, "it conflicts with the mount table, which takes precedence");
}

/* Adds the root mount of the site file to the table, unless the table has one.
 * Returns the property with its URI if it was added. */
static struct property *import_root(struct import *im)
{
	struct property *p = properties_find(&im->site, ROOT "ufs");
	struct listed_mount *root = NULL;
	bool listed;

	if (!p)
		p = properties_find(&im->site, "alluxio.underfs.address");
	for (size_t i = 0; i < im->table.n; i++)
		if (strcmp(im->table.at[i].path, "/") == 0)
			root = &im->table.at[i];
	listed = root;
	if (!root && !p)
		return NULL;
	if (!root)
		root = mount_table_add(&im->table, mem_str(p->value),
				       mem_str("/"));
	import_root_flag(im, ROOT "readonly", listed, &root->readonly);
	import_root_flag(im, ROOT "shared", listed, &root->shared);
	if (p && listed) {
		const size_t len = path_trimmed(p->value, strlen(p->value));

		p->used = len == path_trimmed(root->uri, strlen(root->uri)) &&
			  strncmp(p->value, root->uri, len) == 0;
		property_refuse(p, "the mount table has a different storage at "
				   "/, which takes precedence");
	}
	return listed ? NULL : p;
}

static int import_compare_paths(const void *a, const void *b)
{
	return strcmp(((const struct listed_mount *)a)->path,
		      ((const struct listed_mount *)b)->path);
}

void import_mounts(struct import *im)
{
	struct property *root = import_root(im);
	char *problem;

	if (im->table.n) /* A mount must precede those below it. */
		qsort(im->table.at, im->table.n, sizeof(*im->table.at),
		      import_compare_paths);
	for (size_t i = 0; i < im->table.n; i++) {
		struct listed_mount *m = &im->table.at[i];

		problem = import_mount(im, m);
		if (!m->line && !problem)
			root->used = true;
		else if (!m->line)
			property_refuse(root, "%s", problem);
		else if (problem)
			import_unmapped(im, &im->table_file, m->line, m->path,
					problem);
		for (size_t k = 0; k < m->options.n && problem; k++)
			property_refuse(&m->options.at[k],
					"its mount is not mapped");
		free(problem);
	}
}
