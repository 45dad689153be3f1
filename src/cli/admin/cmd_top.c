/* `admin top` shows every few seconds how much is read, where it comes from,
 * how much is uploaded, and which files are opened most. */

#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/admin/top_mounts.h"
#include "cli/commands.h"
#include "cli/job_choice.h"
#include "cli/sample.h"
#include "cli/terminal.h"
#include "cli/text.h"
#include "runtime/loop/loop_uv.h"

#define BUSIEST_MS  60000
#define LINES       10
#define MOST_LINES  100
#define MOUNT_LINES 5

/* A file of which the workers heard most opens lately. */
struct busy {
	uint64_t id, opens;
	char *path; /* NULL: it is no more */
};

struct top {
	struct cli *cli;
	struct sample sample;
	struct top_mounts mounts;
	uint64_t interval_ms, last_ms, took_ms;
	size_t lines; /* how many of the busiest files are shown */
	struct busy *busy;
	size_t n_busy;
	bool terminal;
};

/* Busiest paths. */

static void busy_free(struct top *t)
{
	size_t i;

	for (i = 0; i < t->n_busy; i++)
		free(t->busy[i].path);
	free(t->busy);
	t->busy = NULL;
	t->n_busy = 0;
}

/* A large file has a home for each of its blocks: its opens are told by the
 * worker that heard of most. */
static void add_busy(struct top *t, const struct heat *h)
{
	size_t i;

	for (i = 0; i < t->n_busy; i++)
		if (t->busy[i].id == h->id) {
			if (h->opens > t->busy[i].opens)
				t->busy[i].opens = h->opens;
			return;
		}
	t->busy = mem_resize(t->busy, t->n_busy + 1, sizeof(*t->busy));
	t->busy[t->n_busy++] = (struct busy){ h->id, h->opens, NULL };
}

static int on_busiest(void *arg, const void *reply)
{
	const struct busiest_reply *r = reply;
	size_t i;

	for (i = 0; i < r->files.n; i++)
		add_busy(arg, &r->files.at[i]);
	return 0;
}

static int by_opens(const void *a, const void *b)
{
	const struct busy *x = a, *y = b;

	if (x->opens != y->opens)
		return x->opens < y->opens ? 1 : -1;
	return (x->id > y->id) - (x->id < y->id);
}

static int on_paths(void *arg, const void *reply)
{
	const struct paths_reply *r = reply;
	struct top *t = arg;
	size_t i;

	for (i = 0; i < r->paths.n && i < t->n_busy; i++)
		if (r->paths.at[i].len)
			t->busy[i].path = mem_strn(r->paths.at[i].ptr,
						   r->paths.at[i].len);
	return 0;
}

static int find_busiest(struct top *t)
{
	const struct processes *all = &t->sample.processes;
	uint64_t ids[MOST_LINES];
	size_t i;

	busy_free(t);
	for (i = 0; i < all->n && t->lines; i++)
		if (all->at[i].kind == PROCESS_WORKER && !all->at[i].silent)
			process_call(t->cli, &all->at[i],
				     client_busiest(all->at[i].worker,
						    BUSIEST_MS,
						    (uint32_t)t->lines),
				     on_busiest, t);
	if (!t->n_busy)
		return 0;
	qsort(t->busy, t->n_busy, sizeof(*t->busy), by_opens);
	t->n_busy = t->n_busy < t->lines ? t->n_busy : t->lines;
	for (i = 0; i < t->n_busy; i++)
		ids[i] = t->busy[i].id;
	return cli_call(t->cli, client_paths(ids, t->n_busy), on_paths, t);
}

/* Numbers. */

/* Who tells of reads: the mountpoints of this machine see all of theirs, the
 * workers only what is asked of them. */
static const struct sample_numbers *seen(const struct top *t)
{
	return t->sample.n_mountpoints ? &t->sample.readers
				       : &t->sample.servers;
}

static double hit_ratio(const struct sample_numbers *n)
{
	return 1 - (double)n->at[OPENS_MISS] / (double)counts_opens(n);
}

