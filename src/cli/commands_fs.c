/*
 * Defines the commands of `acached fs`: their options, their help texts and the
 * functions in cli/fs/ that run them.  `make doc` generates acached-fs(1) from
 * this table.
 */

#include <limits.h>

#include "cli/commands.h"

/* ---- text that several commands share ---- */

#define IGNORED "ignored; accepted for compatibility with Alluxio"

#define HUMAN_SIZES "print sizes with units, such as 1.50GB"

#define WHERE_WRITABLE "PATH must be on a writable mount or outside all mounts."

#define WHERE_CREATED                                                        \
	WHERE_WRITABLE " Entries outside all mounts have no storage. They "  \
		       "are never evicted, but their data is lost with the " \
		       "disks of the workers that hold it."

#define COPY_DESTINATION                                                      \
	"If TO is a directory, FROM is copied into it. Write FROM/. to copy " \
	"the contents of a directory instead of the directory itself."

#define COPY_GUARANTEES                                                     \
	"A copy appears under its name only when it is complete. Symbolic " \
	"links are copied as links unless you give -L, and the command "    \
	"warns of those that dangle at the destination."

#define RUNS_AS_JOB                                                           \
	"The master runs this as a background job, and the workers transfer " \
	"the data. The job continues if you interrupt this command or "       \
	"another master becomes the leader. Owner, mode and modification "    \
	"time are preserved."

#define POLICY_SCOPE                                                      \
	"This setting is a policy: it applies to everything below PATH, " \
	"including files that appear later. The policy on the most "      \
	"specific path wins."

#define WITHOUT_CLUSTER_ACCESS                                                \
	"If you lack the cluster key, give a local path below a mountpoint; " \
	"the command then works through that mountpoint."

#define EXIT_PATHS                                                          \
	"0 on success, 1 on failure, 2 on a usage error, 3 if the command " \
	"succeeded for only some of the files."

/* ---- options ---- */

static const struct cli_flag snapshot_mount_flags[] = {
	{ 'd', "digest", "DIGEST",
	  "refuse a manifest with any other digest; required if a user other "
	  "than you and root owns it or can write it" },
	{ 'm', "from", "SOURCE",
	  "read the files through the mount at the path SOURCE, or from the "
	  "storage with the URI SOURCE" },
	{ 'o', "option", "KEY=VALUE", "set a mount option; may be repeated" },
	{ 'f', "option-file", "FILE",
	  "read mount options from FILE, one KEY=VALUE per line; - is standard "
	  "input" },
	{ 0 },
};

static const struct cli_flag mount_flags[] = {
	{ 'o', "option", "KEY=VALUE", "set a mount option; may be repeated" },
	{ 'f', "option-file", "FILE",
	  "read mount options from FILE, one KEY=VALUE per line; - is standard "
	  "input" },
	{ 'n', "no-check", NULL,
	  "do not check first that the storage can be listed" },
	{ 'k', "keep", NULL,
	  "if URI is already mounted at PATH and the storage is unreachable, "
	  "warn instead of failing" },
	{ OPT_WRITABLE, "writable", NULL, "allow writes to the storage" },
	{ 'r', "readonly", NULL, "refuse writes to the storage (the default)" },
	{ OPT_WRITE_TYPE, "write-type", WRITE_TYPES,
	  "set the write type of the mount (default: async_through); see "
	  "setWriteType" },
	{ OPT_REPLACE, "replace", NULL,
	  "if another URI is mounted at PATH, unmount it and drop its cached "
	  "data; the new storage must not be empty" },
	{ 0 },
};

static const struct cli_flag update_mount_flags[] = {
	{ 'o', "option", "KEY=VALUE", "set a mount option; may be repeated" },
	{ 'f', "option-file", "FILE",
	  "read mount options from FILE, one KEY=VALUE per line; - is standard "
	  "input" },
	{ 'u', "unset", "KEY", "remove a mount option; may be repeated" },
	{ OPT_REPLACE, "replace", NULL,
	  "remove all mount options that this command does not set" },
	{ 'n', "no-check", NULL,
	  "do not check first that the storage can be listed" },
	{ OPT_WRITABLE, "writable", NULL, "allow writes to the storage" },
	{ 'r', "readonly", NULL, "refuse writes to the storage" },
	{ OPT_WRITE_TYPE, "write-type", WRITE_TYPES,
	  "set the write type of the mount; see setWriteType" },
	{ 0 },
};

static const struct cli_flag unmount_flags[] = {
	{ 'f', "force", NULL, "discard unpersisted changes without asking" },
	{ 0 },
};

static const struct cli_flag snapshot_create_flags[] = {
	{ 'f', "force", NULL, "replace MANIFEST if it exists" },
	{ 'p', "partial", NULL,
	  "go on without nested mounts and without changes that cannot be "
	  "persisted" },
	{ 't', "ufs-times", NULL,
	  "record the storage's times of files, and none of directories, so "
	  "that all clusters get the same digest" },
	{ 0 },
};

static const struct cli_flag snapshot_verify_flags[] = {
	{ 'm', "from", "MOUNT",
	  "list the storage through the mount at this path" },
	{ 'n', "no-read", NULL,
	  "only list the storage, which saves one request for each file" },
	{ 0 },
};

