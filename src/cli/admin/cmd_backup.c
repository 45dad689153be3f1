/*
 * `admin backup` brings a checkpoint of the leader here, piece by piece, into a
 * file that gets its name when it is whole.
 *
 * Another leader has not got that checkpoint, and one that is read slowly may
 * be gone before its end: then it begins anew.
 */

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/cli.h"
#include "cli/terminal.h"
#include "cli/text.h"
#include "runtime/io.h"

#define PIECE    ((size_t)1 << 20)
#define ATTEMPTS 3
#define SHOW_MS  500 /* between two looks at the progress */
#define END_MAX  4096

struct backup {
	struct cli *cli;
	const char *dest; /* as given */
	bool replace;     /* a file that is there */
	char *file;       /* NULL: standard output, or not known yet */
	char *part;       /* what it is called until it is whole */
	int fd;           /* -1: not open yet */

	/* What the master said. */
	uint64_t index;
	char cluster[33];
	uint8_t end[END_MAX];
	size_t end_len;

	uint64_t size, done; /* bytes of the checkpoint */
	char *piece;
	bool gone;         /* the checkpoint, before its end */
	uint64_t shown_ms; /* when the progress was looked at last */
	bool shown;        /* at all */
};

/* ---- where to ---- */

/* In a directory it is called by its cluster and the time. */
static char *name_of(const struct backup *b)
{
	const time_t now = time(NULL);
	struct stat st;
	struct tm tm;
	char when[32];

	if (stat(b->dest, &st) < 0 || !S_ISDIR(st.st_mode))
		return mem_str(b->dest);
	gmtime_r(&now, &tm);
	strftime(when, sizeof(when), "%Y%m%dT%H%M%SZ", &tm);
	return mem_printf("%s/acached-%.8s-%s.backup", b->dest, b->cluster,
			  when);
}

