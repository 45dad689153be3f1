/* Implements options.h, and has the text of the help and the manual page. */
#include "cli/run/options.h"

#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/option.h"
#include "cli/commands.h"
#include "cli/run/run.h"
#include "cli/text.h"
#include "launch/job_s3.h"
#include "launch/local_disk.h"

#define MISSING_UFS                                                \
	"put --ufs before each storage, as in `acached run --ufs " \
	"s3://BUCKET/PREFIX ./data -- COMMAND`"

enum {
	OPT_UFS = 500,
	OPT_OPTION,
	OPT_OPTION_FILE,
	OPT_READ_ONLY,
	OPT_SCRATCH,
	OPT_REFRESH,
	OPT_CACHE_DIR,
	OPT_CACHE_SIZE,
	OPT_PERSIST_TIMEOUT,
	OPT_SUMMARY_JSON,
	OPT_ADOPT_WRITES,
	OPT_DISCARD_WRITES,
	OPT_RANK,
	OPT_SIZE,
	OPT_JOB,
	OPT_MEETING_DIR,
	OPT_MEET,
	OPT_MEET_SECRET_FILE,
	OPT_LAUNCHER,
	OPT_TIMEOUT,
	OPT_LINGER,
	OPT_S3,
	OPT_S3_MAX_AGE,
	OPT_S3_IMMUTABLE,
	OPT_S3_ANY_KEY,
	OPT_S3_OPTION,
	OPT_S3_OPTION_FILE,
	OPT_FOREGROUND,
};

