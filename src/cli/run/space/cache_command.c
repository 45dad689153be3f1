/* Implements cache_command.h.  The text is printed from the JSON. */
#include "cli/run/space/cache_command.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>
#include <time.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/commands.h"
#include "cli/own_mounts.h"
#include "cli/own_slots.h"
#include "cli/run/slots/remapped.h"
#include "cli/run/slots/trash.h"
#include "cli/run/space/limit.h"
#include "cli/run/space/reclaim.h"
#include "cli/text.h"
#include "launch/local_disk.h"
#include "runtime/loop/timeout.h"
#include "runtime/system/id_map.h"
#include "show/json.h"
#include "store/pool/pool.h"
#include "store/pool/pool_objects.h"
#include "wire/leftovers.h"

/* This table of the pool never shrinks, and running jobs use it. */
#define LATEST_KEYS POOL_NAME "/" POOL_OBJECTS

#define ANSWER_MS timeout_scaled(3000)

enum { OPT_CACHE_DIR = 500 };

static json_t *cache_string(const char *text)
{
	return text_json(text, strlen(text));
}

/* The command's arguments are left out, because they may have secrets. */
void cache_describe_job(const char *slot, const struct run_options *o)
{
	const char *slurm = getenv("SLURM_JOB_ID");
	const char *name = o->launcher.job ? o->launcher.job : slurm;
	char *path = mem_printf("%s/" SLOT_DESCRIPTION, slot);
	const int fd =
		open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
	json_t *all = json_array(), *writable = json_array(), *job;
	json_t *points = json_array();
	char *cwd = o->is_mount ? NULL : getcwd(NULL, 0);

	for (unsigned i = 0; i < o->n_storages; i++) {
		json_t *uri = cache_string(o->storages[i].ufs);

		if (o->storages[i].writable)
			json_array_append(writable, uri);
		json_array_append_new(all, uri);
		json_array_append_new(points,
				      cache_string(o->storages[i].mountpoint));
	}
	job = json_pack(
		"{s:o?, s:o?, s:i, s:I, s:o, s:o, s:o, s:o*}", "job",
		name ? cache_string(name) : NULL, "command",
		o->command && *o->command ? cache_string(*o->command) : NULL,
		"pid", (int)getppid(), "started", (json_int_t)time(NULL),
		"storages", all, "writable", writable, "mountpoints", points,
		"working_directory", cwd ? cache_string(cwd) : NULL);
	if (o->is_mount) {
		json_object_set_new(job, "folder",
				    cache_string(o->storages->mountpoint));
		json_object_set_new(job, "persist_timeout_ms",
				    text_json_number(o->persist_ms));
	}
	if (fd >= 0) {
		json_dumpfd(job, fd, 0);
		close(fd);
	}
	json_decref(job);
	free(cwd);
	free(path);
}

/* ---- gathering ---- */

static uint64_t cache_number(const json_t *object, const char *key)
{
	return (uint64_t)json_integer_value(json_object_get(object, key));
}

static json_t *cache_list(const json_t *about, const char *key)
{
	json_t *list = json_object_get(about, key);

	return json_is_array(list) ? json_incref(list) : json_array();
}

static json_t *cache_job(const struct surveyed_slot *s, const json_t *about)
{
	const uint64_t started =
		about ? cache_number(about, "started") : s->used_ms / 1000;

	return json_pack(
		"{s:O?, s:O?, s:O?, s:o, s:I, s:I, s:o}", "job",
		json_object_get(about, "job"), "command",
		json_object_get(about, "command"), "pid",
		json_object_get(about, "pid"), "storages",
		cache_list(about, "storages"), "bytes",
		(json_int_t)(about ? s->ledger.report.bytes : s->alone.bytes),
		"age_seconds",
		(json_int_t)amount_less((uint64_t)time(NULL), started),
		"directory", cache_string(s->dir));
}

static void cache_load_slot(struct slot *slot)
{
	const struct meeting_options none = { .use = &(struct slot_use){ 0 } };

	slot_load(slot, &none);
}

