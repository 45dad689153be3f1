/* Implements `admin import-alluxio`: reads the input files, and prints what
 * import.h makes of them.  It never contacts a cluster. */

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "base/utf8.h"
#include "cli/alluxio/import.h"
#include "cli/alluxio/settings.h"
#include "cli/commands.h"
#include "cli/text.h"

#define SITE_FILE "alluxio-site.properties"

enum { MAX_FILE = 16 << 20 };

/* The values of --only, in the order of its help. */
enum { ONLY_CONFIG, ONLY_MOUNTS };

void import_note(struct import *im, const char *sentence)
{
	json_t *note = text_json(sentence, strlen(sentence));

	for (size_t i = 0; i < json_array_size(im->notes); i++)
		if (json_equal(json_array_get(im->notes, i), note)) {
			json_decref(note);
			return;
		}
	json_array_append_new(im->notes, note);
}

void import_unmapped(struct import *im, const struct import_file *file,
		     unsigned line, const char *setting, const char *reason)
{
	json_array_append_new(
		im->unmapped,
		json_pack("{s:o, s:i, s:o, s:o}", "file",
			  text_json(file->name, strlen(file->name)), "line",
			  (int)line, "setting",
			  text_json(setting, strlen(setting)), "reason",
			  text_json(reason, strlen(reason))));
}

/* ---- input ---- */

/* Returns whether `key` looks like the key of a property.  Anything else may be
 * a stray part of a secret, and is not printed. */
static bool import_is_key(const char *key)
{
	return key[0] >= 'a' && key[0] <= 'z' && strchr(key, '.') &&
	       !strpbrk(key, "/+<>\"");
}

/* Returns ALLUXIO_HOME if `path` is in its conf directory, or NULL. */
static char *import_home(const char *path)
{
	const char *conf = path ? strstr(path, "/conf/" SITE_FILE) : NULL;

	return conf ? mem_strn(path, (size_t)(conf - path)) : NULL;
}

static int import_read_site(struct import *im, struct textfile *text,
			    const char *path, struct err *err)
{
	char *home = import_home(path);
	int rv = properties_read(&im->site, text, home, err);
	size_t keys = 0;

	free(home);
	for (size_t i = 0; i < im->site.n && !rv; i++)
		keys += import_is_key(im->site.at[i].key) &&
			*im->site.at[i].raw;
	if (rv || keys || !im->site.n)
		return rv;
	text->line = im->site.at[0].line;
	return err_set(err, -EINVAL,
		       "this is neither " SITE_FILE " nor the output of "
		       "`alluxio fs mount`");
}

/* Reads one file of either kind.  Returns an exit status. */
static int import_read(struct cli *cli, struct import *im, const char *arg)
{
	const bool is_stdin = strcmp(arg, "-") == 0;
	struct import_file *file;
	struct textfile text;
	struct stat st;
	bool is_table;
	int rv;

	if (textfile_open(&text, arg, MAX_FILE, &cli->err))
		return cli_failed(cli);
	is_table = mount_table_recognize(text.text);
	file = is_table ? &im->table_file : &im->site_file;
	if (!text.text[strspn(text.text, " \t\r\n")]) {
		rv = cli_fail(cli, "%s: the file is empty", arg);
	} else if (file->name) {
		rv = cli_fail(cli,
			      "%s is a second %s after %s; give one " SITE_FILE
			      " and one output of `alluxio fs mount`",
			      arg,
			      is_table ? "mount table" : "file of properties",
			      file->name);
	} else {
		file->name = mem_str(is_stdin ? "standard input" : arg);
		if (!is_stdin && stat(arg, &st) == 0 && S_ISREG(st.st_mode))
			file->path = realpath(arg, NULL);
		rv = is_table ? mount_table_read(&im->table, &text, &cli->err)
			      : import_read_site(im, &text, file->path,
						 &cli->err);
		if (rv)
			rv = cli_fail(cli, "%s:%u: %s", file->name, text.line,
				      cli->err.msg);
	}
	textfile_close(&text);
	return rv;
}

/* ---- output ---- */

static void import_list_unused(struct import *im,
			       const struct import_file *file,
			       const struct properties *all)
{
	for (size_t i = 0; i < all->n; i++) {
		const struct property *p = &all->at[i];

		if (p->used)
			continue;
		if (!import_is_key(p->key))
			import_unmapped(
				im, file, p->line, "(unknown)",
				"the line is not a property of Alluxio");
		else
			import_unmapped(
				im, file, p->line, p->key,
				p->problem ? p->problem
					   : alluxio_setting_advice(p->key));
	}
}

/* Prints a string that text_json() made, as the bytes that it was made of. */
static void import_print_bytes(FILE *out, const json_t *string)
{
	char *bytes = utf8_from_json(json_string_value(string), NULL);

	fputs(bytes, out);
	free(bytes);
}

