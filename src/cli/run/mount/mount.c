/* Implements mount.h: the callers of a holder. */
#include "cli/run/mount/mount.h"

#include <errno.h>
#include <fnmatch.h>
#include <getopt.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/commands.h"
#include "cli/own_slots.h"
#include "cli/run/keeper/summary_file.h"
#include "cli/run/mount/folder.h"
#include "cli/run/mount/holder.h"
#include "cli/run/space/headroom.h"
#include "cli/run/storages.h"
#include "cli/text.h"
#include "launch/fuse_mount.h"
#include "launch/job_s3.h"
#include "launch/local_disk.h"
#include "launch/process.h"
#include "launch/run_hints.h"
#include "launch/supervisor.h"
#include "runtime/loop/timeout.h"
#include "runtime/system/clock.h"

#define REFRESH   "60000ms" /* as --refresh 1m spells it */
#define ENDING_MS timeout_scaled(30000)
#define CREDENTIALS                                                        \
	"@(AWS_@(*KEY*|*TOKEN|PROFILE)|AZURE_*@(KEY|SECRET|TOKEN|STRING)|" \
	"GOOGLE_APPLICATION_CREDENTIALS|HF_@(TOKEN|PROFILE))=*"

enum { NO_STATUS = -1, ENDING_STEP_US = 20000 };

/* ---- both commands ---- */

static const char *without_prefix(const char *text, const char *prefix)
{
	const size_t len = strlen(prefix);

	return strncmp(text, prefix, len) == 0 ? text + len : text;
}

static int command_failed(struct cli *cli)
{
	cli_failed(cli);
	return RUN_FAILED;
}

/* Warnings and errors begin with the name of a command. */
static void command_print(const struct cli *cli, char *lines)
{
	for (const char *line; (line = strsep(&lines, "\n"));) {
		const char *rest = without_prefix(line, "acached run: ");

		if (rest != line)
			fprintf(stderr, "acached %s: %s\n", cli->group, rest);
		else if (*line && !cli->quiet)
			fprintf(stderr, "%s\n", line);
	}
}

/* Prints the holder's messages.  Returns the exit status, or NO_STATUS. */
static int command_await(const struct cli *cli, int fd)
{
	char packet[HOLDER_PACKET_MAX + 1];
	ssize_t len;

	while ((len = recv(fd, packet, HOLDER_PACKET_MAX, 0)) > 0) {
		packet[len] = '\0';
		if (packet[0] == HOLDER_STATUS)
			return (unsigned char)packet[1];
		if (packet[0] == HOLDER_TEXT)
			command_print(cli, packet + 1);
	}
	return NO_STATUS;
}

/* The mountpoint of a killed holder, or of an ended job, is about to stop. */
static void command_await_orphan(const char *folder)
{
	const uint64_t end_ms = clock_now_ms() + ENDING_MS;
	char *dir = folder_state_dir(folder);
	struct run_hints run = { 0 }; /* A standing cluster has none. */

	if (dir)
		run_hints_read(dir, &run);
	while (run.workers && !run_job_goes_on(dir) && folder_fuse_runs(dir) &&
	       clock_now_ms() < end_ms)
		usleep(ENDING_STEP_US);
	free(dir);
}

/* ---- mount ---- */

/* The order of the words counts only if a later one overrides a KEY=VALUE. */
static uint64_t mount_hash_words(const struct run_words *w)
{
	uint64_t sum = 0;

	for (unsigned i = 0; i < w->n; i++) {
		const size_t len = strcspn(w->at[i], "=") + 1;
		unsigned later = i + 1;

		while (later < w->n &&
		       strncmp(w->at[i], w->at[later], len) != 0)
			later++;
		if (later == w->n)
			sum += settings_hash(w->at[i]);
	}
	return sum;
}

/* Whether the storage has the interval `auto`, or none. */
static bool mount_refresh_is_relaxed(const struct run_words *options)
{
	const char *key = JOB_S3_INTERVAL_OPTION "=";

	for (unsigned i = options->n; i-- > 0;)
		if (strncmp(options->at[i], key, strlen(key)) == 0)
			return strcmp(options->at[i] + strlen(key), "auto") ==
			       0;
	return !settings_has_option(options, JOB_S3_INTERVAL_OPTION);
}