static int open_file(struct backup *b)
{
	struct stat st;

	b->file = name_of(b);
	b->part = mem_printf("%s.part", b->file);
	if (stat(b->file, &st) == 0 && !(b->replace && S_ISREG(st.st_mode)))
		return err_set(&b->cli->err, -EEXIST, "%s is there already%s",
			       b->file,
			       S_ISREG(st.st_mode) ? "; --force replaces it"
						   : ", and is no file");
	b->fd = open(b->part, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
	return b->fd < 0 ? err_set(&b->cli->err, -errno, "%s: %m", b->part) : 0;
}

/* 0, or why the file is not what it should be. */
static int close_file(struct backup *b, int rv)
{
	if (b->fd < 0 || !b->file)
		return rv;
	if (!rv && fsync(b->fd) < 0)
		rv = err_set(&b->cli->err, -errno, "%s: %m", b->part);
	close(b->fd);
	if (!rv) {
		rv = io_rename(b->part, b->file, b->replace);
		if (rv)
			err_set(&b->cli->err, rv, "%s: %s", b->file,
				err_text(rv));
	}
	if (rv)
		unlink(b->part);
	return rv;
}

/* ---- what ---- */

static int on_begun(void *arg, const void *reply)
{
	const struct backup_reply *r = reply;
	struct backup *b = arg;
	size_t i;

	if (r->end.len > sizeof(b->end) || r->cluster.len != 16)
		return err_set(&b->cli->err, ERR_BAD_MESSAGE,
			       "the master's answer makes no sense");
	for (i = 0; i < r->cluster.len; i++)
		snprintf(b->cluster + 2 * i, 3, "%02x",
			 ((const uint8_t *)r->cluster.ptr)[i]);
	memcpy(b->end, r->end.ptr, r->end.len);
	b->end_len = r->end.len;
	b->index = r->index;
	b->size = b->done = 0;
	b->gone = false;
	b->shown_ms = loop_now_ms(b->cli->loop);
	return 0;
}

static int on_piece(void *arg, const void *reply)
{
	struct backup *b = arg;

	b->size = ((const struct checkpoint_reply *)reply)->size;
	return 0;
}

static int put(struct backup *b, const void *data, size_t len)
{
	const char *at = data;
	ssize_t n;

	for (; len > 0; at += n, len -= (size_t)n) {
		n = write(b->fd, at, len);
		if (n < 0 && errno == EINTR)
			n = 0;
		else if (n < 0)
			return err_set(&b->cli->err, -errno, "%s: %m",
				       b->file ? b->part : "standard output");
	}
	return 0;
}

static void show_progress(struct backup *b)
{
	const uint64_t now = loop_now_ms(b->cli->loop);
	const bool over = b->done >= b->size;
	char size[32];

	if (!terminal_columns(b->cli->errors) ||
	    (now - b->shown_ms < SHOW_MS && !(over && b->shown)))
		return;
	text_size(size, sizeof(size), b->size);
	fprintf(b->cli->errors, "\r%3" PRIu64 "%% of %s%s",
		b->done * 100 / b->size, size, over ? "\n" : "");
	fflush(b->cli->errors);
	b->shown_ms = now;
	b->shown = true;
}

static int bring_piece(struct backup *b)
{
	struct cli *cli = b->cli;
	int rv = cli_call(cli,
			  client_checkpoint(b->index, b->done, b->piece, PIECE),
			  on_piece, b);

	b->gone = rv == -ENOENT;
	if (!rv && !cli->data_got)
		rv = err_set(&cli->err, ERR_BAD_MESSAGE,
			     "the checkpoint ends too early");
	if (!rv)
		rv = put(b, b->piece, cli->data_got);
	if (!rv) {
		b->done += cli->data_got;
		show_progress(b);
	}
	return rv;
}

/* One attempt. */
static int bring(struct backup *b)
{
	int rv = cli_call(b->cli, client_backup(), on_begun, b);

	if (!rv && b->fd < 0)
		rv = open_file(b);
	do
		rv = rv ? rv : bring_piece(b);
	while (!rv && b->done < b->size);
	return rv ? rv : put(b, b->end, b->end_len);
}

/* What went to standard output cannot be taken back. */
static bool can_begin_anew(struct backup *b)
{
	return b->done == 0 || (b->file && ftruncate(b->fd, 0) == 0 &&
				lseek(b->fd, 0, SEEK_SET) == 0);
}

static int say_done(struct backup *b)
{
	const uint64_t bytes = b->size + b->end_len;
	char size[32];

	if (!b->file)
		return CLI_DONE;
	if (b->cli->json)
		return cli_print_json(
			b->cli, json_pack("{s:o, s:s, s:o, s:o}", "file",
					  text_json(b->file, strlen(b->file)),
					  "cluster", b->cluster, "index",
					  text_json_number(b->index), "bytes",
					  text_json_number(bytes)));
	text_size(size, sizeof(size), bytes);
	fprintf(b->cli->out, "%s: %s, cluster %s up to entry %" PRIu64 "\n",
		TEXT_PATH(b->file), size, b->cluster, b->index);
	return CLI_DONE;
}

int cmd_backup(struct cli *cli, int argc ATTR_UNUSED, char **argv)
{
	const bool to_stdout = strcmp(argv[0], "-") == 0;
	struct backup b = { .cli = cli,
			    .dest = argv[0],
			    .replace = cli_flag(cli, 'f') > 0,
			    .fd = to_stdout ? STDOUT_FILENO : -1 };
	unsigned i = 0;
	int rv;

	if (to_stdout && (cli->json || isatty(STDOUT_FILENO)))
		return cli_misuse(cli, "- is for a pipe or a file, and without "
				       "--json");
	b.piece = mem_resize(NULL, PIECE, 1);
	do
		rv = bring(&b);
	while (rv && b.gone && ++i < ATTEMPTS && can_begin_anew(&b));
	rv = close_file(&b, rv);
	rv = rv ? cli_failed(cli) : say_done(&b);
	free(b.piece);
	free(b.file);
	free(b.part);
	return rv;
}