static void import_print_config(FILE *out, const struct import *im)
{
	for (size_t i = 0; i < CONFIG_N_KEYS; i++) {
		const char *value = json_string_value(json_object_get(
			im->configuration, config_docs[i].name));

		if (!value)
			continue;
		fprintf(out, "%s: ", config_docs[i].name);
		if (!value[strspn(value, "abcdefghijklmnopqrstuvwxyzKMGT"
					 "0123456789/._-=:,% ")] &&
		    !strstr(value, ": ")) {
			fprintf(out, "%s\n", value);
			continue;
		}
		fputc('\'', out);
		for (; *value; value++)
			fprintf(out, *value == '\'' ? "%c'" : "%c", *value);
		fputs("'\n", out);
	}
}

static void import_print_mounts(FILE *out, const struct import *im)
{
	for (size_t i = 0; i < json_array_size(im->mounts); i++) {
		import_print_bytes(
			out, json_object_get(json_array_get(im->mounts, i),
					     "command"));
		fputc('\n', out);
	}
}

static const char *import_shown(const json_t *object, const char *key)
{
	const char *text = json_string_value(json_object_get(object, key));

	return TEXT_PATH(text);
}

/* Prints the notes and the settings that were not mapped, as comments. */
static void import_print_remarks(FILE *out, const struct import *im)
{
	const json_t *one;
	size_t i;

	if (json_array_size(im->notes))
		fputs("\n# ---- Notes ----\n", out);
	for (i = 0; (one = json_array_get(im->notes, i)); i++)
		fprintf(out, "# %s\n", TEXT_PATH(json_string_value(one)));
	fprintf(out, "\n# ---- Not mapped: %zu ----\n",
		json_array_size(im->unmapped));
	for (i = 0; (one = json_array_get(im->unmapped, i)); i++)
		fprintf(out, "# %s:%d: %s: %s\n", import_shown(one, "file"),
			(int)json_integer_value(json_object_get(one, "line")),
			import_shown(one, "setting"),
			import_shown(one, "reason"));
}

static int import_print(struct cli *cli, const struct import *im, int only)
{
	if (cli->json)
		return cli_print_json(
			cli, json_pack("{s:O, s:O, s:O, s:O}", "configuration",
				       im->configuration, "mounts", im->mounts,
				       "notes", im->notes, "unmapped",
				       im->unmapped));
	if (only != ONLY_MOUNTS) {
		fputs("# ---- Configuration, for " CONFIG_FILE " ----\n",
		      cli->out);
		import_print_config(cli->out, im);
	}
	if (only != ONLY_CONFIG) {
		fputs(only == ONLY_MOUNTS
			      ? "#!/bin/sh\nset -e\n"
			      : "\n# ---- Mount commands, for a shell ----\n",
		      cli->out);
		import_print_mounts(cli->out, im);
	}
	import_print_remarks(only == CLI_NO_CHOICE ? cli->out : cli->errors,
			     im);
	return CLI_DONE;
}

/* Prints the property KEY, or the option KEY@PATH of a mount. */
static int import_print_secret(struct cli *cli, const struct import *im,
			       const char *wanted)
{
	const char *path = strchr(wanted, '@');
	char *key = mem_strn(wanted, strcspn(wanted, "@"));
	const struct property *p =
		path ? NULL : properties_find(&im->site, key);

	for (size_t i = 0; path && i < im->table.n; i++)
		if (strcmp(im->table.at[i].path, path + 1) == 0)
			p = properties_find(&im->table.at[i].options, key);
	free(key);
	if (!p || strcmp(p->value, MOUNT_TABLE_MASK) == 0)
		return cli_fail(cli, "the files have no value for %s", wanted);
	fprintf(cli->out, "%s\n", p->value);
	return CLI_DONE;
}

static int import_convert(struct cli *cli, struct import *im, int only)
{
	int rv;

	im->configuration = json_object();
	im->mounts = json_array();
	im->unmapped = json_array();
	im->notes = json_array();
	import_config(im);
	import_mounts(im);
	for (size_t i = 0; i < im->table.n; i++)
		import_list_unused(im, &im->table_file,
				   &im->table.at[i].options);
	import_list_unused(im, &im->site_file, &im->site);
	if (!im->table_file.name)
		import_note(im, "For the mounts other than the root, also give "
				"the output of `alluxio fs mount`.");
	rv = import_print(cli, im, only);
	json_decref(im->configuration);
	json_decref(im->mounts);
	json_decref(im->unmapped);
	json_decref(im->notes);
	return rv;
}

int cmd_import_alluxio(struct cli *cli, int argc, char **argv)
{
	const char *secret = cli_flag_value(cli, 's');
	const int only = cli_choice(cli, 'o');
	struct import im = { 0 };
	int rv = only == CLI_NO_SUCH_CHOICE ? CLI_USAGE : 0;

	if (!rv && secret && cli->json)
		rv = cli_misuse(cli, "--secret cannot be used with --json");
	for (int i = 0; i < argc && !rv; i++)
		rv = import_read(cli, &im, argv[i]);
	if (!rv)
		rv = secret ? import_print_secret(cli, &im, secret)
			    : import_convert(cli, &im, only);
	properties_close(&im.site);
	mount_table_close(&im.table);
	free(im.site_file.name);
	free(im.site_file.path);
	free(im.table_file.name);
	free(im.table_file.path);
	return rv;
}