static const struct cli_flag flags[] = {
	{ OPT_UFS, "ufs", "URI",
	  "the storage, such as s3://BUCKET/PREFIX, a directory, or a "
	  "snapshot's manifest; repeat it for further storages" },
	{ OPT_OPTION, "option", "KEY=VALUE", "an option for the storage" },
	{ OPT_OPTION_FILE, "option-file", "FILE",
	  "read options for the storage from FILE, one per line" },
	{ 'o', NULL, "WORD[,WORD...]",
	  "options for the mountpoint, as in acached(1); it is writable "
	  "unless you give ro or dataset" },
	{ OPT_READ_ONLY, "read-only", NULL, "the same as -o ro" },
	{ OPT_SCRATCH, "scratch", NULL,
	  "never change the storage, but allow new files and directories "
	  "beside the stored ones, such as indexes and lock files; they stay "
	  "in the cache, and vanish at the end" },
	{ OPT_REFRESH, "refresh", "TIME",
	  "how late the mountpoint may show a change that others make in the "
	  "storage, such as 30s; 0 checks at each use; auto is 1m within a "
	  "budget (default: never for `acached run`; for `acached mount` 1m, "
	  "or auto if it is read-only)" },
	{ OPT_S3, "s3", NULL,
	  "send the command's own S3 requests through the cache; this needs no "
	  "FUSE, and makes --ufs optional" },
	{ OPT_S3_OPTION, "s3-option", "KEY=VALUE",
	  "with --s3, an option for the S3 server that gets the command's "
	  "requests, such as s3.endpoint, s3.region, s3.path-style, "
	  "s3.requester-pays or s3.acl; it does not apply to a --ufs. Without "
	  "--ufs, --option means the same" },
	{ OPT_S3_OPTION_FILE, "s3-option-file", "FILE",
	  "read such options from FILE, one per line" },
	{ OPT_S3_MAX_AGE, "s3-max-age", "TIME",
	  "with --s3, how late a read may see a change by others (default: "
	  "1m; 0 checks at each read); also the sync interval of each --ufs on "
	  "that server" },
	{ OPT_S3_IMMUTABLE, "s3-immutable", NULL,
	  "with --s3, promise that no other writer replaces or deletes objects "
	  "during the job; each object is then checked once in this run, and "
	  "the cache also answers HeadObject. If an object does change, the "
	  "job may read the old version, or parts of both. Without this flag, "
	  "objects are checked again after --s3-max-age" },
	{ OPT_S3_ANY_KEY, "s3-any-key", NULL,
	  "with --s3, also accept requests that are signed with another access "
	  "key; they go to this job's server with this job's key, even if they "
	  "were meant for another server" },
	{ OPT_CACHE_DIR, "cache-dir", "DIR",
	  "keep the cache below DIR (default: $" LOCAL_DISK_VARIABLE
	  ", or else choose a local disk)" },
	{ OPT_CACHE_SIZE, "cache-size", "SIZE",
	  "the most that this job's data takes in each node's cache, such as "
	  "200GB, or 80% of the free space (default: 50%); the cache shrinks "
	  "if the disk has less free space than the key worker.min-free "
	  "requires" },
	{ OPT_SET, "set", "KEY=VALUE", "set a key of acached.conf(5)" },
	{ OPT_CONFIG, "config", "FILE", "read configuration keys from FILE" },
	{ OPT_PERSIST_TIMEOUT, "persist-timeout", "TIME",
	  "how long uploads may make no progress before acached fails and "
	  "keeps the writes. It also limits the wait for the uploads of an "
	  "earlier run, or of a mount on this node; 0 waits forever "
	  "(default: 1m)" },
	{ OPT_SUMMARY_JSON, "summary-json", "FILE",
	  "at the end, also write the summary to FILE, even with --quiet; see "
	  "acached-json(7)" },
	{ OPT_ADOPT_WRITES, "adopt-writes", NULL,
	  "confirm that the unpersisted writes that release 0.4.0 has left for "
	  "this URI belong to the server of this run" },
	{ OPT_DISCARD_WRITES, "discard-writes", "ID[,ID...]",
	  "instead of running a job, delete this node's caches of these "
	  "interrupted runs, with their unpersisted writes; a warning gives "
	  "the IDs. Give the same --cache-dir as those runs" },
	{ OPT_LAUNCHER, "launcher", "auto",
	  "take the rank, the size and the job's name from Open MPI, MPICH, "
	  "torchrun, Accelerate, Lightning, DeepSpeed, Kubeflow or SkyPilot, "
	  "unless options give them" },
	{ OPT_MEET, "meet", "HOST[:PORT]",
	  "meet at the host of rank 0 (default port: 29300), without a shared "
	  "directory; the HOST auto is the launcher's address of rank 0. It "
	  "implies --launcher auto, and needs the same secret on all nodes, "
	  "in " POINT_SECRET_VARIABLE
	  ". Behind a firewall, also --set master.listen and worker.listen; "
	  "the job then uses only their ports and PORT" },
	{ OPT_MEET_SECRET_FILE, "meet-secret-file", "FILE",
	  "read that secret from FILE, which may have comments; `openssl rand "
	  "-hex 32` makes one" },
	{ OPT_RANK, "rank", "N",
	  "the rank of this task, counted from 0, for launchers other than "
	  "Slurm" },
	{ OPT_SIZE, "size", "N", "the number of tasks on all nodes" },
	{ OPT_JOB, "job", "NAME",
	  "a name that identifies this job; all its tasks must give the same "
	  "one" },
	{ OPT_MEETING_DIR, "meeting-dir", "DIR",
	  "a directory that all nodes share (default: in the home directory)" },
	{ OPT_TIMEOUT, "timeout", "TIME",
	  "how long to wait for the other tasks to arrive (default: 5m)" },
	{ OPT_LINGER, "linger", "TIME",
	  "how long a task whose command has failed waits for the other "
	  "commands; once it returns, the launcher may kill its node's acached "
	  "(default: 10s, but at least until 5m after a signal)" },
	{ 'q', "quiet", NULL, "print only warnings and errors" },
	{ 'h', "help", NULL, "show the help" },
	{ 0 },
};

/* `acached fs mount` spells it like this. */
static const struct option other_names[] = {
	{ "readonly", no_argument, NULL, OPT_READ_ONLY },
};