static void cache_add_leftovers(json_t *list, const char *dir,
				const json_t *about)
{
	struct slot slot = {
		.dir = mem_str(dir),
		.fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC),
	};

	cache_load_slot(&slot);
	if (slot_may_have_writes(&slot)) {
		const struct kept_writes w = slot_measure_writes(&slot);
		json_t *storages = cache_list(about, "writable");
		char run[17];

		if (!json_array_size(storages) && *w.uris)
			json_array_append_new(storages, cache_string(w.uris));
		snprintf(run, sizeof(run), "%016" PRIx64, w.run);
		json_array_append_new(
			list, json_pack("{s:s, s:o, s:I, s:I, s:b, s:o}", "run",
					run, "storages", storages, "bytes",
					(json_int_t)w.bytes, "age_seconds",
					(json_int_t)w.age_s, "has_journal",
					w.has_journal, "directory",
					cache_string(dir)));
	}
	slot_unlock(&slot);
}

static uint64_t cache_measure_keys(const char *root)
{
	char *path = mem_printf("%s/" LATEST_KEYS, root);
	struct stat st;
	const uint64_t bytes = lstat(path, &st) == 0 ? survey_bytes(&st) : 0;

	free(path);
	return bytes;
}

static json_t *cache_gather(const char *root)
{
	json_t *jobs = json_array(), *leftovers = json_array(), *all;
	struct survey s = { .root = root };
	struct statvfs disk = { 0 };
	uint64_t state = cache_measure_keys(root), size, available;

	survey_take(&s, SIZE_MAX);
	for (size_t i = 0; i < s.n_slots; i++) {
		const struct surveyed_slot *slot = &s.slots[i];
		char *path = mem_printf("%s/" SLOT_DESCRIPTION, slot->dir);
		json_t *about = json_load_file(path, 0, NULL);

		state += survey_state(slot->dir).bytes;
		if (slot->runs)
			json_array_append_new(jobs, cache_job(slot, about));
		else if (slot->is_marked)
			cache_add_leftovers(leftovers, slot->dir, about);
		json_decref(about);
		free(path);
	}
	statvfs(root, &disk);
	available = disk.f_bavail * disk.f_frsize;
	size = (disk.f_blocks - disk.f_bfree) * disk.f_frsize + available;
	all = json_pack("{s:o, s:I, s:I, s:I, s:I, s:o, s:o}", "directory",
			cache_string(root), "cached_bytes",
			(json_int_t)s.cached.bytes, "state_bytes",
			(json_int_t)state, "disk_bytes", (json_int_t)size,
			"free_bytes", (json_int_t)available, "jobs", jobs,
			"leftovers", leftovers);
	survey_close(&s);
	return all;
}

/* ---- mounts ---- */

static int cache_on_root(void *row, const void *reply)
{
	const struct stat_reply *r = reply;

	json_object_set_new(row, "pending_files",
			    text_json_number(r->unpersisted_files));
	json_object_set_new(row, "pending_bytes",
			    text_json_number(r->unpersisted_bytes));
	return 0;
}

/* Removals, renames and new files without a commit count here too. */
static int cache_on_check(void *row, const void *reply)
{
	const struct reset_reply *r = reply;

	json_object_set_new(
		row, "pending",
		json_boolean(!r->done || cache_number(row, "pending_files")));
	return 0;
}

/* "pending" is null for a mount that does not answer. */
static json_t *cache_mount(struct cli *cli, const struct own_mount *m)
{
	char *address = mem_printf("unix:%s/master/sock", m->dir);
	json_t *row = json_pack(
		"{s:o, s:o, s:b, s:o, s:n}", "folder", cache_string(m->folder),
		"storage", cache_string(m->storage), "writable", m->writable,
		"directory", cache_string(m->dir), "pending");

	if (!cli_call_at(cli, address, ANSWER_MS, client_stat("/", false),
			 cache_on_root, row))
		cli_call_at(cli, address, ANSWER_MS,
			    client_reset(RESET_CHECK_PERSISTED), cache_on_check,
			    row);
	free(address);
	return row;
}

/* Without --cache-dir, it also has the mounts that use another cache. */
static json_t *cache_mounts(struct cli *cli, const json_t *jobs)
{
	struct own_mounts all = { 0 };
	json_t *rows = json_array();

	for (size_t i = 0; i < json_array_size(jobs); i++)
		own_mounts_add(&all,
			       json_string_value(json_object_get(
				       json_array_get(jobs, i), "directory")));
	if (!cli_flag_value(cli, OPT_CACHE_DIR))
		own_mounts_find(&all);
	for (size_t i = 0; i < all.n; i++)
		json_array_append_new(rows, cache_mount(cli, &all.at[i]));
	own_mounts_close(&all);
	return rows;
}