/* The default was REFRESH in release 0.9.0.  A repeated command must still
 * match a mount of that release, so `refresh` of the request has the
 * difference. */
static uint64_t mount_hash_storage_options(const struct run_words *options)
{
	struct run_words words = { 0 };
	uint64_t hash;

	for (unsigned i = 0; i < options->n; i++)
		run_words_add(&words, "%s", options->at[i]);
	if (mount_refresh_is_relaxed(options))
		run_words_add(&words, JOB_S3_INTERVAL_OPTION "=" REFRESH);
	hash = mount_hash_words(&words);
	run_words_close(&words);
	return hash;
}

/* Leaves out the options that matter only during the start. */
static uint64_t mount_hash_options(const struct run_options *o)
{
	char *all = mem_str(o->storages->mount_options), *rest = all;
	struct run_words words = { 0 };
	uint64_t hash;

	for (const char *word; (word = strsep(&rest, ","));)
		run_words_add(&words, "%s", word);
	for (char **set = o->settings->sets.at; *set; set++)
		run_words_add(&words, "%s", *set);
	/* Its default depends on the caller's memory limit. */
	run_words_add(&words, "metadata.cache-disk=");
	if (o->scratch)
		run_words_add(&words, "scratch");
	if (o->summary_file)
		run_words_add(&words, "summary=%s", o->summary_file);
	run_words_add(&words, "cache-dir=%s", o->cache_dir ? o->cache_dir : "");
	hash = mount_hash_words(&words) +
	       mount_hash_storage_options(o->settings->ufs_options) +
	       o->persist_ms;
	run_words_close(&words);
	free(all);
	return hash;
}

static struct holder_request mount_request(const struct run_options *o)
{
	struct holder_request r = {
		.verb = HOLDER_MOUNT,
		.storage = settings_identity(o->storages->ufs,
					     o->settings->ufs_options),
		.options = mount_hash_options(o),
		.refresh = mount_refresh_is_relaxed(o->settings->ufs_options)
				   ? HOLDER_REFRESH_RELAXED
				   : HOLDER_REFRESH_FIXED,
	};

	for (char **variable = environ; *variable; variable++)
		if (fnmatch(CREDENTIALS, *variable, FNM_EXTMATCH) == 0)
			r.credentials += settings_hash(*variable);
	return r;
}

/* Each spelling of a directory must give the same path, even before the
 * directories above it exist.  Returns NULL after an error. */
static char *mount_resolve(const char *path, int mode, struct err *err)
{
	struct fuse_mount m = { .fd = -1 };

	if (fuse_mount_resolve(&m, path, err) == 0)
		return m.point;
	fuse_mount_close(&m);
	if (process_make_dir(path, mode, err) ||
	    fuse_mount_resolve(&m, path, err))
		fuse_mount_close(&m);
	return m.point;
}

/* The flag and the variable give the same mount if they name one directory. */
static bool mount_resolve_cache(struct run_options *o, struct err *err)
{
	char *variable = NULL, *root = NULL;

	if (!o->cache_dir && local_disk_from_variable(&variable, err))
		return false;
	if (o->cache_dir)
		o->cache_dir = mount_resolve(o->cache_dir, 0700, err);
	else if (!variable)
		return true;
	else if (local_disk_choose(&root, err) == 0)
		o->cache_dir = mount_resolve(variable, 0700, err);
	free(variable);
	free(root);
	return o->cache_dir != NULL;
}

static int mount_prepare(struct cli *cli, const struct run_options *o)
{
	const struct fuse_mount m = { .point = o->storages->mountpoint };
	char cwd[PATH_MAX];

	if (!fuse_mount_exists(&m) && getcwd(cwd, sizeof(cwd)) &&
	    storages_may_cover(o, cwd))
		return err_set(&cli->err, -EBUSY,
			       "your working directory is in %s, and would not "
			       "show the storage; leave the folder, and mount "
			       "again",
			       m.point);
	if (geteuid() != 0 && fuse_mount_may_be_hidden_from_root(&m))
		cli_warn(cli,
			 "%s is in a private network directory, where "
			 "fusermount3 may be unable to unmount it; prefer a "
			 "folder on a local disk",
			 TEXT_PATH(m.point));
	command_await_orphan(m.point);
	return 0;
}