static const struct cli_flag persist_flags[] = {
	{ 's', "strict", NULL, "fail if anything is left unpersisted" },
	{ 'u', "unclosed", NULL,
	  "if PATH is a file whose writer has died without closing it, persist "
	  "it as it is" },
	{ 't', "timeout", "TIME",
	  "fail after TIME, such as 90s, 30m, 12h or a number of milliseconds "
	  "(default: no limit)" },
	{ 'r', "release", NULL,
	  "let removals below PATH proceed before earlier files are stored, to "
	  "make space in a full storage" },
	{ 'p', "parallelism", "N", IGNORED },
	{ 'w', "wait", "TIME", IGNORED },
	{ 0 },
};

/* copyToLocal takes all of these except the first. */
static const struct cli_flag copy_flags[] = {
	{ OPT_WRITE_TYPE, "write-type", WRITE_TYPES,
	  "write the copies with this write type (default: the write type of "
	  "the destination)" },
	{ 'R', "recursive", NULL,
	  "copy directories recursively; copyFromLocal and copyToLocal "
	  "always do" },
	{ 'r', NULL, NULL, "same as -R" },
	{ 'L', "dereference", NULL,
	  "copy the targets of symbolic links instead of the links; in the "
	  "namespace, only relative links can be followed" },
	{ 'f', "force", NULL, "overwrite existing files" },
	{ 'p', "preserve", NULL,
	  "preserve owner, group, mode and modification time" },
	{ 't', "thread", "N",
	  "copy N files in parallel (default: 16 large or 256 small ones)" },
	{ OPT_BUFFER_SIZE, "buffersize", "BYTES", IGNORED },
	{ 0 },
};

static const struct cli_flag check_flags[] = {
	{ 'r', "repair", NULL, "update the namespace to match the storage" },
	{ 0 },
};

static const struct cli_flag ls_flags[] = {
	{ 'l', NULL, NULL, "use the long format (the default)" },
	{ 'R', "recursive", NULL, "list subdirectories recursively" },
	{ 'h', "human", NULL, HUMAN_SIZES },
	{ 'f', "refresh", NULL, "reload the metadata from the storage first" },
	{ 'p', "pinned", NULL, "list only pinned entries" },
	{ 'd', "directory", NULL,
	  "list directories themselves, not their contents" },
	{ 'r', "reverse", NULL, "reverse the sort order" },
	{ OPT_SORT, "sort", "path|size|lastModificationTime|inMemoryPercentage",
	  "sort the entries of each directory by this field; "
	  "inMemoryPercentage is the cached share, on any tier" },
	{ 0 },
};

static const struct cli_flag free_flags[] = {
	{ 'f', "force", NULL, "also drop the data of pinned files" },
	{ 0 },
};

static const struct cli_flag ttl_flags[] = {
	{ 'a', "action", "free|delete",
	  "choose the action on expiry: free (the default) drops cached "
	  "data; delete also removes entries outside all mounts, unless they "
	  "hold written data" },
	{ 0 },
};

static const struct cli_flag replication_flags[] = {
	{ 'R', "recursive", NULL, "ignored; the policy is always recursive" },
	{ OPT_MIN, "min", "N", "keep at least N replicas" },
	{ OPT_MAX, "max", "N",
	  "keep at most N replicas; 0 disables caching, and -1 removes the "
	  "limit" },
	{ 0 },
};

static const struct cli_flag stat_flags[] = {
	{ 'f', "format", "TEXT",
	  "print only TEXT, with its % sequences expanded" },
	{ 0 },
};

static const struct cli_flag du_flags[] = {
	{ 'h', "human", NULL, HUMAN_SIZES },
	{ 's', "summary", NULL, "print one line per PATH (the default)" },
	{ 0 },
};

static const struct cli_flag count_flags[] = {
	{ 'h', "human", NULL, HUMAN_SIZES },
	{ 0 },
};

static const struct cli_flag head_tail_flags[] = {
	{ 'c', "bytes", "N",
	  "print N bytes (default: 1K); N may end in K, M, G or T" },
	{ 0 },
};

static const struct cli_flag test_flags[] = {
	{ 'd', NULL, NULL, "test whether PATH is a directory" },
	{ 'e', NULL, NULL, "test whether PATH exists" },
	{ 'f', NULL, NULL, "test whether PATH is a regular file" },
	{ 's', NULL, NULL,
	  "test whether PATH is a non-empty file or directory" },
	{ 'z', NULL, NULL, "test whether PATH is an empty file" },
	{ 0 },
};

static const struct cli_flag checksum_flags[] = {
	{ 'a', "algorithm", "md5|sha256|crc32c",
	  "use this algorithm (default: md5)" },
	{ 0 },
};

/* touch takes all of these except the first. */
static const struct cli_flag mkdir_flags[] = {
	{ 'p', "parents", NULL,
	  "create missing parent directories, and do not fail if PATH exists" },
	{ OPT_PERSIST, "persist", NULL, "wait until PATH is in the storage" },
	{ 0 },
};