/* ---- printing ---- */

static void cache_print_size(FILE *out, const char *before,
			     const json_t *object, const char *key)
{
	char size[32];

	text_size(size, sizeof(size), cache_number(object, key));
	fprintf(out, "%s%s", before, size);
}

static void cache_print_text(FILE *out, const char *before, const json_t *text)
{
	if (json_is_string(text))
		fprintf(out, "%s%s", before,
			TEXT_PATH(json_string_value(text)));
}

static void cache_print_rows(FILE *out, const char *title, const json_t *rows)
{
	fprintf(out, "\n%s:%s", title, json_array_size(rows) ? "" : " none");
	for (size_t i = 0; i < json_array_size(rows); i++) {
		const json_t *row = json_array_get(rows, i);
		const json_t *storages = json_object_get(row, "storages");

		cache_print_size(out, "\n  ", row, "bytes");
		fputs(", ", out);
		kept_print_age(out, cache_number(row, "age_seconds"));
		cache_print_text(out, ", run ", json_object_get(row, "run"));
		cache_print_text(out, ", job ", json_object_get(row, "job"));
		if (cache_number(row, "pid"))
			fprintf(out, ", process %" PRIu64,
				cache_number(row, "pid"));
		cache_print_text(out, ", ", json_object_get(row, "command"));
		for (size_t k = 0; k < json_array_size(storages); k++)
			cache_print_text(out, k ? " and " : ", for ",
					 json_array_get(storages, k));
		if (!json_array_size(storages))
			cache_print_text(out, ", in ",
					 json_object_get(row, "directory"));
	}
}

static void cache_print_mount(FILE *out, const json_t *row)
{
	const json_t *pending = json_object_get(row, "pending");
	char files[64];

	cache_print_text(out, "\n  ", json_object_get(row, "folder"));
	cache_print_text(out, " shows ", json_object_get(row, "storage"));
	text_files(files, sizeof(files), cache_number(row, "pending_files"),
		   cache_number(row, "pending_bytes"));
	if (json_is_null(pending))
		fputs(": it does not answer", out);
	else if (json_is_true(pending))
		fprintf(out, ": pending writes: %s",
			cache_number(row, "pending_files")
				? files
				: "new files that are open, or changes of "
				  "names");
	else if (json_is_true(json_object_get(row, "writable")))
		fputs(": all closed files are stored", out);
}

static void cache_print(FILE *out, const json_t *all)
{
	const json_t *leftovers = json_object_get(all, "leftovers");
	const json_t *mounts = json_object_get(all, "mounts");

	cache_print_text(out, "Cache: ", json_object_get(all, "directory"));
	if (json_object_get(all, "freed_bytes"))
		cache_print_size(out, "\nFreed: ", all, "freed_bytes");
	cache_print_size(out, "\nCached files: ", all, "cached_bytes");
	cache_print_size(out, "\nJournals and logs: ", all, "state_bytes");
	cache_print_size(out, "\nDisk: ", all, "free_bytes");
	cache_print_size(out, " free of ", all, "disk_bytes");
	cache_print_rows(out, "Running jobs", json_object_get(all, "jobs"));
	if (json_array_size(mounts))
		fputs("\nMounts:", out);
	for (size_t i = 0; i < json_array_size(mounts); i++)
		cache_print_mount(out, json_array_get(mounts, i));
	cache_print_rows(out, "Leftovers", leftovers);
	if (json_array_size(leftovers))
		fputs("\nThese interrupted runs may have unpersisted writes. "
		      "To persist them, repeat\ntheir `acached mount`, or "
		      "their `acached run` with the "
		      "command `true`. To discard\nthem, use `acached run "
		      "--discard-writes=RUN` with the same --cache-dir.",
		      out);
	fputc('\n', out);
}

/* ---- the command ---- */

static uint64_t cache_total(const json_t *all)
{
	return cache_number(all, "cached_bytes") +
	       cache_number(all, "state_bytes");
}

