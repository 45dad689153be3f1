/*
 * Implements `admin backup`, which downloads a checkpoint of the masters'
 * metadata from the leader.
 *
 * The checkpoint is fetched in pieces into FILE.part, which is renamed when it
 * is complete.  The checkpoint can disappear during the download: a new leader
 * does not have it, and an old one is eventually deleted.  The download then
 * restarts.
 */

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/cli.h"
#include "cli/terminal.h"
#include "cli/text.h"
#include "runtime/system/io.h"

#define PIECE    ((size_t)1 << 20)
#define ATTEMPTS 3
#define SHOW_MS  500 /* between progress updates */
#define END_MAX  4096

struct backup_command {
	struct cli *cli;
	const char *dest; /* the argument */
	bool replace;     /* overwrite an existing file */
	char *file;       /* NULL: standard output, or not known yet */
	char *part;       /* temporary name until the file is complete */
	int fd;           /* -1: not open yet */

	/* From the master's reply. */
	uint64_t index;       /* the last journal entry in the checkpoint */
	char cluster[33];     /* cluster ID in hexadecimal */
	uint8_t end[END_MAX]; /* trailer, written after the checkpoint */
	size_t end_len;

	uint64_t size, done; /* bytes of the checkpoint */
	char *piece;
	bool gone;         /* the checkpoint disappeared during the download */
	uint64_t shown_ms; /* time of the last progress update */
	bool shown;        /* progress was shown at least once */
};

/* ---- the output file ---- */

/* Returns the file name.  In a directory, the file is named after the cluster
 * and the time. */
static char *name_of(const struct backup_command *b)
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

/* Fails if another backup has the file, or has renamed it since it was opened.
 * A file system without locks is accepted. */
static bool lock_part(const struct backup_command *b, int fd)
{
	struct stat opened, named;

	return (flock(fd, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK) &&
	       fstat(fd, &opened) == 0 && stat(b->part, &named) == 0 &&
	       opened.st_ino == named.st_ino;
}

static int open_file(struct backup_command *b)
{
	struct stat st;
	int fd;

	b->file = name_of(b);
	b->part = mem_printf("%s.part", b->file);
	if (stat(b->file, &st) == 0 && !(b->replace && S_ISREG(st.st_mode)))
		return err_set(
			&b->cli->err, -EEXIST, "%s already exists%s", b->file,
			S_ISREG(st.st_mode) ? "; use --force to overwrite it"
					    : " and is not a regular file");
	fd = open(b->part, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
	if (fd >= 0 && !lock_part(b, fd)) {
		close(fd);
		return err_set(&b->cli->err, -EBUSY,
			       "another backup is writing %s; wait for it, or "
			       "choose another name",
			       b->file);
	}
	b->fd = fd;
	return fd < 0 || ftruncate(fd, 0) < 0
		       ? err_set(&b->cli->err, -errno, "%s: %m", b->part)
		       : 0;
}

/* Syncs and renames the file if `rv` is 0; removes it on any error.  Returns 0
 * or the first error. */
static int close_file(struct backup_command *b, int rv)
{
	if (b->fd < 0 || !b->file)
		return rv;
	if (!rv && fsync(b->fd) < 0)
		rv = err_set(&b->cli->err, -errno, "%s: %m", b->part);
	if (!rv) {
		rv = io_rename(b->part, b->file, b->replace);
		if (rv)
			err_set(&b->cli->err, rv, "%s: %s", b->file,
				err_text(rv));
	}
	if (rv)
		unlink(b->part);
	close(b->fd);
	return rv;
}

/* ---- the download ---- */

static int on_backup_started(void *arg, const void *reply)
{
	const struct backup_reply *r = reply;
	struct backup_command *b = arg;
	size_t i;

	if (r->end.len > sizeof(b->end) || r->cluster.len != 16)
		return err_set(&b->cli->err, ERR_BAD_MESSAGE,
			       "the master sent a malformed reply");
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
	struct backup_command *b = arg;

	b->size = ((const struct checkpoint_reply *)reply)->size;
	return 0;
}

static int write_all(struct backup_command *b, const void *data, size_t len)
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

static void show_progress(struct backup_command *b)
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

static int download_piece(struct backup_command *b)
{
	struct cli *cli = b->cli;
	int rv = cli_call(cli,
			  client_checkpoint(b->index, b->done, b->piece, PIECE),
			  on_piece, b);

	b->gone = rv == -ENOENT;
	if (!rv && !cli->data_got)
		rv = err_set(&cli->err, ERR_BAD_MESSAGE,
			     "the checkpoint is truncated");
	if (!rv)
		rv = write_all(b, b->piece, cli->data_got);
	if (!rv) {
		b->done += cli->data_got;
		show_progress(b);
	}
	return rv;
}

/* Makes one attempt to download the whole backup. */
static int download(struct backup_command *b)
{
	int rv = cli_call(b->cli, client_backup(), on_backup_started, b);

	if (!rv && b->fd < 0)
		rv = open_file(b);
	do
		rv = rv ? rv : download_piece(b);
	while (!rv && b->done < b->size);
	return rv ? rv : write_all(b, b->end, b->end_len);
}

/* Truncates the file for another attempt.  Fails if data has already gone to
 * standard output. */
static bool rewind_output(struct backup_command *b)
{
	return b->done == 0 || (b->file && ftruncate(b->fd, 0) == 0 &&
				lseek(b->fd, 0, SEEK_SET) == 0);
}

static int print_result(struct backup_command *b)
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

int cmd_backup(struct cli *cli, int, char **argv)
{
	const bool to_stdout = strcmp(argv[0], "-") == 0;
	struct backup_command b = { .cli = cli,
				    .dest = argv[0],
				    .replace = cli_flag(cli, 'f') > 0,
				    .fd = to_stdout ? STDOUT_FILENO : -1 };
	unsigned i = 0;
	int rv;

	if (to_stdout && (cli->json || isatty(STDOUT_FILENO)))
		return cli_misuse(
			cli, "DEST - requires standard output to be a pipe or "
			     "a file, and cannot be used with --json");
	b.piece = mem_resize(NULL, PIECE, 1);
	do
		rv = download(&b);
	while (rv && b.gone && ++i < ATTEMPTS && rewind_output(&b));
	rv = close_file(&b, rv);
	rv = rv ? cli_failed(cli) : print_result(&b);
	free(b.piece);
	free(b.file);
	free(b.part);
	return rv;
}