static const struct cli_flag setfacl_flags[] = {
	{ 'm', "modify", "ENTRIES", "add these entries, or change them" },
	{ 'x', "remove", "ENTRIES",
	  "remove these entries; omit the permissions, as in user:alice" },
	{ OPT_SET, "set", "ENTRIES",
	  "replace the ACL; ENTRIES must include user::, group:: and other::" },
	{ 'b', "remove-all", NULL,
	  "remove all entries except user::, group:: and other::" },
	{ 'k', "remove-default", NULL, "remove the default ACL" },
	{ 'd', "default", NULL, "apply ENTRIES to the default ACL" },
	{ 'R', "recursive", NULL, "include everything below PATH" },
	{ 'f', "force", NULL,
	  "set the ACL even if a mountpoint would not enforce it" },
	{ 0 },
};

static const struct cli_flag recover_flags[] = {
	{ 'f', "force", NULL, "do not ask for confirmation" },
	{ 'n', "dry-run", NULL, "only list the changes" },
	{ 0 },
};

static const struct cli_flag rm_flags[] = {
	{ 'R', "recursive", NULL, "remove directories and their contents" },
	{ 'r', NULL, NULL, "same as -R" },
	{ 'f', "force", NULL,
	  "never ask for confirmation, and ignore paths that do not exist" },
	{ OPT_CACHE_ONLY, "cache-only", NULL,
	  "leave the storage unchanged; files that exist there reappear when "
	  "they are next looked up" },
	{ OPT_ALLUXIO_ONLY, "alluxioOnly", NULL, "same as --cache-only" },
	{ 'U', NULL, NULL, IGNORED },
	{ 0 },
};

static const struct cli_flag mv_flags[] = {
	{ OPT_WRITE_TYPE, "write-type", WRITE_TYPES,
	  "use this write type for files that move to another mount" },
	{ 'f', "force", NULL,
	  "do not ask before moving files to a path outside all mounts, "
	  "which deletes them from their storage and leaves them only on the "
	  "workers" },
	{ 0 },
};

static const struct cli_flag distributed_mv_flags[] = {
	{ OPT_WRITE_TYPE, "write-type", WRITE_TYPES,
	  "use this write type for files that move to another mount" },
	{ 'f', "force", NULL,
	  "do not ask before moving files to a path outside all mounts, "
	  "which deletes them from their storage and leaves them only on the "
	  "workers" },
	{ 's', "async", NULL, "submit the job and return without waiting" },
	{ 0 },
};

static const struct cli_flag distributed_cp_flags[] = {
	{ OPT_WRITE_TYPE, "write-type", WRITE_TYPES,
	  "write the copies with this write type (default: the write type of "
	  "the destination)" },
	{ 'f', "force", NULL, "overwrite existing files" },
	{ OPT_OVERWRITE, "overwrite", "true|false",
	  "same as --force, if true" },
	{ 's', "async", NULL, "submit the job and return without waiting" },
	{ OPT_ACTIVE_JOBS, "active-jobs", "N", IGNORED },
	{ OPT_BATCH_SIZE, "batch-size", "N", IGNORED },
	{ 0 },
};

static const struct cli_flag job_status_flags[] = {
	{ OPT_STOP, "stop", NULL, "cancel the job, then show its status" },
	{ 0 },
};

static const struct cli_flag recursive_flags[] = {
	{ 'R', "recursive", NULL, "include everything below PATH" },
	{ 0 },
};

static const struct cli_flag sync_flags[] = {
	{ 'p', "progress", NULL, "show progress while the job runs" },
	{ 0 },
};

static const struct cli_flag load_flags[] = {
	{ 's', "submit", NULL, "submit the job and return without waiting" },
	{ OPT_ASYNC, "async", NULL,
	  "like --submit, but print the job ID as Alluxio's distributedLoad "
	  "does" },
	{ 'p', "progress", NULL,
	  "show the progress of the latest load of PATH" },
	{ OPT_STOP, "stop", NULL, "cancel all running loads of PATH" },
	{ 'i', "index", "FILE",
	  "load the paths listed in FILE, one per line, instead of PATH; - is "
	  "standard input" },
	{ 'v', "verify", NULL,
	  "after loading, read the data back from the cache and verify its "
	  "checksums" },
	{ OPT_REPLICATION, "replication", "N",
	  "cache each block on N workers" },
	{ OPT_LOCAL, "local", NULL, "use only the workers on this host" },
	{ OPT_HOSTS, "hosts", "HOST[,HOST...]",
	  "use only the workers on these hosts, given by name or address" },
	{ OPT_HOST_FILE, "host-file", "FILE",
	  "read the hosts for --hosts from FILE, one per line" },
	{ OPT_EXCLUDED_HOSTS, "excluded-hosts", "HOST[,HOST...]",
	  "do not use the workers on these hosts" },
	{ OPT_EXCLUDED_HOST_FILE, "excluded-host-file", "FILE",
	  "read the hosts for --excluded-hosts from FILE, one per line" },
	{ OPT_BANDWIDTH, "bandwidth", "BYTES",
	  "limit each worker to BYTES per second, instead of giving priority "
	  "to readers; BYTES may end in K, M, G or T" },
	{ OPT_PARTIAL_LISTING, "partial-listing", NULL,
	  "start loading before the listing is complete; the total number of "
	  "files is then known only later" },
	{ OPT_METADATA_ONLY, "metadata-only", NULL,
	  "load only names and attributes, and cache no data" },
	{ OPT_NO_SYNC, "no-sync", NULL,
	  "do not list directories again whose entries are known" },
	{ OPT_FORMAT, "format", "TEXT|JSON",
	  "print the report of --progress as Alluxio does, in TEXT (the "
	  "default) or JSON" },
	{ OPT_VERBOSE, "verbose", NULL, IGNORED },
	{ 0 },
};