/* The options do not tell whether a remote URI is a snapshot's manifest. */
static bool mount_is_writable(const struct run_options *o)
{
	char *dir = folder_state_dir(o->storages->mountpoint);
	json_t *job = dir ? own_slot_describe(dir) : NULL;
	const bool is_writable =
		job ? json_array_size(json_object_get(job, "writable")) > 0
		    : o->writable;

	json_decref(job);
	free(dir);
	return is_writable;
}

static void mount_say_ready(const struct cli *cli, const struct run_options *o,
			    bool is_new)
{
	if (!cli->quiet)
		fprintf(stderr, "acached: %s %sshows %s%s\n",
			TEXT_PATH(o->storages->mountpoint),
			is_new ? "" : "already ",
			TEXT_PATH(o->storages->shown_ufs),
			!mount_is_writable(o) ? ""
			: o->foreground ? ", which is writable; only `acached "
					  "unmount`, SIGINT and "
					  "SIGTERM wait for uploads"
					: ", which is writable; only `acached "
					  "unmount` waits for uploads");
}

struct foreground {
	const struct cli *cli;
	const struct run_options *o;
};

static void foreground_print(void *foreground, char *lines)
{
	command_print(((struct foreground *)foreground)->cli, lines);
}

static void foreground_on_ready(void *foreground)
{
	const struct foreground *f = foreground;

	mount_say_ready(f->cli, f->o, true);
}

static int mount_in_foreground(const struct cli *cli,
			       const struct run_options *o,
			       const struct holder_request *r, int listener)
{
	struct foreground f = { cli, o };
	const struct holder_owner owner = { foreground_print,
					    foreground_on_ready, &f };

	return holder_run(o, r, listener, &owner);
}

static int mount_call(struct cli *cli, const struct run_options *o)
{
	const struct holder_request r = mount_request(o);
	const char *folder = o->storages->mountpoint;
	int status = NO_STATUS, listener = -1;

	while (status == NO_STATUS && listener < 0) {
		const int fd = holder_connect(folder, &r, &listener, &cli->err);

		if (fd < 0 || (listener >= 0 && mount_prepare(cli, o)))
			return command_failed(cli);
		if (listener >= 0 && o->foreground) {
			close(fd);
			return mount_in_foreground(cli, o, &r, listener);
		}
		if (listener >= 0 && holder_start(o, &r, listener, &cli->err))
			return command_failed(cli);
		if (listener >= 0)
			close(listener);
		status = command_await(cli, fd);
		close(fd);
	}
	if (status == NO_STATUS) {
		cli_fail(cli, HOLDER_KILLED, folder);
		return RUN_FAILED;
	}
	if (!status && o->foreground) {
		cli_fail(cli,
			 "%s is already mounted by another process; for "
			 "--foreground, run `acached unmount` on it first",
			 folder);
		return RUN_FAILED;
	}
	if (!status)
		mount_say_ready(cli, o, listener >= 0);
	return status;
}

/* A mountpoint with -o dataset sees no changes. */
static const char *mount_default_refresh(const struct run_storage *s)
{
	if (s->writable)
		return REFRESH;
	return s->mount_options && strstr(s->mount_options, ",dataset,")
		       ? NULL
		       : "auto";
}

