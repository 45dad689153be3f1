/* Implements subjects.h, and with it `admin identity`. */

#include "cli/admin/subjects.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/mem.h"
#include "cli/text.h"
#include "runtime/system/clock.h"
#include "security/token.h"

#define ID_DIGITS 16

struct subject_list {
	struct cli *cli;
	bool identities;
	json_t **items; /* from subject_json() */
	size_t n;
	uint64_t last_id;
	bool more;
};

static const char *kind_of(bool identity)
{
	return identity ? "identity" : "token";
}

static json_t *id_json(uint64_t id)
{
	return json_sprintf("%016" PRIx64, id);
}

static json_t *time_json(uint64_t ms)
{
	return ms ? text_json_number(ms) : json_null();
}

static const char *subject_state(const struct subject_info *s)
{
	if (s->revoked_ms)
		return "revoked";
	if (s->expires_ms && s->expires_ms <= clock_wall_ms())
		return "expired";
	return "active";
}

json_t *subject_json(const struct subject_info *s)
{
	json_t *paths = json_array(), *read_only = json_array(), *o;

	for (size_t i = 0; i < s->paths.n; i++) {
		json_array_append_new(paths, TEXT_JSON(s->paths.at[i]));
		if (s->writable && subject_path_is_read_only(s, i))
			json_array_append(read_only, json_array_get(paths, i));
	}
	o = json_pack("{so so ss so sb ss so so so}", "id", id_json(s->id),
		      "name", TEXT_JSON(s->name), "role", subject_role_name(s),
		      "paths", paths, "read_only", subject_is_read_only(s),
		      "state", subject_state(s), "created_ms",
		      time_json(s->created_ms), "used_ms",
		      time_json(s->used_ms), "revoked_ms",
		      time_json(s->revoked_ms));
	if (s->writable)
		json_object_set(o, "read_only_paths", read_only);
	json_decref(read_only);
	if (s->token) {
		json_object_set_new(o, "token_id", id_json(s->token));
		json_object_set_new(o, "worker",
				    s->worker ? json_integer(s->worker)
					      : json_null());
	} else {
		json_object_set_new(o, "expires_ms", time_json(s->expires_ms));
		json_object_set_new(o, "identities",
				    json_integer(s->identities));
	}
	return o;
}

/* ---- listing ---- */

static const char *field_text(const json_t *o, const char *name)
{
	return json_string_value(json_object_get(o, name));
}

static json_int_t field_number(const json_t *o, const char *name)
{
	return json_integer_value(json_object_get(o, name));
}

static int list_on_page(void *arg, const void *reply)
{
	const struct subjects_reply *r = reply;
	struct subject_list *l = arg;

	l->items = mem_resize(l->items, l->n + r->subjects.n + 1,
			      sizeof(json_t *));
	for (size_t i = 0; i < r->subjects.n; i++) {
		l->items[l->n++] = subject_json(&r->subjects.at[i]);
		l->last_id = r->subjects.at[i].id;
	}
	l->more = r->more && r->subjects.n;
	return 0;
}

static int list_oldest_first(const void *a, const void *b)
{
	const json_int_t x = field_number(*(json_t *const *)a, "created_ms");
	const json_int_t y = field_number(*(json_t *const *)b, "created_ms");

	return (x > y) - (x < y);
}

static int list_fetch(struct subject_list *l)
{
	int rv;

	do
		rv = cli_call(l->cli,
			      client_subjects(l->identities, l->last_id),
			      list_on_page, l);
	while (!rv && l->more);
	if (l->n)
		qsort(l->items, l->n, sizeof(json_t *), list_oldest_first);
	return rv;
}

static void list_close(struct subject_list *l)
{
	while (l->n)
		json_decref(l->items[--l->n]);
	free(l->items);
}

static void list_print_time(FILE *out, json_int_t ms)
{
	const time_t seconds = (time_t)(ms / 1000);
	char text[32] = "never";
	struct tm tm;

	if (ms && localtime_r(&seconds, &tm))
		strftime(text, sizeof(text), "%Y-%m-%dT%H:%M", &tm);
	fprintf(out, "%-16s  ", text);
}

