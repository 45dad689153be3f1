/* One row a command, one table of options a row that has any. */

#include "cli/commands.h"
#include "base/distance.h"
#include "cli/process.h"

#include <limits.h>
#include <string.h>

#define WHERE \
	"In writable mounts, and in the cache alone above and beside mounts."

#define BY_JOB                                                                \
	"A job of the master, for which workers move the bytes: it goes on "  \
	"if "                                                                 \
	"this command is interrupted, and under another leader. Owner, mode " \
	"and "                                                                \
	"time are kept."

#define COPYING                                                                \
	"Into TO, if that is a directory; of FROM/. the content is copied. A " \
	"file gets its name when it is whole, and links stay links. The "      \
	"status "                                                              \
	"is 3 if only a part was copied."

#define BELOW                                                             \
	"It holds for all that lies below, also for what appears later; " \
	"what is said of a nearer path counts."

const struct cli_flag cli_common[] = {
	{ OPT_MASTER, "master", "ADDRESS[,ADDRESS...]", "ask these masters" },
	{ OPT_STATE, "state", "DIR", "the cluster with this state directory" },
	{ OPT_CONFIG, "config", "FILE", "a configuration file" },
	{ OPT_JSON, "json", NULL, "print one JSON value" },
	{ OPT_HELP, "help", NULL, "show this help" },
	{ 0 },
};

static const struct cli_flag mount_flags[] = {
	{ 'o', "option", "KEY=VALUE", "an option of the storage" },
	{ 'f', "option-file", "FILE", "options, KEY=VALUE a line; - is stdin" },
	{ 'n', "no-check", NULL, "do not list the storage first" },
	{ 'k', "keep", NULL,
	  "if it is mounted there, a storage that is away is a warning" },
	{ OPT_WRITABLE, "writable", NULL, "the storage takes writes" },
	{ 'r', "readonly", NULL, "it takes none, which is the default" },
	{ OPT_WRITE_TYPE, "write-type", WRITE_TYPES,
	  "how files are written there, instead of async_through" },
	{ OPT_REPLACE, "replace", NULL,
	  "detach what else is mounted there, with what is cached of it" },
	{ 0 },
};

static const struct cli_flag update_mount_flags[] = {
	{ 'o', "option", "KEY=VALUE", "set this option of the storage" },
	{ 'f', "option-file", "FILE", "options, KEY=VALUE a line; - is stdin" },
	{ 'u', "unset", "KEY", "this option goes" },
	{ OPT_REPLACE, "replace", NULL, "all options that are not given go" },
	{ 'n', "no-check", NULL, "do not list the storage first" },
	{ OPT_WRITABLE, "writable", NULL,
	  "the storage takes writes from now on" },
	{ 'r', "readonly", NULL, "it takes no more" },
	{ OPT_WRITE_TYPE, "write-type", WRITE_TYPES,
	  "how files are written there" },
	{ 0 },
};

static const struct cli_flag unmount_flags[] = {
	{ 'f', "force", NULL, "give up what is not persisted, without asking" },
	{ 0 },
};

static const struct cli_flag stop_flags[] = {
	{ 'p', "persist", NULL,
	  "wait until everything is persisted, must_cache files too, or fail; "
	  "on a master's node, that of the whole cluster" },
	{ 't', "timeout", "TIME",
	  "with --persist: fail after this time, such as 90s, 30m or 12h" },
	{ 0 },
};

static const struct cli_flag persist_flags[] = {
	{ 't', "timeout", "TIME",
	  "wait no longer than 90s, 30m, 12h, or so many milliseconds" },
	{ 'p', "parallelism", "N", "taken for scripts" },
	{ 'w', "wait", "TIME", "taken for scripts" },
	{ 0 },
};

/* copyToLocal takes all but the first. */
static const struct cli_flag copy_flags[] = {
	{ OPT_WRITE_TYPE, "write-type", WRITE_TYPES,
	  "how the copies are written, instead of as their path says" },
	{ 'R', "recursive", NULL,
	  "also directories; only cp needs to be told" },
	{ 'r', NULL, NULL, "the same" },
	{ 'f', "force", NULL, "replace files that are there" },
	{ 'p', "preserve", NULL, "keep owner, group, mode and time" },
	{ 't', "thread", "N", "so many files at a time instead of 16" },
	{ OPT_BUFFER_SIZE, "buffersize", "BYTES", "taken for scripts" },
	{ 0 },
};

