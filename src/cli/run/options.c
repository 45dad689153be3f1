/* Implements options.h, and has the text of the help and the manual page. */
#include "cli/run/options.h"

#include <errno.h>
#include <getopt.h>
#include <limits.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "base/option.h"
#include "base/path.h"
#include "cli/commands.h"
#include "cli/run/run.h"
#include "cli/text.h"
#include "launch/fuse_mount.h"

#define FILE_SCHEME "file://"

enum {
	OPT_UFS = 500,
	OPT_OPTION,
	OPT_OPTION_FILE,
	OPT_CACHE_DIR,
	OPT_PERSIST_TIMEOUT,
	OPT_RANK,
	OPT_SIZE,
	OPT_JOB,
	OPT_MEETING_DIR,
	OPT_TIMEOUT,
	OPT_LINGER,
};

static const struct cli_flag flags[] = {
	{ OPT_UFS, "ufs", "URI",
	  "the storage, such as s3://BUCKET/PREFIX, or a directory" },
	{ OPT_OPTION, "option", "KEY=VALUE", "an option for the storage" },
	{ OPT_OPTION_FILE, "option-file", "FILE",
	  "read options for the storage from FILE, one per line" },
	{ 'o', NULL, "WORD[,WORD...]",
	  "options for the mountpoint, as in acached(1); it is writable "
	  "unless you give ro or dataset" },
	{ OPT_CACHE_DIR, "cache-dir", "DIR",
	  "keep the cache below DIR (default: choose a local disk)" },
	{ OPT_SET, "set", "KEY=VALUE", "set a key of acached.conf(5)" },
	{ OPT_CONFIG, "config", "FILE", "read configuration keys from FILE" },
	{ OPT_PERSIST_TIMEOUT, "persist-timeout", "TIME",
	  "fail once persisting has had errors and no progress for this long; "
	  "0 waits forever (default: 1m)" },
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
	{ 'q', "quiet", NULL, "print no summary" },
	{ OPT_HELP, "help", NULL, "show the help" },
	{ 0 },
};