static const struct cli_flag prefetch_flags[] = {
	{ 'l', "list", "FILE",
	  "read the paths from FILE, one per line; - is standard input "
	  "(required)" },
	{ 0 },
};

/* ---- commands ---- */

const struct cli_command cli_fs_commands[] = {
	/* group, name, synopsis, summary, details, exit statuses, options,
	   minimum and maximum number of arguments, function */
	{ "fs", "cat", "PATH...", "print the contents of files",
	  "Reads each file through the cache and writes it to standard output.",
	  EXIT_PATHS, cli_no_flags, 1, INT_MAX, cmd_cat },
	{ "fs", "checkConsistency", "PATH",
	  "compare the namespace with the storage",
	  "Compares the cached metadata of PATH, and of all known entries "
	  "below it, with the storage. Prints each entry that differs, is "
	  "missing from the storage or is new there. Unpersisted files are not "
	  "compared. Nothing is changed unless you give --repair.",
	  "0 if nothing differs or the differences were repaired, 1 if "
	  "something differs or on failure, 2 on a usage error, 3 if some "
	  "directories could not be compared.",
	  check_flags, 1, 1, cmd_check_consistency },
	{ "fs", "checksum", "PATH...", "print the checksums of files",
	  "Reads each file through the cache and prints the checksum of its "
	  "contents. With more than one PATH, each line ends with the path.",
	  EXIT_PATHS, checksum_flags, 1, INT_MAX, cmd_checksum },
	{ "fs", "chgrp", "GROUP PATH...",
	  "change the group of files and directories",
	  "GROUP is a numeric ID, or a name that is looked up on this "
	  "host.\n" WHERE_WRITABLE,
	  EXIT_PATHS, recursive_flags, 2, INT_MAX, cmd_chgrp },
	{ "fs", "chmod", "MODE PATH...",
	  "change the permissions of files and directories",
	  "MODE is an octal number such as 755, or a symbolic mode such as u+x "
	  "or a=rX,u+w, as in chmod(1). Put -- before a mode that begins with "
	  "a minus sign.\n" WHERE_WRITABLE,
	  EXIT_PATHS, recursive_flags, 2, INT_MAX, cmd_chmod },
	{ "fs", "chown", "[OWNER][:GROUP] PATH...",
	  "change the owner or group of files and directories",
	  "OWNER and GROUP are numeric IDs, or names that are looked up on "
	  "this host.\n" WHERE_WRITABLE,
	  EXIT_PATHS, recursive_flags, 2, INT_MAX, cmd_chown },
	{ "fs", "copyFromLocal", "FROM... TO",
	  "copy local files and directories into the namespace",
	  "FROM is a path on this host, and TO is a path in the namespace. "
	  "Directories are copied recursively.\n" COPY_DESTINATION
	  " " COPY_GUARANTEES,
	  EXIT_PATHS, copy_flags, 2, INT_MAX, cmd_copy_from_local },
	{ "fs", "copyToLocal", "FROM... TO",
	  "copy files and directories from the namespace to this host",
	  "FROM is a path in the namespace, and TO is a path on this host. "
	  "Directories are copied recursively.\n" COPY_DESTINATION
	  " " COPY_GUARANTEES,
	  EXIT_PATHS, copy_flags + 1, 2, INT_MAX, cmd_copy_to_local },
	{ "fs", "count", "PATH...",
	  "count the files, directories and bytes below a path",
	  "Prints one line per PATH. The directory PATH itself is not counted.",
	  EXIT_PATHS, count_flags, 1, INT_MAX, cmd_count },
	{ "fs", "cp", "FROM... TO", "copy files and directories",
	  "Copies within a mount or between mounts. The data passes through "
	  "this command; use distributedCp to have the workers copy it. Write "
	  "file:///PATH for a path on this host.\n" COPY_DESTINATION
	  " " COPY_GUARANTEES,
	  EXIT_PATHS, copy_flags, 2, INT_MAX, cmd_cp },
	{ "fs", "distributedCp", "FROM TO",
	  "copy files and directories with a job on the workers",
	  COPY_DESTINATION "\n" RUNS_AS_JOB, EXIT_PATHS, distributed_cp_flags,
	  2, 2, cmd_distributed_cp },
	{ "fs", "distributedLoad", "[PATH]",
	  "load files into the cache (same as load)",
	  "This is another name for load, provided for compatibility with "
	  "Alluxio. See `acached fs load --help`.",
	  EXIT_PATHS, load_flags, 0, 1, cmd_load },
	{ "fs", "distributedMv", "FROM TO",
	  "move files to another mount with a job on the workers",
	  "Works like mv: it copies FROM to the other mount and then removes "
	  "FROM. Within one mount it only renames FROM, without a "
	  "job.\n" RUNS_AS_JOB,
	  EXIT_PATHS, distributed_mv_flags, 2, 2, cmd_distributed_mv },
	{ "fs", "du", "PATH...",
	  "show the total size and the cached size of a path",
	  "Prints one line per PATH: the size of all files below it, and the "
	  "size and percentage of the cached data. A block counts as cached "
	  "once a worker has all of it.\n" WITHOUT_CLUSTER_ACCESS,
	  EXIT_PATHS, du_flags, 1, INT_MAX, cmd_du },
	{ "fs", "explain", "PATH", "show where a file is cached, and why",
	  "For each live worker, shows how many bytes of the file and of each "
	  "of its blocks are cached there, and why the last open was a cache "
	  "hit or a miss. Also shows whether the file is still waiting to be "
	  "persisted.\n" WITHOUT_CLUSTER_ACCESS,
	  "0 on success, 1 on failure, 2 on a usage error, 3 if a worker did "
	  "not respond.",
	  cli_no_flags, 1, 1, cmd_explain },
	{ "fs", "free", "PATH...", "drop the cached data of files",
	  "Directories are freed recursively. The files remain in the "
	  "namespace, and the storage is not changed. Pinned files require "
	  "--force. Unpersisted data is never dropped, and a worker that is "
	  "not live keeps its files. The command warns of both, but succeeds.",
	  EXIT_PATHS, free_flags, 1, INT_MAX, cmd_free },
	{ "fs", "getCapacityBytes", "", "print the total capacity of the cache",
	  "Prints the sum of the capacities of all live workers, in bytes.",
	  NULL, cli_no_flags, 0, 0, cmd_capacity },
	{ "fs", "getCmdStatus", "JOB",
	  "show the progress of a background job, or cancel it",
	  "JOB is the job ID that load, distributedCp or distributedMv "
	  "printed. Shows the state of the job (running, done, failed or "
	  "cancelled) and how many files and bytes it has processed.",
	  "0 if the status was printed, even for a failed job; 1 on failure; 2 "
	  "on a usage error.",
	  job_status_flags, 1, 1, cmd_job_status },
	{ "fs", "getUsedBytes", "", "print how much of the cache is in use",
	  "Prints the sum of the space in use on all live workers, in bytes.",
	  NULL, cli_no_flags, 0, 0, cmd_used },
	{ "fs", "getfacl", "PATH...", "print access control lists (ACLs)",
	  "Prints the owner, the group and the POSIX ACL of each PATH, and the "
	  "default ACL of a directory. For a file without an ACL, it prints "
	  "the mode as the entries user::, group:: and other::.",
	  EXIT_PATHS, cli_no_flags, 1, INT_MAX, cmd_getfacl },
	{ "fs", "head", "PATH...", "print the first bytes of files",
	  "Writes the first 1024 bytes of each file to standard output, or as "
	  "many as --bytes specifies.",
	  EXIT_PATHS, head_tail_flags, 1, INT_MAX, cmd_head },
	{ "fs", "help", "[COMMAND]",
	  "list the commands, or show the help of one", NULL, NULL,
	  cli_no_flags, 0, 1, cmd_help },
	{ "fs", "leader", "", "print the address of the leader",
	  "The leader is the master that currently serves the cluster. Use "
	  "masterInfo to list all masters.",
	  NULL, cli_no_flags, 0, 0, cmd_leader },
	{ "fs", "load", "[PATH]", "load files into the cache",
	  "Fetches every file at or below PATH from the storage into the "
	  "cache. By default the command shows progress and waits until the "
	  "load has finished.\n"
	  "A directory is first compared with the storage, as by "
	  "syncMetadata, and the numbers of new, changed and gone entries go "
	  "to standard error. If that fails, the command warns and loads the "
	  "known files. There is no comparison with --index, in a snapshot, "
	  "or under `acached run`.\n"
	  "The master runs the load as a background job, which continues if "
	  "you interrupt this command or the master restarts. By default, "
	  "a worker limits its fetches for the load while programs read from "
	  "it, to give them priority. The load succeeds only if each file "
	  "ends up fully cached. The failure rate that --progress prints "
	  "counts files, not blocks.\n" WITHOUT_CLUSTER_ACCESS,
	  EXIT_PATHS, load_flags, 0, 1, cmd_load },
	{ "fs", "loadMetadata", "PATH",
	  "reload names and attributes from the storage",
	  "Refreshes the metadata of PATH and, if it is a directory, of its "
	  "entries. No file data is cached.",
	  EXIT_PATHS, recursive_flags, 1, 1, cmd_load_metadata },
	{ "fs", "location", "PATH", "list the hosts that cache a file",
	  "Prints the host of each worker that holds data of the file. Use "
	  "explain for details.",
	  NULL, cli_no_flags, 1, 1, cmd_location },
	{ "fs", "ls", "PATH...", "list the contents of directories",
	  "The columns are: mode, owner, group, size in bytes, persistence "
	  "state, modification time, how much of the file is cached (0%, part "
	  "or 100%; DIR for a directory), and path.\n"
	  "The persistence state is PERSISTED if the entry is in the storage, "
	  "TO_BE_PERSISTED if it is waiting to be written there, and "
	  "NOT_PERSISTED if it stays in the cache only. It is LOST while "
	  "neither the storage nor a live worker has the data.",
	  EXIT_PATHS, ls_flags, 1, INT_MAX, cmd_ls },
	{ "fs", "masterInfo", "",
	  "print the addresses of the leader and of all masters",
	  "The output has Alluxio's format. Use `acached admin quorum` for "
	  "details.",
	  NULL, cli_no_flags, 0, 0, cmd_master_info },
	{ "fs", "mkdir", "PATH...", "create directories", WHERE_CREATED,
	  EXIT_PATHS, mkdir_flags, 1, INT_MAX, cmd_mkdir },
	{ "fs", "mount", "[PATH URI]",
	  "attach a storage to the namespace, or list the mounts",
	  "Makes the storage at URI, such as s3://BUCKET/PREFIX, appear at "
	  "PATH in the namespace. The mount is read-only by default. Without "
	  "arguments, the command lists the mounts.\n"
	  "Mounting the same URI at the same PATH again replaces all mount "
	  "options with those that you give, but keeps the write type unless "
	  "you give one. It never changes whether the mount is writable. Use "
	  "updateMount for that, or to change single options.\n"
	  "The mount options of each storage are listed under STORAGES in "
	  "acached(1). In addition, uid=, gid= and umask= (octal) set the "
	  "owner, group and permissions that files appear to have. If the "
	  "storage has no modes, acached.file-mode= and acached.dir-mode= "
	  "replace the defaults 644 and 755. With "
	  "acached.last-upload-wins=true, delayed overwrites and removals "
	  "also destroy objects that other programs have written meanwhile. "
	  "Credentials are encrypted when they are sent and stored, and are "
	  "shown as ******.",
	  NULL, mount_flags, 0, 2, cmd_mount },
	{ "fs", "mv", "FROM TO", "move or rename a file or a directory",
	  "If TO is a directory, FROM is moved into it. Existing files are "
	  "never overwritten.\n"
	  "A move to another mount copies everything first, and removes the "
	  "source only after the copy has been persisted in the other storage.",
	  "0 on success, 1 on failure, 2 on a usage error, 3 if everything was "
	  "copied but part of the source was not removed.",
	  mv_flags, 2, 2, cmd_mv },
	{ "fs", "persist", "PATH...",
	  "write unpersisted files to the storage and wait for them",
	  "Persists everything at and below PATH, including files with the "
	  "write type must_cache. While it waits, the command shows how much "
	  "is left and reports errors that delay it. Persisting continues in "
	  "the background if you interrupt the command or it times out. For a "
	  "folder of `acached mount`, it times out after the mount's "
	  "--persist-timeout without progress, unless you give --timeout.\n"
	  "The command fails for data that can never be stored: files outside "
	  "all mounts, files in a folder with --scratch, and lost files that "
	  "automatic recovery has dropped in the last hour.\n"
	  "It first commits the logs that are open on this host: files under "
	  "16 MiB that are new or appended to, and files that are written with "
	  "O_APPEND. It fails if PATH is any other open file. It cannot see "
	  "the uncommitted writes of other hosts to existing files.\n"
	  "Other open files below PATH cause a warning, and so do entries that "
	  "the storage cannot hold, such as symbolic links in S3 without the "
	  "mount option acached.links-and-dirs. The command then prints "
	  "\"persisted only in part\", but still exits "
	  "with 0 unless you give --strict. Before you delete a worker's data, "
	  "use `acached stop --persist`.\n"
	  "The command tries each refused upload once more. It fails if the "
	  "storage refuses a change that it waits for.\n"
	  "For a mountpoint with -o async_close, run the command on its host "
	  "and give a PATH below it. It then waits for the deferred commits "
	  "too, and fails if one of them has failed.",
	  EXIT_PATHS, persist_flags, 1, INT_MAX, cmd_persist },
	{ "fs", "pin", "PATH [TIER...]", "protect cached data from eviction",
	  "The command loads nothing; files are cached when they are read. "
	  "Pinned data is evicted only for a write that would otherwise fail, "
	  "and free refuses to drop it without "
	  "--force. If you name tiers (memory, ssd or hdd), the data is kept "
	  "on those tiers. The command lists the paths below PATH that unpin "
	  "has excluded.\n"
	  "If the files do not fit beside the other pins, the pin keeps those "
	  "that are read first, up to their quota, and the command says how "
	  "much; stat shows it later. "
	  "Such pins together keep at most two thirds of each worker's cache, "
	  "and yield to writes and to pins that fit. "
	  "Run the command again after the data set or the cache has changed "
	  "its size.\n"
	  "A file counts with its space in the cache: whole blocks of 4 KiB, "
	  "and nearly 1 KiB more. If a directory cannot be listed, the command "
	  "fails and changes no pin.\n" POLICY_SCOPE,
	  NULL, cli_no_flags, 1, 4, cmd_pin },
	{ "fs", "prefetch", "[MOUNTPOINT]",
	  "fetch files just before a program reads them",
	  "Passes a mountpoint the list of files that a program will read, in "
	  "reading order. The mountpoint then fetches each file shortly before "
	  "the program needs it.\n"
	  "The paths in the list are absolute, or relative to the mountpoint. "
	  "By default, MOUNTPOINT is the mountpoint that contains the first "
	  "path if that path is absolute, and otherwise the one that contains "
	  "the working directory.\n"
	  "The command returns when the program has read the last file. If you "
	  "interrupt it, the mountpoint discards the list.\n"
	  "A warning gives the number of paths that were not found, and the "
	  "line of the first; the exit status is still 0. After 10,000 paths, "
	  "a list whose files are cached on this host is only sampled.",
	  NULL, prefetch_flags, 0, 1, cmd_prefetch },
	{ "fs", "recover", "PATH",
	  "give up LOST files, and return to the state of the storage",
	  "Lists the files at and below PATH that were lost with their workers "
	  "or that the storage refuses, and the changes that are held behind "
	  "them. If you confirm, each lost file gives way to its stored "
	  "version or disappears, and held removals and renames are undone. "
	  "Held and refused files, and incomplete checkpoint directories, are "
	  "kept as .recovered-ID/NAME.kept.\n"
	  "No stored file is deleted. A lost file that was given up does not "
	  "come back with its worker. The mount option acached.recover=auto "
	  "recovers without this command. After such a recovery, `fs persist` "
	  "fails for the directories above the lost files. That ends "
	  "after an hour, when the files are written again, or when you run "
	  "this command to acknowledge the loss.",
	  NULL, recover_flags, 1, 1, cmd_recover },
	{ "fs", "rm", "PATH...", "remove files and directories",
	  "Removes each PATH from the namespace and from its storage. The "
	  "mount must be writable.\n"
	  "The command asks for confirmation before it removes unpersisted "
	  "files, and before it empties / or the root of a mount. Without a "
	  "terminal, these cases require --force. A wildcard that matches the "
	  "root of a mount is an error.",
	  EXIT_PATHS, rm_flags, 1, INT_MAX, cmd_rm },
	{ "fs", "setQuota", "PATH SIZE",
	  "limit the cache space that a directory may use",
	  "SIZE is the limit for all workers together, in bytes; it may end "
	  "in K, M, G or T. At the limit, the directory's files displace "
	  "only each other, and reads still succeed. A write fails if "
	  "unpersisted data would exceed the limit. Give none as SIZE to "
	  "remove the quota.",
	  NULL, cli_no_flags, 2, 2, cmd_set_quota },
	{ "fs", "setReplication", "PATH",
	  "set the minimum and maximum number of replicas",
	  "Sets how many workers cache each block of the files at or below "
	  "PATH. Give --min, --max or both.\n" POLICY_SCOPE,
	  NULL, replication_flags, 1, 1, cmd_set_replication },
	{ "fs", "setTtl", "PATH TIME",
	  "drop cached data after a time to live (TTL)",
	  "The TTL expires once, TIME from now, for all files below PATH. "
	  "TIME is a duration such as 90s, 30m, 12h or 7d, or a number of "
	  "milliseconds. The cached data is then dropped, but unpersisted "
	  "data is kept. By default the files remain in the namespace. The "
	  "storage is never changed.\n" POLICY_SCOPE,
	  NULL, ttl_flags, 2, 2, cmd_set_ttl },
	{ "fs", "setWriteType", "PATH TYPE",
	  "choose when written data is persisted to the storage",
	  "TYPE is one of the following write types.\n"
	  "async_through: close() returns when the data is on a worker's "
	  "disk (see replication.durable). The data is persisted in the "
	  "background.\n"
	  "cache_through: close() returns when the data is in the storage. "
	  "The data is also cached.\n"
	  "through: close() returns when the data is in the storage. The "
	  "data is not cached.\n"
	  "must_cache: the data stays on the workers, and is persisted only "
	  "when you run `acached fs persist`.\n" POLICY_SCOPE,
	  NULL, cli_no_flags, 2, 2, cmd_set_write_type },
	{ "fs", "setfacl", "PATH...", "change access control lists (ACLs)",
	  "Give one of -m, -x, --set, -b and -k. ENTRIES is a list such as "
	  "user:alice:r-x,default:group:staff:rwx, as in setfacl(1). Names are "
	  "looked up on this host.\n"
	  "The gateways enforce ACLs, and so do mountpoints that run with -o "
	  "acl. The command refuses an ACL that a mountpoint on this host "
	  "would not enforce. It cannot check the mountpoints of other "
	  "hosts.\n" WHERE_WRITABLE,
	  EXIT_PATHS, setfacl_flags, 1, INT_MAX, cmd_setfacl },
	{ "fs", "snapshot", "[create|diff|mount|verify] ARGUMENT...",
	  "record a data set, to read the same data later",
	  "A snapshot is one file, the manifest, which lists the files of a "
	  "directory tree with their versions in the storage. It copies no "
	  "data.",
	  NULL, cli_no_flags, 1, INT_MAX, cmd_parent },
	{ "fs", "snapshot create", "PATH MANIFEST",
	  "record the files below a directory in a manifest",
	  "Persists everything below PATH, including must_cache files, lists "
	  "the storage, and prints the digest of the new manifest. "
	  "A listing is not one instant, so stop writers first. The command "
	  "says whether the storage keeps the old bytes of files that change "
	  "later.\n"
	  "MANIFEST must be on a writable mount. It appears only when it is "
	  "complete, and is persisted when the command ends. "
	  "Temporary files of about twice its size go to $TMPDIR, or else "
	  "/var/tmp. You need the right to mount.",
	  NULL, snapshot_create_flags, 2, 2, cmd_snapshot_create },
	{ "fs", "snapshot diff", "OLD NEW", "compare two snapshots",
	  "Reads and checks the manifests OLD and NEW, and prints each entry "
	  "that was added, removed or changed. It does not need the storage "
	  "of their files. A changed entry is followed by the fields that "
	  "differ: type, size, mtime, mode, owner, group, etag, version or "
	  "target.\n"
	  "With --json, it prints an array of objects with the members path, "
	  "change, type and fields.",
	  "0 if the entries are equal, 1 if they differ, 2 on a usage error, "
	  "3 if an error left the comparison incomplete.",
	  cli_no_flags, 2, 2, cmd_snapshot_diff },
	{ "fs", "snapshot mount", "PATH MANIFEST",
	  "show a snapshot's files, read-only",
	  "The snapshot uses the current options and credentials of the mount "
	  "that contains its files. If you give any storage option, such as "
	  "s3.endpoint, it inherits none.\n"
	  "Unmount the snapshot before the mounts that hold its files and its "
	  "manifest. Keep the manifest while it is mounted.\n"
	  "If the original directory is private, so is PATH. The options uid, "
	  "gid and umask override that. In a folder that has --scratch, the "
	  "snapshot takes scratch files too.",
	  NULL, snapshot_mount_flags, 2, 2, cmd_snapshot_mount },
	{ "fs", "snapshot verify", "MANIFEST",
	  "list the files of a snapshot that the storage has lost",
	  "Checks the whole manifest, and compares it with a listing of the "
	  "storage. A file is \"expired\" if its version ID is gone. "
	  "If no ID was recorded, an overwritten file is \"changed\" and a "
	  "deleted one is \"missing\". Then it reads one byte of each other "
	  "file from the storage. If that is refused, the file is "
	  "\"unreadable\".\n"
	  "The snapshot need not be mounted, but its storage must be, at any "
	  "path. You need the right to mount.",
	  "0 if all files can be read, 1 if some cannot, 2 on a usage "
	  "error, 3 on any other error.",
	  snapshot_verify_flags, 1, 1, cmd_snapshot_verify },
	{ "fs", "stat", "PATH",
	  "show the attributes and policies of a file or directory",
	  "Prints the attributes twice: as one line in Alluxio's format, "
	  "without the fields that acached does not have, and then one "
	  "attribute per line.\n"
	  "With --format, these sequences in TEXT are expanded: %N (name), "
	  "%z (size in bytes), %u (owner), %g (group), %y (modification time "
	  "in UTC), %Y (modification time in milliseconds since 1970), %b "
	  "(number of blocks) and %i (file ID).",
	  NULL, stat_flags, 1, 1, cmd_stat },
	{ "fs", "syncMetadata", "PATH",
	  "synchronize a directory tree with the storage",
	  "Compares everything below PATH with the storage. New files appear "
	  "in the namespace, and the cached data of changed or deleted files "
	  "is dropped. Prints how many entries are new, changed and gone. "
	  "Use this command for a large tree, ls -f for one directory, and "
	  "checkConsistency to see each difference.\n"
	  "The master runs this as a background job, which continues if you "
	  "interrupt this command or the master restarts.",
	  EXIT_PATHS, sync_flags, 1, 1, cmd_sync_metadata },
	{ "fs", "tail", "PATH...", "print the last bytes of files",
	  "Writes the last 1024 bytes of each file to standard output, or as "
	  "many as --bytes specifies.",
	  EXIT_PATHS, head_tail_flags, 1, INT_MAX, cmd_tail },
	{ "fs", "test", "PATH",
	  "test whether a path exists, or check its type or size",
	  "Reports the result in the exit status, like test(1). Give exactly "
	  "one of -d, -e, -f, -s and -z.",
	  "0 if the test is true, 1 if it is false, 2 on a usage error, 3 if "
	  "an error prevented the test.",
	  test_flags, 1, 1, cmd_test },
	{ "fs", "touch", "PATH...", "create empty files",
	  "Unlike touch(1), the command fails if PATH already "
	  "exists.\n" WHERE_CREATED,
	  EXIT_PATHS, mkdir_flags + 1, 1, INT_MAX, cmd_touch },
	{ "fs", "unmount", "PATH", "detach a storage from the namespace",
	  "Removes the mount at PATH and drops its cached data. The storage is "
	  "not changed. If the mount has unpersisted changes, the command asks "
	  "for confirmation before it discards them.",
	  NULL, unmount_flags, 1, 1, cmd_unmount },
	{ "fs", "unpin", "PATH", "allow pinned data to be evicted again",
	  "Removes the pin that was set on PATH with the pin command, or "
	  "excludes PATH from the pin of a parent directory. It also removes "
	  "the exclusions below PATH that no pin covers. Pins below PATH stay, "
	  "and the command lists them.",
	  NULL, cli_no_flags, 1, 1, cmd_unpin },
	{ "fs", "unsetTtl", "PATH", "remove the time to live (TTL) of a path",
	  "Removes the TTL that was set on PATH with setTtl.", NULL,
	  cli_no_flags, 1, 1, cmd_unset_ttl },
	{ "fs", "unsetWriteType", "PATH", "remove the write type of a path",
	  "PATH then inherits the write type of its parent directory.", NULL,
	  cli_no_flags, 1, 1, cmd_unset_write_type },
	{ "fs", "updateMount", "PATH", "change the options of a mount",
	  "Changes the mount at PATH, for example its credentials, and keeps "
	  "its cached data and metadata. By default, options that you do not "
	  "name keep their values.\n"
	  "The command first checks the new options by listing one entry of "
	  "the storage. If that fails, the mount is not changed.",
	  NULL, update_mount_flags, 1, 1, cmd_update_mount },
	{ 0 },
};