const struct cli_command run_usage = {
	.group = "run",
	.name = "",
	.synopsis = "--ufs URI MOUNTPOINT [--ufs URI MOUNTPOINT]... -- COMMAND "
		    "[ARGUMENT...]",
	.summary = "run a command with a storage mounted and cached",
	.details =
		"Starts acached, shows the storage at MOUNTPOINT, and runs "
		"COMMAND. Then it persists all writes, including must_cache "
		"files, stops, and prints a summary on standard error. "
		"MOUNTPOINT is created if it is missing.\n"
		"With several storages, each --ufs is followed by its own "
		"MOUNTPOINT, -o, --read-only, --scratch, --refresh, --option "
		"and --option-file. They "
		"share one cluster and one cache. `acached fs` sees a single "
		"storage at /, and each of several at /NAME, where NAME is the "
		"last name of its MOUNTPOINT.\n"
		"`acached run --s3 -- COMMAND` sets AWS_ENDPOINT_URL_S3 to a "
		"gateway on this node, which serves only your account. It "
		"answers plain reads of any bucket from the cache, and "
		"forwards all other requests, with the credentials that "
		"acached finds. `acached fs` then sees even a single --ufs at "
		"/NAME.\n"
		"The cache stays on the local disk, and all your jobs share "
		"it. Each run compares a cached file with its "
		"storage at the first use. It sees no mount, policy or "
		"attribute that only the earlier job had. It first persists "
		"the writes that a failed or killed run has left; if it "
		"cannot, it keeps them, warns, and goes on without them.\n"
		"Under srun, with --meet or --launcher auto, "
		"or with --rank, --size and --job, the nodes form "
		"one cluster, and the tasks on a node share one acached. "
		"Signals reach COMMAND; only SIGKILL stops acached.\n"
		"The cluster is private. " CONFIG_FILE " is not read, and "
		"ACACHED_ variables that name an address, a directory or a "
		"credential are ignored, except for " LOCAL_DISK_VARIABLE ". "
		"Within COMMAND, `acached fs`, "
		"`acached status` and the libraries find this cluster. The "
		"environment's HTTP proxy is used unless you set "
		"storage.proxy. With --option hf.by-name=true, COMMAND also "
		"gets HF_HUB_CACHE and HF_HUB_OFFLINE, so that it finds "
		"hf:// models by name. Load a data set by its path.",
	.statuses =
		"that of COMMAND, or 128+N if signal N has killed it; 127 if "
		"it is not found, and 126 if it cannot be executed; 2 on a "
		"usage error. 125 if acached cannot start, or if COMMAND "
		"succeeds but a write is not persisted or a file is left open "
		"for writing. A file counts as not persisted if it is stored "
		"under another name because another writer has changed the "
		"original; --option acached.last-upload-wins=true lets plain "
		"overwrites replace such changes. A removal that is dropped "
		"because of another writer causes only a warning. A symbolic "
		"link is not persisted if the storage "
		"cannot hold it and acached.links-and-dirs=false. A pipe or "
		"socket left in the mountpoint causes only a warning. If "
		"COMMAND succeeds but another node has died, the status is 125 "
		"too. It is still 0 if the job cannot write, because it has "
		"only storages with --read-only or --scratch, and no --s3. "
		"It is also 0 if "
		"everything is stored and that node had already reported its "
		"success.",
	.flags = flags,
};

void run_words_add(struct run_words *w, const char *fmt, ...)
{
	va_list ap;

	w->at = mem_resize(w->at, w->n + 2, sizeof(*w->at));
	va_start(ap, fmt);
	if (vasprintf(&w->at[w->n++], fmt, ap) < 0)
		abort();
	va_end(ap);
	w->at[w->n] = NULL;
}

void run_words_close(struct run_words *w)
{
	while (w->n)
		free(w->at[--w->n]);
	free(w->at);
	w->at = NULL;
}

void run_storage_add_words(struct run_storage *s, const char *words)
{
	char *all = mem_printf("%s%s,", s->mount_options, words);

	free(s->mount_options);
	s->mount_options = all;
}

static int options_take_ufs_option(struct run_storage *s, char *option,
				   struct err *err)
{
	char *equals = strchr(option, '=');

	if (!equals || strchr(option, '\n'))
		return err_set(err, -EINVAL,
			       "--option requires KEY=VALUE, on one line");
	run_words_add(&s->ufs_options, "%s", option);
	memset(equals + 1, 'x', strlen(equals + 1));
	return 0;
}

/* A bare number would mean milliseconds, which nobody expects here. */
static int options_take_time(const char *text, uint64_t *ms, struct err *err)
{
	if (strcmp(text, "0") == 0 || strcmp(text, "0s") == 0)
		*ms = 0;
	else if (text_parse_time(text, ms) || !text[strspn(text, "0123456789")])
		return err_set(err, -EINVAL,
			       "\"%s\" is not a time such as 90s, 30m or 12h",
			       text);
	return 0;
}