static const struct cli_flag backup_flags[] = {
	{ 'f', "force", NULL, "replace a file that is there" },
	{ 0 },
};

static const struct cli_flag check_flags[] = {
	{ 'r', "repair", NULL, "learn what under-storage has" },
	{ 0 },
};

static const struct cli_flag ls_flags[] = {
	{ 'l', NULL, NULL, "long form (the default)" },
	{ 'R', "recursive", NULL, "also what is below" },
	{ 'h', "human", NULL, "sizes for people" },
	{ 'f', "refresh", NULL, "ask under-storage again" },
	{ 'p', "pinned", NULL, "only what is pinned" },
	{ 'd', "directory", NULL,
	  "directories themselves, not what is in them" },
	{ 'r', "reverse", NULL, "in the opposite order" },
	{ OPT_SORT, "sort", "path|size|lastModificationTime|inMemoryPercentage",
	  "each directory's entries in this order" },
	{ 0 },
};

static const struct cli_flag free_flags[] = {
	{ 'f', "force", NULL, "also what is pinned" },
	{ 0 },
};

static const struct cli_flag ttl_flags[] = {
	{ 'a', "action", "free|delete",
	  "delete: entries that exist in the cache only go too" },
	{ 0 },
};

static const struct cli_flag replication_flags[] = {
	{ 'R', "recursive", NULL, "it always is; taken for scripts" },
	{ OPT_MIN, "min", "N", "keep at least so many copies" },
	{ OPT_MAX, "max", "N",
	  "and at most so many; 0: never cache it, -1: any number" },
	{ 0 },
};

static const struct cli_flag stat_flags[] = {
	{ 'f', "format", "TEXT", "only this, with values for % and a letter" },
	{ 0 },
};

static const struct cli_flag du_flags[] = {
	{ 'h', "human", NULL, "sizes for people" },
	{ 's', "summary", NULL, "one line an argument, as without it" },
	{ 0 },
};

static const struct cli_flag human_flags[] = {
	{ 'h', "human", NULL, "sizes for people" },
	{ 0 },
};

static const struct cli_flag decommission_flags[] = {
	{ 'n', "no-wait", NULL, "begin it, and do not wait for its end" },
	{ 0 },
};

static const struct cli_flag rebalance_flags[] = {
	{ 'r', "rate", "BYTES",
	  "so many bytes a second instead of 100M; K, M, G and T are units" },
	{ 's', "stop", NULL, "move no more" },
	{ 'n', "no-wait", NULL, "begin it, and do not wait for its end" },
	{ 0 },
};

static const struct cli_flag scrub_flags[] = {
	{ 't', "target", "worker[:ID]", "only this worker" },
	{ 'r', "rate", "BYTES",
	  "so many bytes a second and directory instead of worker.scrub-rate; "
	  "K, M, G and T are units" },
	{ 0 },
};

static const struct cli_flag end_flags[] = {
	{ 'c', "bytes", "N",
	  "so many bytes instead of 1K; K, M, G and T are units" },
	{ 0 },
};

static const struct cli_flag test_flags[] = {
	{ 'd', NULL, NULL, "it is a directory" },
	{ 'e', NULL, NULL, "it exists" },
	{ 'f', NULL, NULL, "it is a file" },
	{ 's', NULL, NULL, "it is not empty: has bytes, or entries" },
	{ 'z', NULL, NULL, "it is a file of no bytes" },
	{ 0 },
};

static const struct cli_flag checksum_flags[] = {
	{ 'a', "algorithm", "md5|sha256|crc32c", "instead of md5" },
	{ 0 },
};

static const struct cli_flag mkdir_flags[] = {
	{ 'p', "parents", NULL,
	  "make what lacks above it; one that is there is no failure" },
	{ 0 },
};