int mount_main(int argc, char **argv)
{
	static struct run_settings settings;
	static struct run_options o;
	struct cli cli = { .errors = stderr,
			   .group = "mount",
			   .command = mount_usage() };
	struct run_storage *s = o.storages;
	char *folder;
	int rv;

	if (run_options_parse(&o, argc, argv, &cli.err)) {
		summary_file_remove_named(argc, argv);
		return cli_misuse(&cli, "%s", cli.err.msg);
	}
	if (o.help) {
		cli_help_command(stdout, cli.command);
		return 0;
	}
	summary_file_remove(o.summary_file);
	cli.quiet = o.quiet;
	o.quiet = false; /* Each caller chooses for itself. */
	settings_isolate();
	rv = storages_resolve(&o, &cli.err);
	o.default_refresh = mount_default_refresh(s);
	if (rv || summary_file_resolve(&o, &cli.err) ||
	    settings_load(&settings, &o, &cli.err))
		return cli_misuse(&cli, "%s",
				  without_prefix(cli.err.msg, "--ufs "));
	o.settings = &settings;
	folder = mount_resolve(s->mountpoint, 0777, &cli.err);
	if (!folder && (cli.err.code == -EDQUOT || cli.err.code == -ENOSPC)) {
		headroom_for_slot(o.cache_dir);
		folder = mount_resolve(s->mountpoint, 0777, &cli.err);
	}
	free(s->mountpoint);
	s->mountpoint = folder;
	if (!folder || !mount_resolve_cache(&o, &cli.err))
		return command_failed(&cli);
	return mount_call(&cli, &o);
}

/* ---- unmount ---- */

static int unmount_without_holder(struct cli *cli, const struct fuse_mount *m)
{
	bool was_clean;
	int rv;

	command_await_orphan(m->point);
	if (!fuse_mount_exists(m)) {
		cli_fail(cli,
			 "%s is not mounted; `findmnt -t fuse.acached` lists "
			 "the folders that are",
			 m->point);
		return RUN_FAILED;
	}
	was_clean = folder_has_ended_cleanly(m->point);
	rv = folder_clear(m->point, &cli->err);
	if (!rv && was_clean)
		return 0;
	if (rv == -EBUSY)
		cli_fail(cli,
			 "no `acached mount` of this account and container "
			 "has mounted %s; a mountpoint of `acached run` ends "
			 "with its command, and `acached stop` ends one of "
			 "--role=fuse. If you have moved the folder, move it "
			 "back",
			 m->point);
	else if (rv)
		cli_failed(cli);
	else
		cli_fail(cli, HOLDER_KILLED ". The folder is unmounted now",
			 m->point);
	return RUN_FAILED;
}

static int unmount_call(struct cli *cli, const struct fuse_mount *m)
{
	const struct holder_request r = { .verb = HOLDER_UNMOUNT };
	const bool was_mounted = fuse_mount_exists(m);
	int status = NO_STATUS, listener;

	while (status == NO_STATUS) {
		const int fd =
			holder_connect(m->point, &r, &listener, &cli->err);

		if (fd < 0)
			return command_failed(cli);
		if (listener < 0) {
			status = command_await(cli, fd);
		} else if (was_mounted && !fuse_mount_exists(m)) {
			cli_fail(cli, HOLDER_KILLED, m->point);
			status = RUN_FAILED;
		} else {
			status = unmount_without_holder(cli, m);
		}
		close(fd);
	}
	return status;
}

int unmount_main(int argc, char **argv)
{
	struct cli cli = { .errors = stderr,
			   .group = unmount_usage.group,
			   .command = &unmount_usage };
	struct fuse_mount m = { .fd = -1 };
	struct option longs[3] = { { 0 } };
	char letters[4] = ":";
	int letter, status;

	cli_add_flags(unmount_usage.flags, letters, longs);
	while ((letter = getopt_long(argc, argv, letters, longs, NULL)) == 'q')
		cli.quiet = true;
	if (letter == 'h') {
		cli_help_command(stdout, &unmount_usage);
		return 0;
	}
	if (letter >= 0)
		return cli_misuse(&cli, "the only option is --quiet");
	if (optind != argc - 1 || !*argv[optind])
		return cli_misuse(&cli, "expected one FOLDER");
	settings_isolate();
	config_load_timeout_scale(NULL);
	/* This process must not keep the folder in use. */
	if (fuse_mount_resolve(&m, argv[optind], &cli.err) ||
	    (chdir("/") && err_set(&cli.err, -errno, "/: %m")))
		status = command_failed(&cli);
	else
		status = unmount_call(&cli, &m);
	fuse_mount_close(&m);
	return status;
}