/* A second; what is little is not rounded to nothing. */
static double rate(const struct top *t, uint64_t n)
{
	return t->took_ms ? (double)n * 1000 / (double)t->took_ms : 0;
}

static void print_clock(FILE *out)
{
	time_t now = time(NULL);
	char text[16];
	struct tm tm;

	localtime_r(&now, &tm);
	strftime(text, sizeof(text), "%H:%M:%S", &tm);
	fputs(text, out);
}

static const char *size_rate(const struct top *t, uint64_t n)
{
	static char text[4][40];
	static unsigned at;
	char *to = text[at++ % 4];

	text_size(to, 32, (uint64_t)rate(t, n));
	return strcat(to, "/s");
}

/* A screen. */

static void print_source(const struct top *t, FILE *out, const char *name,
			 int reads, int bytes)
{
	const struct sample_numbers *n = seen(t);

	fprintf(out, "  %-14s %10.1f/s %12s\n", name, rate(t, n->at[reads]),
		size_rate(t, n->at[bytes]));
}

static void print_hits(const struct top *t, FILE *out)
{
	const struct sample_numbers *n = seen(t);

	fprintf(out, "opens            %10.1f/s", rate(t, counts_opens(n)));
	if (counts_opens(n))
		fprintf(out, "   %.1f%% hits", 100 * hit_ratio(n));
	fputc('\n', out);
}

static void print_busiest(const struct top *t, FILE *out)
{
	size_t i;

	if (t->n_busy)
		fprintf(out, "\nbusiest files, by opens in the last %u s\n",
			BUSIEST_MS / 1000);
	for (i = 0; i < t->n_busy; i++) {
		const char *path = t->busy[i].path ? t->busy[i].path : "?";

		fprintf(out, "  %8llu  ", (unsigned long long)t->busy[i].opens);
		text_name(out, path, strlen(path));
		fputc('\n', out);
	}
}

static void print_traffic(const struct top *t, FILE *out)
{
	const struct sample_numbers *all = &t->sample.all;
	char backlog[64];

	text_files(backlog, sizeof(backlog), all->at[UNPERSISTED_FILES],
		   all->at[UNPERSISTED_BYTES]);
	fprintf(out, "%-29s %12s\n", "read in the cluster",
		size_rate(t, counts_served(&t->sample.servers)));
	fprintf(out, "%-29s %12s\n", "fetched from storages",
		size_rate(t, all->at[FETCHED_BYTES]));
	fprintf(out, "%-29s %12s   not persisted: %s\n", "written to storages",
		size_rate(t, all->at[UPLOADED_BYTES]), backlog);
	fprintf(out,
		"S3 requests      %10.1f/s %12s   %llu failed, %llu retried\n",
		rate(t, counts_ufs_requests(all)),
		size_rate(t, all->at[UFS_BYTES] + all->at[UFS_WRITTEN]),
		(unsigned long long)all->at[UFS_FAILED],
		(unsigned long long)all->at[UFS_RETRIES]);
}

static void print_screen(const struct top *t)
{
	const struct sample_numbers *s = &t->sample.servers;
	char used[32], capacity[32], *lines;
	size_t len;
	FILE *out = open_memstream(&lines, &len);

	text_size(used, sizeof(used), s->at[CACHE_USED]);
	text_size(capacity, sizeof(capacity), s->at[CACHE_CAPACITY]);
	print_clock(out);
	fprintf(out, "  %u workers, %u mountpoints here", t->sample.n_workers,
		t->sample.n_mountpoints);
	if (t->sample.silent)
		fprintf(out, ", %u do not answer", t->sample.silent);
	fprintf(out, "  %s", TEXT_PATH(t->cli->cluster));
	fprintf(out, "\n\nreads, counted by %s\n",
		t->sample.n_mountpoints ? "mountpoints here" : "workers");
	print_source(t, out, "local", READS_LOCAL, BYTES_LOCAL);
	print_source(t, out, "peer", READS_PEER, BYTES_PEER);
	print_source(t, out, "under-storage", READS_UFS, BYTES_UFS);
	print_hits(t, out);
	print_traffic(t, out);
	fprintf(out, "cache            %s of %s, %.1f evictions/s\n", used,
		capacity, rate(t, s->at[EVICTIONS]));
	top_mounts_print_table(&t->mounts, out,
			       cli_flag(t->cli, 'm') ? SIZE_MAX : MOUNT_LINES,
			       t->took_ms);
	print_busiest(t, out);
	fclose(out);
	terminal_show(t->cli->out, lines);
	free(lines);
}