static const struct cli_flag rm_flags[] = {
	{ 'R', "recursive", NULL, "also directories, with all that is below" },
	{ 'r', NULL, NULL, "the same" },
	{ 'f', "force", NULL, "do not ask; what is not there is no failure" },
	{ OPT_CACHE_ONLY, "cache-only", NULL,
	  "the storage keeps what it has, which is found again" },
	{ OPT_ALLUXIO_ONLY, "alluxioOnly", NULL, "the same" },
	{ 'U', NULL, NULL, "taken for scripts" },
	{ 0 },
};

static const struct cli_flag mv_flags[] = {
	{ OPT_WRITE_TYPE, "write-type", WRITE_TYPES,
	  "how copies in another mount are written" },
	{ 'f', "force", NULL, "do not ask before files leave all storages" },
	{ 0 },
};

static const struct cli_flag distributed_mv_flags[] = {
	{ OPT_WRITE_TYPE, "write-type", WRITE_TYPES,
	  "how copies in another mount are written" },
	{ 'f', "force", NULL, "do not ask before files leave all storages" },
	{ 's', "async", NULL, "return when the job is accepted" },
	{ 0 },
};

static const struct cli_flag distributed_cp_flags[] = {
	{ OPT_WRITE_TYPE, "write-type", WRITE_TYPES,
	  "how the copies are written, instead of as their path says" },
	{ 'f', "force", NULL, "replace files that are there" },
	{ OPT_OVERWRITE, "overwrite", "true|false", "true is the same" },
	{ 's', "async", NULL, "return when the job is accepted" },
	{ OPT_ACTIVE_JOBS, "active-jobs", "N", "taken for scripts" },
	{ OPT_BATCH_SIZE, "batch-size", "N", "taken for scripts" },
	{ 0 },
};

static const struct cli_flag job_status_flags[] = {
	{ OPT_STOP, "stop", NULL, "end it first" },
	{ 0 },
};

static const struct cli_flag recursive_flags[] = {
	{ 'R', "recursive", NULL, "also what is below" },
	{ 0 },
};

static const struct cli_flag sync_flags[] = {
	{ 'p', "progress", NULL, "say how far it is until it ends" },
	{ 0 },
};

static const struct cli_flag load_flags[] = {
	{ 's', "submit", NULL, "return when the job is accepted" },
	{ 'p', "progress", NULL, "how far the last load of it is" },
	{ OPT_STOP, "stop", NULL, "end the load of it that runs" },
	{ 'i', "index", "FILE",
	  "load the paths in FILE, one a line; - is stdin" },
	{ 'v', "verify", NULL,
	  "then read all from disk and compare it with its checksums" },
	{ OPT_REPLICATION, "replication", "N",
	  "so many copies of each block, on as many workers" },
	{ OPT_HOSTS, "hosts", "HOST[,HOST...]",
	  "only workers on these hosts cache it; names or addresses" },
	{ OPT_HOST_FILE, "host-file", "FILE", "the same, a host a line" },
	{ OPT_EXCLUDED_HOSTS, "excluded-hosts", "HOST[,HOST...]",
	  "workers on these hosts do not" },
	{ OPT_EXCLUDED_HOST_FILE, "excluded-host-file", "FILE",
	  "the same, a host a line" },
	{ OPT_BANDWIDTH, "bandwidth", "BYTES",
	  "each worker fetches so many a second at most, and does not yield "
	  "to readers; K, M, G and T are units" },
	{ OPT_PARTIAL_LISTING, "partial-listing", NULL,
	  "begin before all files are found; how many there are is then known "
	  "late" },
	{ OPT_METADATA_ONLY, "metadata-only", NULL,
	  "learn names and attributes, and cache nothing" },
	{ OPT_FORMAT, "format", "TEXT|JSON", "of --progress, as in Alluxio" },
	{ OPT_VERBOSE, "verbose", NULL, "taken for scripts" },
	{ 0 },
};

static const struct cli_flag prefetch_flags[] = {
	{ 'l', "list", "FILE", "the paths, one a line; - is stdin" },
	{ 0 },
};

