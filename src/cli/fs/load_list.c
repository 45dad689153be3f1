/* Reads, keeps and submits a list of paths to load (load_list.h). */
#include "cli/fs/load_list.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/jobs.h"
#include "cli/progress.h"
#include "runtime/config/textfile.h"
#include "wire/path_list.h"

#define PARTS_IN_MEMORY 16
#define PARTS_MAX       (PATH_LIST_COST_MAX / PATH_LIST_PART_ROOM)

/* A list of up to this size is sent with the call that submits its job. */
#define SHORT_BYTES ((size_t)256 << 10)
#define SHORT_PATHS 5000

struct load_list {
	struct cli *cli;
	const char *name;
	uint32_t n_paths, n_parts; /* the latter without the open part */
	/* For each line without a path, the number of paths before it. */
	uint32_t *gaps;
	size_t n_gaps, gaps_size;
	uint32_t part_len[PARTS_MAX];
	uint8_t *in_memory[PARTS_IN_MEMORY];
	int spool; /* the temporary file with the other parts, or -1 */
	struct path_list_cursor cursor;
	uint8_t part[PATH_LIST_PART_BYTES]; /* open, or last read back */
	size_t call_bytes; /* that the paths would take in one call */
};

struct load_list *load_list_new(struct cli *cli, const char *name)
{
	struct load_list *list = mem_alloc(sizeof(*list));

	list->cli = cli;
	list->name = name;
	list->spool = -1;
	return list;
}

void load_list_free(struct load_list *list)
{
	if (!list)
		return;
	for (size_t i = 0; i < PARTS_IN_MEMORY; i++)
		free(list->in_memory[i]);
	if (list->spool >= 0)
		close(list->spool);
	free(list->gaps);
	free(list);
}

char *load_list_job_name(const char *name)
{
	return mem_printf("%s#1/1", name);
}

/* Keeping the parts. */

static const char *spool_dir(void)
{
	const char *dir = getenv("TMPDIR");

	return dir && *dir ? dir : "/tmp";
}

static int spool_failed(struct load_list *list, ssize_t result)
{
	return err_set(
		&list->cli->err, -EIO,
		"cannot keep the list in a temporary file in %s: %s; set "
		"TMPDIR to a directory with free space",
		spool_dir(), strerror(result < 0 ? errno : ENOSPC));
}

static off_t spool_offset(uint32_t index)
{
	return (off_t)(index - PARTS_IN_MEMORY) * (off_t)PATH_LIST_PART_ROOM;
}

static int spool_write(struct load_list *list, size_t len)
{
	ssize_t n;

	if (list->spool < 0) {
		char *path = mem_printf("%s/acached-list-XXXXXX", spool_dir());

		list->spool = mkostemp(path, O_CLOEXEC);
		if (list->spool >= 0)
			unlink(path);
		n = list->spool < 0 ? spool_failed(list, -1) : 0;
		free(path);
		if (n)
			return (int)n;
	}
	n = pwrite(list->spool, list->part, len, spool_offset(list->n_parts));
	return n == (ssize_t)len ? 0 : spool_failed(list, n);
}

static int close_part(struct load_list *list)
{
	const size_t len = list->cursor.at;
	int rv = 0;

	if (list->n_parts < PARTS_IN_MEMORY)
		list->in_memory[list->n_parts] = mem_copy(list->part, len);
	else
		rv = spool_write(list, len);
	list->part_len[list->n_parts++] = (uint32_t)len;
	list->cursor.at = list->cursor.len = 0;
	return rv;
}

/* The part is valid until the next call. */
static int get_part(struct load_list *list, uint32_t index, schema_bytes *out)
{
	ssize_t n;

	*out = (schema_bytes){ list->part, list->part_len[index] };
	if (index < PARTS_IN_MEMORY) {
		out->ptr = list->in_memory[index];
		return 0;
	}
	n = pread(list->spool, list->part, out->len, spool_offset(index));
	return n == (ssize_t)out->len ? 0 : spool_failed(list, n);
}

/* Reading. */

static int append_path(struct load_list *list, schema_bytes path)
{
	int rv = 0;

	if (path.len > PATH_LIST_PATH_BYTES)
		return err_set(&list->cli->err, -ENAMETOOLONG,
			       "path %" PRIu32 " is longer than %d bytes",
			       list->n_paths + 1, PATH_LIST_PATH_BYTES);
	while (!rv && !path_list_put(&list->cursor, list->part, path))
		rv = close_part(list);
	if (rv)
		return rv;
	if (path_list_cost(list->n_parts + 1, list->n_paths + 1) >
	    PATH_LIST_COST_MAX)
		return err_set(&list->cli->err, -E2BIG,
			       "the list is too long: its first %" PRIu32
			       " paths reach the limit of %" PRIu64
			       " MiB in the masters; split it, or list "
			       "directories instead of their files",
			       list->n_paths, PATH_LIST_COST_MAX >> 20);
	list->n_paths++;
	list->call_bytes += path.len + 8;
	return 0;
}

int load_list_add(struct load_list *list, const char *word)
{
	char *path;
	int rv = cli_path(list->cli, word, &path);

	if (rv)
		return rv;
	rv = append_path(list, (schema_bytes){ path, strlen(path) });
	free(path);
	if (rv && list->cli->file)
		return cli_failed(list->cli);
	return rv ? cli_failed_at(list->cli, list->name) : 0;
}