/* A line. */

static void print_line(const struct top *t)
{
	const struct sample_numbers *s = &t->sample.servers, *n = seen(t);
	const struct sample_numbers *all = &t->sample.all;
	FILE *out = t->cli->out;
	size_t i;

	print_clock(out);
	fprintf(out, " local=%.1f/s,%s peer=%.1f/s,%s ufs=%.1f/s,%s",
		rate(t, n->at[READS_LOCAL]), size_rate(t, n->at[BYTES_LOCAL]),
		rate(t, n->at[READS_PEER]), size_rate(t, n->at[BYTES_PEER]),
		rate(t, n->at[READS_UFS]), size_rate(t, n->at[BYTES_UFS]));
	fprintf(out, " opens=%.1f/s hits=", rate(t, counts_opens(n)));
	if (counts_opens(n))
		fprintf(out, "%.1f%%", 100 * hit_ratio(n));
	else
		fputc('-', out);
	fprintf(out, " s3=%.1f/s,%s failed=%llu used=%llu",
		rate(t, counts_ufs_requests(all)),
		size_rate(t, all->at[UFS_BYTES] + all->at[UFS_WRITTEN]),
		(unsigned long long)all->at[UFS_FAILED],
		(unsigned long long)s->at[CACHE_USED]);
	fprintf(out, " read=%s fetched=%s written=%s unpersisted=%llu",
		size_rate(t, counts_served(s)),
		size_rate(t, all->at[FETCHED_BYTES]),
		size_rate(t, all->at[UPLOADED_BYTES]),
		(unsigned long long)s->at[UNPERSISTED_BYTES]);
	for (i = 0; i < t->n_busy; i++)
		if (t->busy[i].path) {
			fprintf(out, " busiest=%llu:",
				(unsigned long long)t->busy[i].opens);
			text_name(out, t->busy[i].path,
				  strlen(t->busy[i].path));
			break;
		}
	fputc('\n', out);
	if (cli_flag(t->cli, 'm'))
		top_mounts_print_lines(&t->mounts, out, t->took_ms);
}

/* An object. */

static json_t *busiest_json(const struct top *t)
{
	json_t *all = json_array();
	size_t i;

	for (i = 0; i < t->n_busy; i++) {
		const struct busy *b = &t->busy[i];

		json_array_append_new(
			all,
			json_pack("{s:o, s:I}", "path",
				  b->path ? text_json(b->path, strlen(b->path))
					  : json_null(),
				  "opens", (json_int_t)b->opens));
	}
	return all;
}