static int options_take_refresh(struct run_storage *s, const char *text,
				struct err *err)
{
	uint64_t ms;

	s->has_refresh = true;
	if (strcmp(text, "never") == 0 || strcmp(text, "auto") == 0)
		run_words_add(&s->ufs_options, JOB_S3_INTERVAL_OPTION "=%s",
			      text);
	else if (options_take_time(text, &ms, err))
		return err_wrap(err, -EINVAL, "--refresh");
	else
		run_words_add(&s->ufs_options,
			      JOB_S3_INTERVAL_OPTION "=%" PRIu64 "ms", ms);
	return 0;
}

static bool options_describe_storage(const struct run_storage *s)
{
	return s->mountpoint || s->mount_options[1] || s->scratch ||
	       s->ufs_options.n || s->option_files.n;
}

/* With a single storage, its options may also precede --ufs. */
static int options_take_ufs(struct run_options *o, char *uri, bool *misplaced,
			    struct err *err)
{
	struct run_storage *s = &o->storages[o->n_storages - 1];

	if (!s->ufs) {
		*misplaced = options_describe_storage(s);
		s->ufs = uri;
		return 0;
	}
	if (*misplaced)
		return err_set(err, -EINVAL,
			       "with several storages, put each --ufs before "
			       "its mountpoint, -o and --option");
	if (o->n_storages == RUN_STORAGES_MAX)
		return err_set(err, -EINVAL, "give at most %d storages",
			       RUN_STORAGES_MAX);
	o->storages[o->n_storages++] = (struct run_storage){
		.ufs = uri,
		.mount_options = mem_str(","),
	};
	return 0;
}

static int options_take_s3(struct run_options *o, int letter, char *value,
			   struct err *err)
{
	switch (letter) {
	case OPT_S3:
		o->s3 = true;
		break;
	case OPT_S3_OPTION:
		return options_take_ufs_option(&o->s3_storage, value, err);
	case OPT_S3_OPTION_FILE:
		run_words_add(&o->s3_storage.option_files, "%s", value);
		break;
	case OPT_S3_IMMUTABLE:
		o->s3_immutable = true;
		break;
	case OPT_S3_ANY_KEY:
		o->s3_any_key = true;
		break;
	case OPT_S3_MAX_AGE:
		return options_take_time(value, &o->s3_max_age_ms, err);
	}
	return 0;
}

static int options_take_meeting(struct launcher_options *o, int letter,
				const char *value, struct err *err)
{
	if (letter == OPT_LAUNCHER && strcmp(value, "auto") != 0)
		return err_set(
			err, -EINVAL,
			"--launcher takes only auto, which finds the launcher");
	if (letter == OPT_LAUNCHER)
		o->is_auto = true;
	else if (letter == OPT_RANK)
		o->rank = value;
	else if (letter == OPT_SIZE)
		o->size = value;
	else if (letter == OPT_JOB)
		o->job = value;
	else if (letter == OPT_MEETING_DIR)
		o->meeting_dir = value;
	else if (letter == OPT_MEET_SECRET_FILE)
		o->secret_file = value;
	else
		o->meet = value;
	return 0;
}

static int options_take(struct run_options *o, int letter, char *value,
			struct err *err)
{
	struct run_storage *s = &o->storages[o->n_storages - 1];