static const struct cli_flag config_flags[] = {
	{ 'e', "explain", NULL, "every key with its help" },
	{ 's', "set", "KEY=VALUE", "as given to a role" },
	{ 't', "target", "PROCESS", "that of one of " PROCESS_TARGETS },
	{ 0 },
};

static const struct cli_flag journal_flags[] = {
	{ 'a', "after", "INDEX", "only entries after this one" },
	{ 0 },
};

static const struct cli_flag log_level_flags[] = {
	{ 'n', "logName", "MODULE",
	  "of this module alone: rpc, s3, store, ..." },
	{ 't', "target", "PROCESS", "one of " PROCESS_TARGETS },
	{ 'l', "level", "error|warn|info|debug", "log this and what is above" },
	{ 0 },
};

static const struct cli_flag logs_flags[] = {
	{ 't', "target", "PROCESS", "one of " PROCESS_TARGETS },
	{ 'n', "lines", "N", "of each, 20 if not given" },
	{ 0 },
};

static const struct cli_flag target_flags[] = {
	{ 't', "target", "PROCESS", "one of " PROCESS_TARGETS },
	{ 0 },
};

static const struct cli_flag top_flags[] = {
	{ 'i', "interval", "SECONDS", "from one to the next, 2 if not given" },
	{ 'n', "count", "N", "end after so many" },
	{ 'l', "lines", "N", "of the busiest paths, 10 if not given" },
	{ 0 },
};

static const struct cli_flag none[] = { { 0 } };

static const struct cli_flag user_flags[] = {
	{ 'u', "uid", "NUMBER", "who owns what it makes; 0 may use all files" },
	{ 'g', "gid", "GROUP", "its group, by number or by name on this host" },
	{ 'G', "groups", "GROUP,...", "further groups" },
	{ 'r', "rights", "RIGHT,...", "of read, write and admin; or none" },
	{ 'k', "keys", "FILE",
	  "access_key=... and secret_key=..., a line each; - is stdin" },
	{ 0 },
};