static void print_object(const struct top *t)
{
	const struct sample_numbers *s = &t->sample.servers, *n = seen(t);
	const struct sample_numbers *all = &t->sample.all;
	json_t *o = json_object();

	json_object_set_new(o, "interval_ms", text_json_number(t->took_ms));
	json_object_set_new(o, "workers",
			    text_json_number(t->sample.n_workers));
	json_object_set_new(o, "mountpoints",
			    text_json_number(t->sample.n_mountpoints));
	json_object_set_new(o, "silent", text_json_number(t->sample.silent));
	json_object_set_new(o, "local",
			    counts_source_json(n, READS_LOCAL, BYTES_LOCAL));
	json_object_set_new(o, "peer",
			    counts_source_json(n, READS_PEER, BYTES_PEER));
	json_object_set_new(o, "ufs",
			    counts_source_json(n, READS_UFS, BYTES_UFS));
	json_object_set_new(o, "opens", text_json_number(counts_opens(n)));
	json_object_set_new(o, "misses", text_json_number(n->at[OPENS_MISS]));
	json_object_set_new(o, "hit_ratio",
			    counts_opens(n) ? json_real(hit_ratio(n))
					    : json_null());
	json_object_set_new(
		o, "s3",
		json_pack("{s:I, s:I, s:I, s:I, s:I}", "requests",
			  (json_int_t)counts_ufs_requests(all), "failed",
			  (json_int_t)all->at[UFS_FAILED], "retries",
			  (json_int_t)all->at[UFS_RETRIES], "bytes",
			  (json_int_t)all->at[UFS_BYTES], "written_bytes",
			  (json_int_t)all->at[UFS_WRITTEN]));
	json_object_update_new(o, counts_bytes_json(all));
	json_object_set_new(o, "unpersisted_files",
			    text_json_number(s->at[UNPERSISTED_FILES]));
	json_object_set_new(o, "unpersisted_bytes",
			    text_json_number(s->at[UNPERSISTED_BYTES]));
	json_object_set_new(o, "cache",
			    json_pack("{s:I, s:I, s:I}", "capacity",
				      (json_int_t)s->at[CACHE_CAPACITY], "used",
				      (json_int_t)s->at[CACHE_USED],
				      "evictions",
				      (json_int_t)s->at[EVICTIONS]));
	json_object_set_new(o, "busiest", busiest_json(t));
	json_object_set_new(o, "mounts", top_mounts_json(&t->mounts));
	text_print_json(t->cli->out, o, JSON_COMPACT | JSON_REAL_PRECISION(6),
			"");
	fputc('\n', t->cli->out);
	json_decref(o);
	t->cli->printed = true;
}

/* Ticks. */

static int take(struct top *t)
{
	int rv = sample_take(&t->sample);
	uint64_t now;

	if (!rv)
		rv = top_mounts_take(&t->mounts, t->cli);
	if (rv)
		return rv;
	now = loop_now_ms(t->cli->loop);
	t->took_ms = now - t->last_ms;
	t->last_ms = now;
	return 0;
}

static int tick(struct top *t)
{
	int rv;

	cli_wait(t->cli, t->interval_ms);
	if (t->cli->quit)
		return 0;
	rv = take(t);
	if (!rv)
		rv = find_busiest(t);
	if (rv)
		return rv;
	if (t->cli->json)
		print_object(t);
	else if (t->terminal)
		print_screen(t);
	else
		print_line(t);
	fflush(t->cli->out);
	return 0;
}

/* A number above 0, with a fraction; what is misused is told. */
static int take_number(struct cli *cli, int letter, double most, double *out)
{
	const char *text = cli_flag_value(cli, letter);
	char *end;
	double n;

	if (!text)
		return 0;
	n = strtod(text, &end);
	if (end == text || *end || !(n > 0) || n > most)
		return cli_misuse(cli,
				  "\"%s\": expected a number greater than 0 "
				  "and at most %g",
				  text, most);
	*out = n;
	return 0;
}

static void on_quit(void *arg)
{
	struct cli *cli = arg;

	cli->quit = true;
	loop_uv_stop(cli->loop);
}

int cmd_top(struct cli *cli, int argc, char **argv)
{
	struct top t = { .cli = cli, .terminal = isatty(fileno(cli->out)) };
	double interval = 2, count = INFINITY, lines = LINES;
	int rv = take_number(cli, 'i', 3600, &interval);

	if (!rv)
		rv = take_number(cli, 'n', 1e9, &count);
	if (!rv)
		rv = take_number(cli, 'l', MOST_LINES, &lines);
	if (!rv)
		rv = job_choose(cli, argc ? argv[0] : NULL);
	if (rv)
		return rv;
	t.interval_ms = (uint64_t)(interval * 1000);
	t.lines = (size_t)lines;
	sample_open(&t.sample, cli);
	rv = take(&t);
	if (!rv && t.terminal && !cli->json)
		terminal_open(cli->loop, on_quit, cli);
	for (; !rv && !cli->quit && count >= 1; count--)
		rv = tick(&t);
	terminal_close();
	if (t.terminal && !cli->json)
		fputc('\n', cli->out);
	busy_free(&t);
	top_mounts_close(&t.mounts);
	sample_close(&t.sample);
	return rv ? cli_failed(cli) : CLI_DONE;
}