	switch (letter) {
	case 1:
		if (s->mountpoint &&
		    ((!s->ufs && !o->s3) || strstr(value, "://")))
			return err_set(err, -EINVAL, MISSING_UFS);
		if (s->mountpoint)
			return err_set(err, -EINVAL,
				       "%s: put -- before the command", value);
		s->mountpoint = value;
		break;
	case OPT_OPTION:
		return options_take_ufs_option(s, value, err);
	case OPT_OPTION_FILE:
		run_words_add(&s->option_files, "%s", value);
		break;
	case 'o':
		run_storage_add_words(s, value);
		break;
	case OPT_READ_ONLY:
		run_storage_add_words(s, "ro");
		break;
	case OPT_SCRATCH:
		s->scratch = true;
		break;
	case OPT_REFRESH:
		return options_take_refresh(s, value, err);
	case OPT_CACHE_SIZE:
		run_words_add(&o->sets, "worker.capacity=%s", value);
		break;
	case OPT_CACHE_DIR:
		o->cache_dir = value;
		break;
	case OPT_SET:
		run_words_add(&o->sets, "%s", value);
		break;
	case OPT_CONFIG:
		o->config = value;
		break;
	case OPT_PERSIST_TIMEOUT:
		return options_take_time(value, &o->persist_ms, err);
	case OPT_SUMMARY_JSON:
		o->summary_file = value;
		break;
	case OPT_ADOPT_WRITES:
		o->adopts = true;
		break;
	case OPT_DISCARD_WRITES:
		o->discarded = value;
		break;
	case OPT_RANK:
	case OPT_SIZE:
	case OPT_JOB:
	case OPT_MEETING_DIR:
	case OPT_MEET:
	case OPT_MEET_SECRET_FILE:
	case OPT_LAUNCHER:
		return options_take_meeting(&o->launcher, letter, value, err);
	case OPT_TIMEOUT:
		return options_take_time(value, &o->launcher.timeout_ms, err);
	case OPT_LINGER:
		return options_take_time(value, &o->linger_ms, err);
	case 'q':
		o->quiet = true;
		break;
	case 'h':
		o->help = true;
		break;
	default:
		return options_take_s3(o, letter, value, err);
	}
	return 0;
}

static int options_check_discard(const struct run_options *o, struct err *err)
{
	if (*o->command || o->s3 || o->storages->ufs ||
	    options_describe_storage(o->storages))
		return err_set(err, -EINVAL,
			       "--discard-writes runs no job; give it no "
			       "storage and no command");
	for (const char *id = o->discarded;
	     strspn(id, "0123456789abcdef") == 16; id += 17) {
		if (!id[16])
			return 0;
		if (id[16] != ',')
			break;
	}
	return err_set(err, -EINVAL,
		       "--discard-writes takes IDs of 16 hexadecimal digits; "
		       "copy them from the warning");
}

static int options_check_complete(struct run_options *o, struct err *err)
{
	if (o->discarded)
		return options_check_discard(o, err);
	if (!o->s3 &&
	    (o->s3_storage.ufs_options.n || o->s3_storage.option_files.n))
		return err_set(err, -EINVAL,
			       "--s3-option and --s3-option-file need --s3; "
			       "for a --ufs, give --option");
	if (o->s3 && !o->storages[0].ufs) {
		if (o->storages[0].has_refresh)
			return err_set(err, -EINVAL,
				       "--refresh applies only to --ufs; for "
				       "--s3, give --s3-max-age");
		if (o->storages[0].scratch)
			return err_set(err, -EINVAL,
				       "--scratch applies only to --ufs; the "
				       "command's own S3 requests always reach "
				       "the server");
		if (o->storages[0].mountpoint ||
		    o->storages[0].mount_options[1] || !*o->command)
			return err_set(err, -EINVAL,
				       "expected --s3 -- COMMAND; a "
				       "mountpoint, -o and "
				       "--read-only apply only to --ufs");
		o->n_storages = 0;
	}
	if (o->s3 && o->n_storages == RUN_STORAGES_MAX)
		return err_set(err, -EINVAL,
			       "with --s3, give at most %d storages",
			       RUN_STORAGES_MAX - 1);
	for (unsigned i = 0; i < o->n_storages; i++) {
		const struct run_storage *s = &o->storages[i];

		if (!s->ufs)
			return err_set(err, -EINVAL, MISSING_UFS);
		if (!s->mountpoint || !*s->mountpoint || !*o->command)
			return err_set(err, -EINVAL, "expected %s",
				       run_usage.synopsis);
	}
	return 0;
}

/* ---- acached mount ---- */

#define MOUNT_SYNOPSIS                                                      \
	"expected STORAGE FOLDER, as in `acached mount s3://BUCKET/PREFIX " \
	"./data`"

const struct cli_flag mount_foreground_flag = {
	OPT_FOREGROUND, "foreground", NULL,
	"stay in the foreground, tell systemd when FOLDER works, and unmount "
	"on SIGTERM"
};