/* Takes over the description from before, and returns the new one. */
static json_t *cache_clean(const char *root, json_t *before)
{
	struct slot_entry *all = slot_list(root);
	char *keys = mem_printf("%s/" LATEST_KEYS, root);
	bool is_used = false;
	struct slot slot;
	json_t *after;

	for (const struct slot_entry *e = all; e->dir; e++) {
		if (slot_lock(&slot, e->dir)) {
			cache_load_slot(&slot);
			slot_remove(&slot);
			slot_unlock(&slot);
		} else {
			is_used = true;
		}
		free(e->dir);
	}
	free(all);
	if (!is_used)
		unlink(keys);
	free(keys);
	limit_forget(root);
	trash_empty(root, SIZE_MAX);
	/* The second pass takes the files that the first has orphaned. */
	for (unsigned i = 0; i < 2 * POOL_SUBDIRS; i++)
		reclaim_older(root, i / 2, UINT64_MAX);
	after = cache_gather(root);
	json_object_set_new(after, "freed_bytes",
			    text_json_number(amount_less(cache_total(before),
							 cache_total(after))));
	json_decref(before);
	return after;
}

/* Also accepts the directory that this command prints. */
static int cache_find_root(char **root, const char *dir, struct err *err)
{
	char *path, *name, own[32];
	int len, rv;

	if (!dir)
		return local_disk_choose(root, err);
	path = realpath(dir, NULL);
	if (!path)
		return err_set(err, -errno, "%s: %m", dir);
	name = strrchr(path, '/') + 1;
	len = snprintf(own, sizeof(own), "acached-%u", id_map_account());
	if (strncmp(name, own, (size_t)len) == 0 && !name[len]) {
		char *nested = mem_printf("%s/%s", path, own);

		if (access(nested, F_OK) < 0)
			*name = '\0';
		free(nested);
	}
	rv = local_disk_use(root, path, err);
	free(path);
	return rv;
}

static int cache_run(struct cli *cli, int argc, char **argv)
{
	const int cleans = argc > 0 && strcmp(argv[0], "clean") == 0;
	char *root = NULL;
	json_t *all;

	if (argc > cleans)
		return cli_misuse(cli,
				  "unexpected argument \"%s\"; use `acached "
				  "cache [clean] [--cache-dir DIR]`",
				  argv[cleans]);
	if (cli->master || cli->state_dir || cli->config_file)
		return cli_misuse(cli, "this command uses no cluster; choose "
				       "the cache with --cache-dir");
	if (cache_find_root(&root, cli_flag_value(cli, OPT_CACHE_DIR),
			    &cli->err) ||
	    !root)
		return cli_fail(
			cli,
			"%s; you can also give the --cache-dir of your jobs",
			cli->err.msg);
	remapped_adopt(root);
	all = cache_gather(root);
	if (cleans)
		all = cache_clean(root, all);
	free(root);
	json_object_set_new(all, "mounts",
			    cache_mounts(cli, json_object_get(all, "jobs")));
	if (cli->json)
		return cli_print_json(cli, all);
	cache_print(cli->out, all);
	json_decref(all);
	return CLI_DONE;
}

static const struct cli_flag cache_flags[] = {
	{ OPT_CACHE_DIR, "cache-dir", "DIR",
	  "the --cache-dir of the jobs (default: $" LOCAL_DISK_VARIABLE
	  ", or else the disk that `acached run` chooses)" },
	{ OPT_JSON, "json", NULL, "print one JSON object" },
	{ OPT_HELP, "help", NULL, "show this help" },
	{ 0 },
};

const struct cli_command cache_usage = {
	.group = "cache",
	.name = "",
	.synopsis = "[clean]",
	.summary = "show or clean the cache of your jobs on this node",
	.details = "Shows the place and size of the cache of `acached run`, "
		   "the running jobs, each folder of `acached mount` with its "
		   "pending writes, and the leftovers of interrupted jobs. "
		   "It needs no running job.\n"
		   "`acached cache clean` first frees all that no running job "
		   "uses, and forgets the --cache-size of ended jobs. It never "
		   "removes unpersisted writes.",
	.statuses = EXIT_STATUS_DEFAULT,
	.flags = cache_flags,
	.max_args = INT32_MAX,
	.run = cache_run,
};

int cache_main(struct cli *cli, int argc, char **argv)
{
	cli->group = cache_usage.group;
	cli->command = &cache_usage;
	return cli_run(cli, argc, argv);
}