/* `read_only_paths` is a subsequence of `paths`. */
static void list_print_access(FILE *out, const json_t *o)
{
	const json_t *read_only = json_object_get(o, "read_only_paths");
	const json_t *paths = json_object_get(o, "paths"), *path;
	size_t i, skipped = 0;

	fputs(json_is_true(json_object_get(o, "read_only")) ? "read-only"
							    : "read-write",
	      out);
	json_array_foreach (paths, i, path)
		if (json_equal(path, json_array_get(read_only, skipped)))
			skipped++;
		else
			fprintf(out, " %s", TEXT_PATH(json_string_value(path)));
	json_array_foreach (read_only, i, path)
		fprintf(out, "%s %s", i ? "" : ", read-only",
			TEXT_PATH(json_string_value(path)));
	fputs(json_array_size(paths) ? "\n" : " /\n", out);
}

static void list_print_item(const struct subject_list *l, const json_t *o,
			    int name_width, int role_width)
{
	const char *name = field_text(o, "name");
	FILE *out = l->cli->out;

	fprintf(out, "%s  %-*s  %-*s  %-7s  ", field_text(o, "id"), name_width,
		*name ? TEXT_PATH(name) : "-", role_width,
		field_text(o, "role"), field_text(o, "state"));
	list_print_time(out, field_number(o, l->identities ? "created_ms"
							   : "expires_ms"));
	if (l->identities)
		fprintf(out, "%s  ", field_text(o, "token_id"));
	else
		fprintf(out, "%10lld  ",
			(long long)field_number(o, "identities"));
	if (field_number(o, "worker"))
		fprintf(out, "as worker %lld, ",
			(long long)field_number(o, "worker"));
	list_print_access(out, o);
}

static int list_column_width(const struct subject_list *l, const char *field,
			     size_t width)
{
	for (size_t i = 0; i < l->n; i++)
		if (strlen(field_text(l->items[i], field)) > width)
			width = strlen(field_text(l->items[i], field));
	return (int)width;
}

static void list_print(const struct subject_list *l)
{
	const int name_width = list_column_width(l, "name", strlen("NAME"));
	const int role_width = list_column_width(l, "role", strlen("worker"));

	fprintf(l->cli->out, "%-16s  %-*s  %-*s  STATE    %s  ACCESS\n", "ID",
		name_width, "NAME", role_width, "ROLE",
		l->identities ? "JOINED            TOKEN           "
			      : "EXPIRES           IDENTITIES");
	for (size_t i = 0; i < l->n; i++)
		list_print_item(l, l->items[i], name_width, role_width);
}

static int subjects_list(struct cli *cli, bool identities)
{
	struct subject_list l = { .cli = cli, .identities = identities };
	const int rv = list_fetch(&l);

	if (!rv && !cli->json)
		list_print(&l);
	for (size_t i = 0; !rv && cli->json && i < l.n; i++)
		cli_print_item(cli, json_incref(l.items[i]));
	list_close(&l);
	return rv ? cli_failed(cli) : cli_end_items(cli, CLI_DONE);
}

/* ---- revoking ---- */

static int revoke_find_name(struct cli *cli, bool identity, const char *name,
			    uint64_t *id)
{
	struct subject_list l = { .cli = cli, .identities = identity };
	const char *kind = kind_of(identity);
	int rv = list_fetch(&l);
	unsigned n = 0;

	for (size_t i = 0; i < l.n; i++)
		if (strcmp(field_text(l.items[i], "name"), name) == 0 &&
		    !field_number(l.items[i], "revoked_ms")) {
			*id = strtoull(field_text(l.items[i], "id"), NULL, 16);
			n++;
		}
	list_close(&l);
	if (!rv && n != 1)
		rv = err_set(&cli->err, -ENOENT,
			     "%s %s that is not revoked has the %s %.36s; "
			     "`acached admin %s list` shows the IDs",
			     n ? "more than one" : "no", kind,
			     n ? "name" : "ID or name", name, kind);
	return rv;
}