const struct cli_command cli_commands[] = {
	/* group, name, synopsis, summary, details, options, arguments,
	 * function */
	{ "fs", "cat", "PATH...", "print files", NULL, none, 1, INT_MAX,
	  cmd_cat },
	{ "fs", "checkConsistency", "PATH",
	  "compare what is known with under-storage",
	  "Of the path and all that is known below it: prints what differs, is "
	  "missing or is new there. The status is 1 if anything is, unless it "
	  "was repaired.",
	  check_flags, 1, 1, cmd_check_consistency },
	{ "fs", "checksum", "PATH...", "a checksum of the content of files",
	  "Read through the cache. Of several files each line ends with the "
	  "path.",
	  checksum_flags, 1, INT_MAX, cmd_checksum },
	{ "fs", "chmod", "MODE PATH...", "change permissions",
	  "MODE is octal. " WHERE, recursive_flags, 2, INT_MAX, cmd_chmod },
	{ "fs", "chown", "[OWNER][:GROUP] PATH...", "change owner or group",
	  "Names of this machine, or numbers. " WHERE, recursive_flags, 2,
	  INT_MAX, cmd_chown },
	{ "fs", "copyFromLocal", "FROM... TO",
	  "copy files and directories of this machine", COPYING, copy_flags, 2,
	  INT_MAX, cmd_copy_from_local },
	{ "fs", "copyToLocal", "FROM... TO",
	  "copy files and directories to this machine", COPYING, copy_flags + 1,
	  2, INT_MAX, cmd_copy_to_local },
	{ "fs", "count", "PATH...", "how many files, directories and bytes",
	  "Of all that is below; the directory itself is not counted.",
	  human_flags, 1, INT_MAX, cmd_count },
	{ "fs", "cp", "FROM... TO", "copy files and directories",
	  "Within a mount or across mounts; file:///PATH is a path of this "
	  "machine. " COPYING,
	  copy_flags, 2, INT_MAX, cmd_cp },
	{ "fs", "distributedCp", "FROM TO",
	  "have the workers copy files and directories",
	  "Into TO, if that is a directory; of FROM/. the content is "
	  "copied. " BY_JOB,
	  distributed_cp_flags, 2, 2, cmd_distributed_cp },
	{ "fs", "distributedLoad", "[PATH]", "the same as load", NULL,
	  load_flags, 0, 1, cmd_load },
	{ "fs", "distributedMv", "FROM TO",
	  "have the workers move files to another mount", "As mv. " BY_JOB,
	  distributed_mv_flags, 2, 2, cmd_distributed_mv },
	{ "fs", "du", "PATH...", "how much there is, and how much is cached",
	  NULL, du_flags, 1, INT_MAX, cmd_du },
	{ "fs", "explain", "PATH", "where the bytes of a file are, and why",
	  "For each worker that is alive: how many bytes of the file and of "
	  "each of its blocks it has, and why the last open was a hit or a "
	  "miss.",
	  none, 1, 1, cmd_explain },
	{ "fs", "free", "PATH...", "drop what is cached",
	  "Directories with all that is below. Under-storage and names stay as "
	  "they are.",
	  free_flags, 1, INT_MAX, cmd_free },
	{ "fs", "getCapacityBytes", "", "the room of all workers",
	  "Of those that are alive.", none, 0, 0, cmd_capacity },
	{ "fs", "getCmdStatus", "JOB", "how far a job of the master is", NULL,
	  job_status_flags, 1, 1, cmd_job_status },
	{ "fs", "getUsedBytes", "", "how much of it is used",
	  "Of the workers that are alive.", none, 0, 0, cmd_used },
	{ "fs", "head", "PATH...", "print the first bytes of files", NULL,
	  end_flags, 1, INT_MAX, cmd_head },
	{ "fs", "help", "[COMMAND]", "show the commands, or one", NULL, none, 0,
	  1, cmd_help },
	{ "fs", "leader", "", "which master leads", NULL, none, 0, 0,
	  cmd_leader },
	{ "fs", "load", "[PATH]", "cache all that is below a path",
	  "A job of the master: it goes on if this command is interrupted, "
	  "and after a restart. It ends well only when every file was found "
	  "complete in the cache. The failure rate of --progress is that of "
	  "files.",
	  load_flags, 0, 1, cmd_load },
	{ "fs", "loadMetadata", "PATH", "look at under-storage again", NULL,
	  recursive_flags, 1, 1, cmd_load_metadata },
	{ "fs", "location", "PATH", "which workers have a file", NULL, none, 1,
	  1, cmd_location },
	{ "fs", "ls", "PATH...", "list directories",
	  "Columns: mode, owner, group, bytes, whether the storage has it "
	  "(PERSISTED, "
	  "TO_BE_PERSISTED, NOT_PERSISTED, or LOST while no worker has it "
	  "either), time of the last "
	  "change, how much is cached or DIR, path.",
	  ls_flags, 1, INT_MAX, cmd_ls },
	{ "fs", "masterInfo", "", "which master leads, and which there are",
	  NULL, none, 0, 0, cmd_master_info },
	{ "fs", "mkdir", "PATH...", "make directories", WHERE, mkdir_flags, 1,
	  INT_MAX, cmd_mkdir },
	{ "fs", "mount", "[PATH URI]",
	  "attach under-storage; without arguments, what is attached",
	  "The same URI again at the same path only changes the options, and "
	  "never whether it is writable. Keys "
	  "are stored and sent encrypted, and shown as ******. Options are "
	  "those of the storage, see UNDER-STORAGES in acached(1), and uid=, "
	  "gid= and umask= (octal): how files appear.",
	  mount_flags, 0, 2, cmd_mount },
	{ "fs", "mv", "FROM TO", "move or rename a file or a directory",
	  "Into TO, if that is a directory. Nothing is replaced. "
	  "Across mounts all is copied first, and the source goes when the "
	  "other storage has it.",
	  mv_flags, 2, 2, cmd_mv },
	{ "fs", "persist", "PATH...",
	  "wait until under-storage has what was written",
	  "Of all that lies below the path, also what was written as "
	  "must_cache. "
	  "It shows how much is left and what holds it up. Entries that the "
	  "storage cannot hold are named, and the status stays 0. Persisting "
	  "goes on "
	  "if this command is interrupted or its time is up.",
	  persist_flags, 1, INT_MAX, cmd_persist },
	{ "fs", "pin", "PATH [TIER...]", "keep in the cache what is cached",
	  "It is not evicted, and fs free refuses it. With TIER (memory, ssd, "
	  "hdd) it is kept on these. " BELOW,
	  none, 1, 4, cmd_pin },
	{ "fs", "prefetch", "[MOUNTPOINT]", "say what will be read, in order",
	  "For a program that reads files below MOUNTPOINT, without which the "
	  "first path or the working directory says where: each file is "
	  "fetched a little before its turn. The paths are relative to the "
	  "mountpoint, or absolute. It ends when the last one was read; if it "
	  "is interrupted, the list is forgotten.",
	  prefetch_flags, 0, 1, cmd_prefetch },
	{ "fs", "rm", "PATH...", "remove files and directories",
	  "From their storage too, which must be writable. It asks before it "
	  "removes "
	  "what is not persisted, and before it empties / or a mount point; "
	  "without a "
	  "terminal that needs --force.",
	  rm_flags, 1, INT_MAX, cmd_rm },
	{ "fs", "setQuota", "PATH SIZE", "how much cache a directory may use",
	  "Of all workers together; none ends it. K, M, G and T are units.",
	  none, 2, 2, cmd_set_quota },
	{ "fs", "setReplication", "PATH", "how many copies there are", BELOW,
	  replication_flags, 1, 1, cmd_set_replication },
	{ "fs", "setTtl", "PATH TIME", "drop what is cached at a time",
	  "TIME from now on: 90s, 30m, 12h, 7d, or a number of milliseconds. "
	  "Names and under-storage stay as they are. " BELOW,
	  ttl_flags, 2, 2, cmd_set_ttl },
	{ "fs", "setWriteType", "PATH TYPE",
	  "when what is written reaches the storage",
	  "async_through: close returns when workers have it on their disks, "
	  "and "
	  "the storage follows. cache_through: when the storage has it. "
	  "through: "
	  "the same, and it is not cached. must_cache: it stays with the "
	  "workers "
	  "until fs persist. " BELOW,
	  none, 2, 2, cmd_set_write_type },
	{ "fs", "stat", "PATH", "what is known of a file",
	  "First as Alluxio printed it, in so far as it is known here, "
	  "then for people. With --format each of %N (name), %z (bytes), %u, "
	  "%g "
	  "(owner, group), %y, %Y (last change, UTC, and in ms), %b (blocks) "
	  "and %i (id) in TEXT is replaced.",
	  stat_flags, 1, 1, cmd_stat },
	{ "fs", "syncMetadata", "PATH",
	  "compare all that is below a path with under-storage",
	  "What is new appears, of what has changed or is gone the cached "
	  "bytes "
	  "are dropped. A job of the master: it goes on if this command is "
	  "interrupted, and after a restart.",
	  sync_flags, 1, 1, cmd_sync_metadata },
	{ "fs", "tail", "PATH...", "print the last bytes of files", NULL,
	  end_flags, 1, INT_MAX, cmd_tail },
	{ "fs", "test", "PATH", "a question about a path, for scripts",
	  "The status is 0 for yes, 1 for no, and 3 if that could not be found "
	  "out.",
	  test_flags, 1, 1, cmd_test },
	{ "fs", "touch", "PATH...", "make empty files", WHERE, none, 1, INT_MAX,
	  cmd_touch },
	{ "fs", "unmount", "PATH", "detach under-storage",
	  "What was cached of it goes; under-storage stays as it is. "
	  "If there are changes that are not persisted, it asks.",
	  unmount_flags, 1, 1, cmd_unmount },
	{ "fs", "unpin", "PATH", "let it be evicted again", NULL, none, 1, 1,
	  cmd_unpin },
	{ "fs", "unsetTtl", "PATH", "what is cached has no end", NULL, none, 1,
	  1, cmd_unset_ttl },
	{ "fs", "unsetWriteType", "PATH",
	  "write it as what it lies in is written", NULL, none, 1, 1,
	  cmd_unset_write_type },
	{ "fs", "updateMount", "PATH", "change the options of a mount",
	  "What is known and cached stays. Options that are not named stay as "
	  "they are. One key is listed with the new options first, and if that "
	  "fails nothing has changed.",
	  update_mount_flags, 1, 1, cmd_update_mount },
	{ "admin", "backup", "DEST", "save what the masters know",
	  "Saves the mounts, with keys that stay encrypted, and all known "
	  "names to a file on this machine. If DEST is a directory, the file "
	  "is named after the cluster and the time; - is standard output. "
	  "`acached --role=master --restore FILE` begins a new cluster with "
	  "it, and needs the same cluster key.",
	  backup_flags, 1, 1, cmd_backup },
	{ "admin", "config", "", "the configuration that holds",
	  "Each key with its value and where that comes from: as a start would "
	  "find it now, "
	  "or with --target as a process that runs has it.",
	  config_flags, 0, 0, cmd_config },
	{ "admin", "decommission", "WORKER",
	  "have others take what a worker has cached",
	  "WORKER is the id that admin report shows. It gets no new blocks "
	  "from "
	  "now on, and what only it has is copied to others; how much is left "
	  "is printed. Then it can be stopped and nothing has to come from the "
	  "storage again. Readers notice nothing. Status 3 if the others have "
	  "no room.",
	  decommission_flags, 1, 1, cmd_decommission },
	{ "admin", "doctor", "", "look for what is wrong on this machine",
	  "Each finding says how to mend it. 1 if there is a problem.", none, 0,
	  0, cmd_doctor },
	{ "admin", "fsck", "", "check the tree and what the workers hold",
	  "Looks at the tree and the checkpoints of the master, whether all "
	  "masters have the same tree, at each worker's index and whether its "
	  "backing files are there, and whether the master and the workers "
	  "agree on what is held. It reads no cached bytes (that is scrub) and "
	  "changes nothing, but a checkpoint that is damaged is made anew. The "
	  "exit status is 0 if nothing is wrong, 1 if something is, 3 if a "
	  "process could not be asked.",
	  none, 0, 0, cmd_fsck },
	{ "admin", "help", "[COMMAND]", "show the commands, or one", NULL, none,
	  0, 1, cmd_help },
	{ "admin", "journal", "dump", "the journal, a line a record", NULL,
	  journal_flags, 1, 1, cmd_journal },
	{ "admin", "logLevel", "", "what each process logs, and change it",
	  "Without --level it only shows. Without --target it is about the "
	  "master, every worker that is alive, and the mountpoints whose state "
	  "directory is on this machine. A change lasts until the process "
	  "ends; for good, set log.level.",
	  log_level_flags, 0, 0, cmd_log_level },
	{ "admin", "logs", "", "the last lines that each process has logged",
	  "A process keeps the last 128 KiB of its log in memory, wherever "
	  "else that goes.",
	  logs_flags, 0, 0, cmd_logs },
	{ "admin", "metrics", "[NAME]", "the numbers that each process counts",
	  "In the text format of Prometheus, with a line \"# process\" before "
	  "each; of those whose name begins with NAME, if it is given.",
	  target_flags, 0, 1, cmd_metrics },
	{ "admin", "quorum", "[info|add|remove|transfer] [MASTER]",
	  "the masters, and which of them leads",
	  "info, the default, shows each master: whether it leads, follows, or "
	  "joins, which is before it has all of the journal and votes; how "
	  "many entries it is behind; and when it was last heard. add takes "
	  "the address of a master that runs; one that is started with --join "
	  "needs no add. remove takes the address or the id of one that is to "
	  "go, and refuses if too few would be left that answer. transfer has "
	  "another master lead, that one if it is named.",
	  none, 0, 2, cmd_quorum },
	{ "admin", "rebalance", "", "move what is cached to where it belongs",
	  "After workers have joined, what they should have goes to them when "
	  "it is read next. This moves it now, from worker to worker.",
	  rebalance_flags, 0, 0, cmd_rebalance },
	{ "admin", "recommission", "WORKER",
	  "let a decommissioned worker cache again", NULL, none, 1, 1,
	  cmd_recommission },
	{ "admin", "report", "", "the state of the cluster", NULL, none, 0, 0,
	  cmd_report },
	{ "admin", "scrub", "[start|status]",
	  "look for cached bytes that are not what they were",
	  "status, the default, prints how far each worker has come; start "
	  "begins where no scrub is under way: all that is cached is read from "
	  "the disks and compared with its checksums. What is damaged is "
	  "dropped, named in the worker's log, counted, and fetched again when "
	  "it is read.",
	  scrub_flags, 0, 1, cmd_scrub },
	{ "admin", "status", "[DIR|MOUNTPOINT]",
	  "what runs on this machine, and since when",
	  "Also as `acached status`. Of each state directory: its roles and "
	  "mountpoints, and how many opens found all cached. DIR is a state "
	  "directory; without it, and without --state or state.dir, all are "
	  "shown. The status is 0 if all of it answers, 1 if nothing runs, 3 "
	  "if a mountpoint is dead or something does not answer.",
	  none, 0, 1, cmd_status },
	{ "admin", "stop", "[DIR|MOUNTPOINT]",
	  "end what runs in a state directory, or one mountpoint",
	  "Also as `acached stop`. It returns when all has ended, mountpoints "
	  "first, and what is cached stays. Without an argument it is the "
	  "state "
	  "directory of --state or state.dir, the default one, or the only one "
	  "in which something of yours runs. A mountpoint whose command runs "
	  "the master or a worker too ends with its whole state directory. "
	  "A worker first persists the files that no other worker has, for up "
	  "to worker.stop-timeout. "
	  "It says how much of the cluster is not persisted yet. That nothing "
	  "runs is no failure.",
	  stop_flags, 0, 1, cmd_stop },
	{ "admin", "top", "",
	  "what is read right now, from where, and which files",
	  "A screen at a terminal, which q ends, else a line each time, with "
	  "--json an "
	  "object: "
	  "reads by source, the share of opens that found all cached, requests "
	  "to S3, and the files that were opened most in the last minute. "
	  "Reads "
	  "and opens are those of the mountpoints on this machine, or, if it "
	  "has none, those that workers saw; with --json they are counts of "
	  "the "
	  "interval. What the kernel has in memory is nobody's to count.",
	  top_flags, 0, 0, cmd_top },
	{ "admin", "upgrade", "[status|finalize]",
	  "show or finalize the upgrade of the masters' format",
	  "Upgraded masters keep writing the format of the previous release, "
	  "so that you can roll back. status, the default, shows whether that "
	  "is still possible. finalize switches to the new format, which "
	  "enables conflict detection and cannot be undone; it fails unless "
	  "all masters run this release.",
	  none, 0, 1, cmd_upgrade },
	{ "admin", "user", "[list|add|set|rotate|remove] [NAME]",
	  "who may use S3, WebHDFS and the web UI",
	  "add prints an access key and its secret, once. The new user may "
	  "read and write, and has the uid and gid of the account of that "
	  "name on this host, else a number of its own. set changes what is "
	  "given. rotate makes new keys, and ends the old ones and all "
	  "delegation tokens. Secrets are stored and sent encrypted. All of "
	  "this needs the cluster key.",
	  user_flags, 0, 2, cmd_user },
	{ 0 },
};

const struct cli_command *cli_find(const char *group, const char *name)
{
	const struct cli_command *c;

	for (c = cli_commands; c->group; c++)
		if (strcmp(c->group, group) == 0 && strcmp(c->name, name) == 0)
			return c;
	return NULL;
}

const struct cli_command *cli_nearest(const char *group, const char *word)
{
	const struct cli_command *c, *best = NULL;
	/* Half of the letters may be wrong. */
	unsigned least = (unsigned)strlen(word) / 2 + 1, n;

	for (c = cli_commands; c->group; c++) {
		n = edit_distance(word, c->name);
		if (n < least && (!group || strcmp(c->group, group) == 0)) {
			best = c;
			least = n;
		}
	}
	return best || !group ? best : cli_nearest(NULL, word);
}