const struct cli_command run_usage = {
	.group = "run",
	.name = "",
	.synopsis = "--ufs URI MOUNTPOINT -- COMMAND [ARGUMENT...]",
	.summary = "run a command with a storage mounted and cached",
	.details =
		"Starts acached, shows the storage at MOUNTPOINT, and runs "
		"COMMAND. Then it persists all writes, including must_cache "
		"files, stops, and prints a summary on standard error. "
		"MOUNTPOINT is created if it is missing.\n"
		"The cache stays on the local disk. The next run on the same "
		"storage compares the cached names with the storage, and then "
		"starts warm. It also persists writes that a failed or killed "
		"run has left.\n"
		"Under srun, or with --rank, --size and --job, the nodes form "
		"one cluster, and the tasks on a node share one acached. "
		"Signals reach COMMAND, and do not stop acached.\n"
		"The cluster is private. " CONFIG_FILE " is not read, and "
		"ACACHED_ variables that name an address, a directory or a "
		"credential are ignored. Within COMMAND, `acached fs`, "
		"`acached status` and the libraries find this cluster. The "
		"environment's HTTP proxy is used unless you set "
		"storage.proxy. With --option hf.by-name=true, COMMAND also "
		"gets HF_HUB_CACHE and HF_HUB_OFFLINE, so that it finds an "
		"hf:// model by name.",
	.statuses =
		"that of COMMAND, or 128+N if signal N has killed it; 127 if "
		"it is not found, and 126 if it cannot be executed; 2 on a "
		"usage error. 125 if acached cannot start, or if COMMAND "
		"succeeds but a write is not persisted or a file is left open "
		"for writing. That includes a file that a conflict with "
		"another writer has renamed, and a symbolic link that the "
		"storage cannot hold. An empty directory, pipe or socket that "
		"it cannot hold causes only a warning.",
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

/* ---- paths ---- */

static bool is_within(const char *path, const char *dir)
{
	const size_t n = strlen(dir);

	return strncmp(path, dir, n) == 0 &&
	       (n == 1 || !path[n] || path[n] == '/');
}

/* Like realpath(), but the last names may be missing. */
static char *resolve_missing(const char *path)
{
	char *all = mem_printf("%s/%s", *path == '/' ? "/" : ".", path);
	char *known = mem_str(all), *real, *slash, *out = NULL;
	struct stat st;

	while (lstat(known, &st) < 0 && (slash = strrchr(known, '/')))
		*slash = '\0';
	real = realpath(known, NULL);
	if (real)
		out = mem_printf("%s%s", real[1] ? real : "",
				 all + strlen(known));
	free(real);
	free(known);
	free(all);
	return out;
}

bool run_options_may_cover(const struct run_options *o, const char *path)
{
	char *real = resolve_missing(path);
	const bool may = !real || is_within(real, o->mountpoint);

	free(real);
	return may;
}

/* Another job's mountpoint may be there, which lstat() would wait for. */
static int options_resolve_mountpoint(struct run_options *o, const char *arg,
				      struct err *err)
{
	struct fuse_mount m = { .fd = -1 };
	const int rv = fuse_mount_resolve(&m, arg, err);

	o->mountpoint = rv ? resolve_missing(arg) : mem_str(m.point);
	fuse_mount_close(&m);
	if (!o->mountpoint)
		return rv;
	o->mountpoint[path_trimmed(o->mountpoint, strlen(o->mountpoint))] = 0;
	return 0;
}

static int options_resolve_ufs(struct run_options *o, struct err *err)
{
	const char *path = o->ufs;
	char real[PATH_MAX];

	if (option_uri_has_secret(o->ufs, strlen(o->ufs)))
		return err_set(err, -EINVAL, "--ufs " OPTION_URI_HAS_SECRET);
	if (strncmp(path, FILE_SCHEME, strlen(FILE_SCHEME)) == 0)
		path += strlen(FILE_SCHEME);
	else if (strstr(path, "://"))
		return 0;
	if (!realpath(path, real))
		return err_set(err, -errno, "--ufs %s: %m", o->ufs);
	if (is_within(o->mountpoint, real) || is_within(real, o->mountpoint))
		return err_set(err, -EINVAL,
			       "the mountpoint %s and the storage %s overlap; "
			       "choose a mountpoint outside the storage",
			       o->mountpoint, real);
	o->ufs = mem_printf(FILE_SCHEME "%s", real);
	return 0;
}

/* ---- options ---- */

/* Each word has a comma on both sides. */
static void options_add_mount_words(struct run_options *o, const char *words)
{
	char *all = mem_printf("%s%s,", o->mount_options, words);

	free(o->mount_options);
	o->mount_options = all;
}

static int options_check_mount_words(struct run_options *o, struct err *err)
{
	const bool is_web = strncmp(o->ufs, "http", 4) == 0 ||
			    strncmp(o->ufs, "hf:", 3) == 0 ||
			    strncmp(o->ufs, "webdav", 6) == 0;
	struct fuse_mount m = { .words = mem_str(""), .fd = -1 };
	int rv;

	if (!is_web && !strstr(o->mount_options, ",ro,") &&
	    !strstr(o->mount_options, ",dataset,"))
		options_add_mount_words(o, "writable");
	rv = fuse_mount_options(&m, o->mount_options, err);
	o->writable = fuse_mount_is_writable(&m);
	fuse_mount_close(&m);
	return rv;
}

static int options_take_ufs_option(struct run_options *o, char *option,
				   struct err *err)
{
	char *equals = strchr(option, '=');

	if (!equals || strchr(option, '\n'))
		return err_set(err, -EINVAL,
			       "--option requires KEY=VALUE, on one line");
	run_words_add(&o->ufs_options, "%s", option);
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

static int options_take(struct run_options *o, int letter, char *value,
			struct err *err)
{
	switch (letter) {
	case OPT_UFS:
		if (o->ufs)
			return err_set(err, -EINVAL, "give --ufs only once");
		o->ufs = value;
		break;
	case OPT_OPTION:
		return options_take_ufs_option(o, value, err);
	case OPT_OPTION_FILE:
		run_words_add(&o->option_files, "%s", value);
		break;
	case 'o':
		options_add_mount_words(o, value);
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
	case OPT_RANK:
		o->launcher.rank = value;
		break;
	case OPT_SIZE:
		o->launcher.size = value;
		break;
	case OPT_JOB:
		o->launcher.job = value;
		break;
	case OPT_MEETING_DIR:
		o->launcher.meeting_dir = value;
		break;
	case OPT_TIMEOUT:
		return options_take_time(value, &o->launcher.timeout_ms, err);
	case OPT_LINGER:
		return options_take_time(value, &o->linger_ms, err);
	case 'q':
		o->quiet = true;
		break;
	case OPT_HELP:
		o->help = true;
	}
	return 0;
}

int run_options_parse(struct run_options *o, int argc, char **argv,
		      struct err *err)
{
	struct option longs[ARRAY_SIZE(flags)] = { { 0 } };
	char letters[8] = "-:";
	const char *point = NULL;
	int letter, rv = 0;

	*o = (struct run_options){ .mount_options = mem_str(","),
				   .launcher.timeout_ms = 300000,
				   .persist_ms = 60000,
				   .linger_ms = 10000 };
	cli_add_flags(flags, letters, longs);
	while (!rv && !o->help &&
	       (letter = getopt_long(argc, argv, letters, longs, NULL)) >= 0) {
		if (letter == '?' && optopt > 0 && optopt <= '~' &&
		    !strchr(letters, optopt))
			return err_set(err, -EINVAL, "-%c: no such option",
				       optopt);
		if (letter == '?' || letter == ':' || (letter == 1 && point))
			return err_set(err, -EINVAL, "%s: %s", argv[optind - 1],
				       letter == 1 ? "put -- before the command"
				       : letter == '?' ? "no such option"
						       : "a value is required");
		if (letter == 1)
			point = optarg;
		else
			rv = options_take(o, letter, optarg, err);
	}
	if (rv || o->help)
		return rv;
	if (!o->ufs || !point || !*point || optind == argc)
		return err_set(err, -EINVAL, "expected %s", run_usage.synopsis);
	o->command = argv + optind;
	rv = options_resolve_mountpoint(o, point, err);
	if (!rv)
		rv = options_resolve_ufs(o, err);
	return rv ? rv : options_check_mount_words(o, err);
}
