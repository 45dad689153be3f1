/* `acached fs snapshot diff`: merges two manifests, and prints each difference
 * as it is found. */

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "cli/fs/manifest_file.h"
#include "cli/progress.h"
#include "cli/text.h"

/* As in `fs test`, so that a script cannot take an error for a result. */
enum { DIFF_EQUAL = 0, DIFF_DIFFERENT = 1, DIFF_ERROR = 3 };

enum { PROGRESS_ENTRIES = 4096, N_FIELDS = 9 };

enum diff_change { ADDED, REMOVED, CHANGED, N_CHANGES };

struct side {
	char *path;
	struct manifest_file file;
	const struct manifest_entry *entry; /* NULL at the end */
};

struct diff {
	struct cli *cli;
	struct side old, new;
	struct progress progress;
	uint64_t counts[N_CHANGES];
};

/* The time of a directory only repeats the changes of its entries. */
static uint64_t diff_time(const struct manifest_entry *e)
{
	return S_ISDIR(e->mode) ? 0 : e->mtime_ns;
}

/* Stores the names of the fields that differ, and returns their number. */
static size_t diff_fields(const struct manifest_entry *a,
			  const struct manifest_entry *b,
			  const char *names[N_FIELDS])
{
	const struct {
		const char *name;
		bool differs;
	} fields[N_FIELDS] = {
		{ "type", (a->mode ^ b->mode) & S_IFMT },
		{ "size", a->size != b->size },
		{ "mtime", diff_time(a) != diff_time(b) },
		{ "mode", (a->mode ^ b->mode) & 0777 },
		{ "owner", a->uid != b->uid },
		{ "group", a->gid != b->gid },
		{ "etag", a->etag_len != b->etag_len ||
				  memcmp(a->etag, b->etag, a->etag_len) != 0 },
		{ "version", strcmp(a->version_id, b->version_id) != 0 },
		{ "target", strcmp(a->target, b->target) != 0 },
	};
	size_t n = 0;

	for (size_t i = 0; i < N_FIELDS; i++)
		if (fields[i].differs)
			names[n++] = fields[i].name;
	return n;
}

static const char *type_name(uint32_t mode)
{
	if (S_ISDIR(mode))
		return "directory";
	return S_ISLNK(mode) ? "symlink" : "file";
}

static void diff_report(struct diff *d, enum diff_change change)
{
	static const char *const words[] = { "added", "removed", "changed" };
	const struct manifest_entry *e =
		change == REMOVED ? d->old.entry : d->new.entry;
	const char *path = *e->path ? e->path : ".", *fields[N_FIELDS];
	const size_t n =
		change == CHANGED ? diff_fields(d->old.entry, e, fields) : 0;
	FILE *out = d->cli->out;

	if (change == CHANGED && !n)
		return;
	d->counts[change]++;
	if (d->cli->json) {
		json_t *names = json_array();

		for (size_t i = 0; i < n; i++)
			json_array_append_new(names, json_string(fields[i]));
		cli_print_item(d->cli,
			       json_pack("{s:o, s:s, s:s, s:o}", "path",
					 text_json(path, strlen(path)),
					 "change", words[change], "type",
					 type_name(e->mode), "fields", names));
		return;
	}
	progress_clear(&d->progress);
	fprintf(out, "%-7s %s%s", words[change], TEXT_PATH(path),
		S_ISDIR(e->mode) ? "/" : "");
	for (size_t i = 0; i < n; i++)
		fprintf(out, "%s%s", i ? ", " : " (", fields[i]);
	fputs(n ? ")\n" : "\n", out);
}

static int side_advance(struct side *s)
{
	return manifest_file_next(&s->file, &s->entry);
}

static int side_open(struct side *s, struct cli *cli, const char *arg)
{
	int rv = cli_path(cli, arg, &s->path);

	if (!rv)
		rv = manifest_file_open(&s->file, cli, s->path);
	return rv ? rv : side_advance(s);
}

static void side_close(struct side *s)
{
	manifest_file_close(&s->file);
	free(s->path);
}

static enum diff_change diff_next_change(const struct diff *d)
{
	int order;

	if (!d->old.entry || !d->new.entry)
		return d->old.entry ? REMOVED : ADDED;
	order = manifest_compare(d->old.entry->path, d->new.entry->path);
	if (!order)
		return CHANGED;
	return order < 0 ? REMOVED : ADDED;
}

static int diff_merge(struct diff *d)
{
	int rv = 0;

	progress_init(&d->progress, d->cli);
	for (uint64_t n = 1; !rv && (d->old.entry || d->new.entry); n++) {
		const enum diff_change change = diff_next_change(d);

		diff_report(d, change);
		if (change != ADDED)
			rv = side_advance(&d->old);
		if (change != REMOVED && !rv)
			rv = side_advance(&d->new);
		if (n % PROGRESS_ENTRIES == 0 && !d->cli->json)
			progress_print(&d->progress,
				       "compared %" PRIu64 " entries", n);
	}
	progress_clear(&d->progress);
	return rv;
}

static int diff_summarize(struct diff *d)
{
	const struct manifest_info *old = d->old.file.info,
				   *new = d->new.file.info;
	const uint64_t *n = d->counts;

	if (strcmp(old->uri, new->uri) != 0)
		cli_warn(
			d->cli,
			"the snapshots are of different directories: %s and %s",
			TEXT_PATH(old->uri), TEXT_PATH(new->uri));
	if (!d->cli->json)
		fprintf(d->cli->out,
			"%" PRIu64 " added, %" PRIu64 " removed, %" PRIu64
			" changed\n",
			n[ADDED], n[REMOVED], n[CHANGED]);
	return n[ADDED] || n[REMOVED] || n[CHANGED] ? DIFF_DIFFERENT
						    : DIFF_EQUAL;
}

int cmd_snapshot_diff(struct cli *cli, int, char **argv)
{
	struct diff d = { .cli = cli };
	int status = DIFF_ERROR;

	if (side_open(&d.old, cli, argv[0]))
		cli_failed_at(cli, d.old.path ? d.old.path : argv[0]);
	else if (side_open(&d.new, cli, argv[1]))
		cli_failed_at(cli, d.new.path ? d.new.path : argv[1]);
	else if (diff_merge(&d))
		cli_failed(cli);
	else
		status = diff_summarize(&d);
	side_close(&d.old);
	side_close(&d.new);
	/* An empty array would mean that the snapshots are equal. */
	if (status == DIFF_ERROR && !cli->n_items)
		return status;
	cli_end_items(cli, status);
	if (!fflush(cli->out) && !ferror(cli->out))
		return status;
	cli_fail(cli, "cannot write to standard output: %m");
	return DIFF_ERROR;
}