/* `word` is an ID, a name, or the text of a token. */
static int revoke_find(struct cli *cli, bool identity, const char *word,
		       uint64_t *id)
{
	struct join_token token;

	if (strlen(word) == ID_DIGITS &&
	    strspn(word, "0123456789abcdefABCDEF") == ID_DIGITS) {
		*id = strtoull(word, NULL, 16);
		return 0;
	}
	if (join_token_parse(&token, word, strlen(word), NULL))
		return revoke_find_name(cli, identity, word, id);
	*id = token.id;
	secret_wipe(&token, sizeof(token));
	return 0;
}

static void revoke_print(FILE *out, const struct revoke_reply *r)
{
	const struct subject_info *s = &r->subject;

	fprintf(out, "%s %016" PRIx64 " %s", kind_of(s->token != 0), s->id,
		s->revoked_ms ? "was already revoked" : "was revoked");
	if (s->identities)
		fprintf(out, ", with its %u %s", s->identities,
			s->identities == 1 ? "identity" : "identities");
	fputc('\n', out);
	for (size_t i = 0; i < r->workers.n; i++)
		fprintf(out,
			"worker %u has left the cluster; if it will not "
			"return, run `acached admin removeWorker %u`\n",
			r->workers.at[i], r->workers.at[i]);
	if (s->token)
		fprintf(out,
			"a host that has the token %016" PRIx64 " can join as "
			"a new identity until that token expires or is "
			"revoked\n",
			s->token);
}

static json_t *revoke_json(const struct revoke_reply *r)
{
	json_t *workers = json_array();

	for (size_t i = 0; i < r->workers.n; i++)
		json_array_append_new(workers, json_integer(r->workers.at[i]));
	return json_pack(
		"{so sb sI so so so}", "id", id_json(r->subject.id), "revoked",
		true, "identities", (json_int_t)r->subject.identities,
		"workers", workers, "unpersisted_files",
		text_json_number(r->unpersisted_files), "unpersisted_bytes",
		text_json_number(r->unpersisted_bytes));
}

static int revoke_on_reply(void *arg, const void *reply)
{
	const struct revoke_reply *r = reply;
	struct cli *cli = arg;
	char files[64];

	if (cli->json)
		cli_print_json(cli, revoke_json(r));
	else
		revoke_print(cli->out, r);
	text_files(files, sizeof(files), r->unpersisted_files,
		   r->unpersisted_bytes);
	if (r->unpersisted_files)
		cli_warn(cli,
			 "only revoked workers have the unpersisted data of "
			 "%s%s; to get it back, keep their state and cache "
			 "directories, and start them with a new token",
			 r->partial ? "at least " : "", files);
	else if (r->partial)
		cli_warn(cli, "revoked workers may have unpersisted data; "
			      "`acached admin report` counts the lost files");
	return 0;
}

int subjects_run(struct cli *cli, bool identities, int argc, char **argv)
{
	uint64_t id = 0;

	if (argc == 0 || strcmp(argv[0], "list") == 0)
		return argc > 1 ? cli_misuse(cli, "list takes no ID")
				: subjects_list(cli, identities);
	if (strcmp(argv[0], "revoke") != 0)
		return cli_misuse(cli,
				  "expected %slist or revoke, not \"%.36s\"",
				  identities ? "" : "create, ", argv[0]);
	if (argc < 2 || !argv[1][0])
		return cli_misuse(cli,
				  "revoke needs an ID; `acached admin %s list` "
				  "shows the IDs",
				  kind_of(identities));
	if (revoke_find(cli, identities, argv[1], &id) ||
	    cli_call(cli, client_revoke(identities, id), revoke_on_reply, cli))
		return cli_failed(cli);
	return CLI_DONE;
}

int cmd_identity(struct cli *cli, int argc, char **argv)
{
	return subjects_run(cli, true, argc, argv);
}