bool run_option_fits_mount(int letter)
{
	switch (letter) {
	case OPT_OPTION:
	case OPT_OPTION_FILE:
	case 'o':
	case OPT_READ_ONLY:
	case OPT_SCRATCH:
	case OPT_REFRESH:
	case OPT_CACHE_DIR:
	case OPT_CACHE_SIZE:
	case OPT_SET:
	case OPT_CONFIG:
	case OPT_PERSIST_TIMEOUT:
	case OPT_SUMMARY_JSON:
	case OPT_ADOPT_WRITES:
	case 'q':
	case 'h':
		return true;
	default:
		return false;
	}
}

/* The storage may also follow --ufs, as in a run. */
static int options_take_for_mount(struct run_options *o, int letter,
				  char *value, struct err *err)
{
	struct run_storage *s = o->storages;
	const struct cli_flag *f = flags;

	if (letter == OPT_FOREGROUND) {
		o->foreground = true;
		return 0;
	}
	if (run_option_fits_mount(letter))
		return options_take(o, letter, value, err);
	if (letter != 1 && letter != OPT_UFS) {
		while (f->letter != letter)
			f++;
		return err_set(err, -EINVAL,
			       "--%s applies only to `acached run`", f->name);
	}
	if (s->mountpoint)
		return err_set(err, -EINVAL,
			       MOUNT_SYNOPSIS
			       "; repeat that for each storage, "
			       "or use `acached run` for a command");
	if (letter == 1 && s->ufs) {
		s->mountpoint = value;
	} else {
		s->mountpoint = s->ufs;
		s->ufs = value;
	}
	return 0;
}

static int options_complete_mount(struct run_options *o, struct err *err)
{
	const struct run_storage *s = o->storages;

	for (; *o->command; o->command++)
		if (options_take_for_mount(o, 1, *o->command, err))
			return -EINVAL;
	if (!s->mountpoint || !*s->mountpoint || !*s->ufs)
		return err_set(err, -EINVAL, MOUNT_SYNOPSIS);
	if (strstr(s->mountpoint, "://"))
		return err_set(err, -EINVAL,
			       MOUNT_SYNOPSIS "; for a standing cluster, use "
					      "`acached fs mount PATH URI`");
	return 0;
}

/* ---- both commands ---- */

int run_options_parse(struct run_options *o, int argc, char **argv,
		      struct err *err)
{
	struct option longs[ARRAY_SIZE(other_names) + ARRAY_SIZE(flags) + 1] = {
		{ 0 }
	};
	char letters[8] = "-:";
	bool misplaced = false;
	int letter, rv = 0;

	*o = (struct run_options){ .storages[0].mount_options = mem_str(","),
				   .n_storages = 1,
				   .launcher.timeout_ms = 300000,
				   .persist_ms = 60000,
				   .s3_max_age_ms = 60000,
				   .linger_ms = 10000 };
	o->is_mount = strcmp(argv[0], "mount") == 0;
	memcpy(longs, other_names, sizeof(other_names));
	cli_add_flags(flags, letters, longs);
	if (o->is_mount)
		cli_add_flags(
			(struct cli_flag[]){ mount_foreground_flag, { 0 } },
			letters, longs);
	while (!rv && !o->help &&
	       (letter = getopt_long(argc, argv, letters, longs, NULL)) >= 0) {
		if (letter == '?' && optopt > 0 && optopt <= '~' &&
		    !strchr(letters, optopt))
			return err_set(err, -EINVAL, "-%c: no such option",
				       optopt);
		if (letter == '?' || letter == ':')
			return err_set(err, -EINVAL, "%s: %s%s",
				       argv[optind - 1],
				       letter == '?' ? "no such option"
						     : "a value is required",
				       option_hint_for_flag(argv[optind - 1]));
		if (o->is_mount)
			rv = options_take_for_mount(o, letter, optarg, err);
		else if (letter == OPT_UFS)
			rv = options_take_ufs(o, optarg, &misplaced, err);
		else
			rv = options_take(o, letter, optarg, err);
	}
	o->command = argv + optind;
	o->launcher.command = o->command;
	if (rv || o->help)
		return rv;
	return o->is_mount ? options_complete_mount(o, err)
			   : options_check_complete(o, err);
}