/* Returns NULL if the line has no path.  A path is taken as it is, since names
 * may begin and end in blanks.  Windows copies paths in quotes. */
static const char *path_of_line(char *line)
{
	const size_t len = strlen(line);

	if (line[strspn(line, " \t")] == '\0' || line[0] == '#')
		return NULL;
	if (len > 2 && line[0] == '"' && line[1] == '/' &&
	    line[len - 1] == '"') {
		line[len - 1] = '\0';
		line++;
	}
	return line;
}

static int add_line(void *arg, char *line)
{
	struct load_list *list = arg;
	const char *word = path_of_line(line);

	list->cli->line++;
	if (word)
		return load_list_add(list, word);
	if (list->n_gaps == list->gaps_size) {
		list->gaps_size = 2 * list->gaps_size + 16;
		list->gaps = mem_resize(list->gaps, list->gaps_size,
					sizeof(*list->gaps));
	}
	list->gaps[list->n_gaps++] = list->n_paths;
	return 0;
}

int load_list_read(struct load_list *list)
{
	struct cli *cli = list->cli;
	struct err err;
	int rv;

	cli->file = list->name;
	rv = textfile_each_line(list->name, add_line, list, &err);
	cli->file = NULL;
	cli->line = 0;
	if (rv < 0)
		return cli_fail(cli, "%s", err.msg);
	if (!rv && !list->n_paths)
		return cli_fail(cli, "%s: the list contains no paths",
				list->name);
	return rv;
}

static unsigned line_of_path(const struct load_list *list, uint32_t index)
{
	unsigned gaps = 0;

	while (gaps < list->n_gaps && list->gaps[gaps] <= index)
		gaps++;
	return 1 + index + gaps;
}

unsigned load_list_find_line(struct load_list *list, const char *error)
{
	struct path_list_cursor *c = &list->cursor;
	const size_t len = strlen(error);
	uint32_t index = 0;
	schema_bytes part;

	for (uint32_t i = 0;
	     len && i < list->n_parts && !get_part(list, i, &part); i++)
		for (c->at = c->len = 0; path_list_next(c, part) == 1; index++)
			if (c->len < len && error[c->len] == ':' &&
			    memcmp(error, c->path, c->len) == 0)
				return line_of_path(list, index);
	return 0;
}

/* Submitting. */

static int submit_short(struct load_list *list, struct client_load how,
			uint64_t *id)
{
	struct path_list_cursor *c = &list->cursor;
	schema_bytes *paths = mem_array(list->n_paths, sizeof(*paths)), part;
	char *text = mem_alloc(list->call_bytes), *at = text;
	size_t n = 0;
	int rv = 0;

	for (uint32_t i = 0; i < list->n_parts && !rv; i++) {
		rv = get_part(list, i, &part);
		c->at = c->len = 0;
		while (!rv && path_list_next(c, part) == 1) {
			paths[n++] = (schema_bytes){ at, c->len };
			at = mempcpy(at, c->path, c->len);
		}
	}
	how.paths = (schema_bytes_array){ paths, n };
	if (!rv)
		rv = jobs_submit(list->cli, client_load(&how), id);
	free(text);
	free(paths);
	return rv;
}

static int on_list_submitted(void *arg, const void *reply)
{
	*(struct submit_list_reply *)arg =
		*(const struct submit_list_reply *)reply;
	return 0;
}

static int send_parts(struct load_list *list, uint64_t job)
{
	struct progress progress;
	schema_bytes part;
	int rv = 0;

	progress_init(&progress, list->cli);
	for (uint32_t i = 0; i < list->n_parts && !rv; i++) {
		progress_print(&progress,
			       "sending %" PRIu32 " paths: %" PRIu32 " %%",
			       list->n_paths, 100 * i / list->n_parts);
		rv = get_part(list, i, &part);
		if (!rv)
			rv = cli_call(list->cli,
				      client_add_job_paths(job, i, part), NULL,
				      NULL);
	}
	progress_clear(&progress);
	return rv;
}

/* A part of the list is of no use, and the user would not know which it is. */
static void cancel_job(struct cli *cli, uint64_t id)
{
	const struct err cause = cli->err;

	(void)cli_call(cli, client_cancel_job(id), NULL, NULL);
	cli->err = cause;
}

static int submit_long(struct load_list *list, struct client_load how,
		       uint64_t *id)
{
	const struct list_size size = {
		.parts = list->n_parts,
		.paths = list->n_paths,
	};
	struct submit_list_reply reply;
	int rv = cli_call(list->cli, client_load_list(&how, size),
			  on_list_submitted, &reply);

	if (rv)
		return rv;
	*id = reply.id;
	rv = send_parts(list, *id);
	if (rv)
		cancel_job(list->cli, *id);
	return rv;
}

int load_list_submit(struct load_list *list, struct client_load how,
		     uint64_t *id)
{
	const bool is_short =
		list->n_paths <= SHORT_PATHS && list->call_bytes <= SHORT_BYTES;
	char *name = load_list_job_name(list->name);
	int rv = close_part(list);

	how.path = name;
	if (!rv)
		rv = is_short ? submit_short(list, how, id)
			      : submit_long(list, how, id);
	free(name);
	return rv ? cli_failed_at(list->cli, list->name) : 0;
}
