/*
 * Defines the commands of `acached admin`: their options, their help texts and
 * the functions in cli/admin/, cli/doctor/ and cli/node/ that run them.
 * `make doc` generates acached-admin(1) from this table.
 */

#include <limits.h>

#include "cli/commands.h"
#include "cli/process.h"

#define JOB_FOLDER                                                            \
	"FOLDER selects one of your jobs or mounts on this node, by its "     \
	"mountpoint, its state directory or the job's working directory. "    \
	"If no cluster is named, configured or running, the default is your " \
	"only one, or the one whose mountpoint you are in. If several fit, "  \
	"they are listed."

/* ---- text that several commands share ---- */

#define DEFAULT_TARGETS                                                     \
	"By default the command applies to the master, all live workers, "  \
	"and the mountpoints and gateways in the state directory on this "  \
	"host. The target api is the process that serves the gateways and " \
	"the web UI."

#define EXIT_PROCESSES                                                       \
	"0 on success, 1 on failure, 2 on a usage error, 3 if only some of " \
	"the processes responded."

/* ---- options ---- */

static const struct cli_flag restart_flags[] = {
	{ 'b', "binary", "FILE",
	  "change to the binary FILE (default: the path that each process was "
	  "started from)" },
	{ 'p', "pid", "PID",
	  "restart only the process PID, such as the main process of a systemd "
	  "unit" },
	{ 0 },
};

static const struct cli_flag stop_flags[] = {
	{ 'p', "persist", NULL,
	  "wait until all files are persisted, including must_cache files, and "
	  "fail if they cannot be; on a node with a master, this covers the "
	  "whole cluster" },
	{ 't', "timeout", "TIME",
	  "with --persist, fail after TIME, such as 90s, 30m or 12h" },
	{ 0 },
};

static const struct cli_flag backup_flags[] = {
	{ 'f', "force", NULL, "overwrite an existing file" },
	{ 0 },
};

static const struct cli_flag collect_flags[] = {
	{ 't', "timeout", "TIME",
	  "stop waiting for processes after TIME, such as 10s or 2m (default: "
	  "30s)" },
	{ 'f', "force", NULL, "overwrite an existing file" },
	{ 0 },
};

static const struct cli_flag decommission_flags[] = {
	{ 'n', "no-wait", NULL, "start copying and return without waiting" },
	{ 'u', "unpersisted", NULL,
	  "wait only for unpersisted and open files, not for cached ones" },
	{ 0 },
};

static const struct cli_flag remove_worker_flags[] = {
	{ 'a', "all-lost", NULL, "remove all lost workers" },
	{ 0 },
};

static const struct cli_flag report_flags[] = {
	{ 'l', "leader-only", NULL,
	  "do not ask each worker for its counters and warnings" },
	{ 0 },
};

static const struct cli_flag rebalance_flags[] = {
	{ 'r', "rate", "BYTES",
	  "move at most BYTES per second (default: 100M); BYTES may end in K, "
	  "M, G or T" },
	{ 's', "stop", NULL, "stop rebalancing" },
	{ 'n', "no-wait", NULL,
	  "start rebalancing and return without waiting" },
	{ 0 },
};

static const struct cli_flag scrub_flags[] = {
	{ 't', "target", "worker[:ID]",
	  "select one worker (default: all live workers)" },
	{ 'r', "rate", "BYTES",
	  "with start, read at most BYTES per second from each cache directory "
	  "(default: worker.scrub-rate); BYTES may end in K, M, G or T" },
	{ 0 },
};

static const struct cli_flag wait_idle_flags[] = {
	{ 't', "timeout", "TIME",
	  "fail after TIME, such as 10s or 2m (default: 1m)" },
	{ 0 },
};

static const struct cli_flag config_flags[] = {
	{ 'e', "explain", NULL, "also print the description of each key" },
	{ 's', "set", "KEY=VALUE",
	  "override a key, as --set does when you start a role" },
	{ 't', "target", "PROCESS",
	  "show the configuration of running processes: " PROCESS_TARGETS },
	{ 0 },
};

static const struct cli_flag import_flags[] = {
	{ 'o', "only", "config|mounts",
	  "print only the configuration file, or only a shell script that "
	  "creates the mounts; the notes and the unmapped settings go to "
	  "standard error" },
	{ 's', "secret", "KEY[@PATH]",
	  "print only the value of a property, or of an option of the mount at "
	  "PATH; the printed commands use this to read secrets" },
	{ 0 },
};

static const struct cli_flag journal_flags[] = {
	{ 'a', "after", "INDEX",
	  "print only the entries whose number is above INDEX" },
	{ 0 },
};

static const struct cli_flag log_level_flags[] = {
	{ 'n', "logName", "MODULE",
	  "set the level of one log module only, such as rpc, s3 or store" },
	{ 't', "target", "PROCESS", "select processes: " PROCESS_TARGETS },
	{ 'l', "level", "error|warn|info|debug",
	  "log messages of this level and of more severe levels" },
	{ 0 },
};

static const struct cli_flag logs_flags[] = {
	{ 't', "target", "PROCESS", "select processes: " PROCESS_TARGETS },
	{ 'n', "lines", "N",
	  "print the last N lines of each log (default: 20)" },
	{ 0 },
};

static const struct cli_flag metrics_flags[] = {
	{ 't', "target", "PROCESS", "select processes: " PROCESS_TARGETS },
	{ 0 },
};

static const struct cli_flag key_flags[] = {
	{ 'f', "force", NULL,
	  "continue even if some processes are not ready; they lose access to "
	  "the cluster" },
	{ 't', "timeout", "TIME",
	  "with activate or retire, wait up to TIME for the cluster to become "
	  "ready (default: 15s)" },
	{ 0 },
};

static const struct cli_flag tls_flags[] = {
	{ 'f', "force", NULL,
	  "ignored; accepted with require for compatibility" },
	{ 0 },
};

static const struct cli_flag token_flags[] = {
	{ 'r', "role", "worker|gateway|client|provisioner",
	  "worker for a host that caches data, and may access all paths; "
	  "gateway for a worker's host that also runs gateways or the web UI; "
	  "client for a mountpoint, the library or commands; provisioner for a "
	  "client that may also set quotas below its paths" },
	{ 'n', "name", "NAME", "name the token in lists and audit logs" },
	{ 'p', "path", "PATH",
	  "limit a client to PATH and its descendants; may be repeated" },
	{ 'R', "read-only", NULL, "let a client only read" },
	{ 'P', "read-only-path", "PATH",
	  "like --path, but only for reading; where paths are nested, the most "
	  "specific one wins" },
	{ 't', "ttl", "TIME",
	  "admit new hosts only for TIME, such as 30m, 12h or 7d (default: no "
	  "limit); hosts that have joined stay" },
	{ 'a', "address", "HOST:PORT,...",
	  "put these addresses of the masters into the token (default: their "
	  "advertised addresses)" },
	{ 0 },
};

static const struct cli_flag top_flags[] = {
	{ 'i', "interval", "SECONDS",
	  "update every SECONDS seconds (default: 2)" },
	{ 'n', "count", "N", "exit after N updates (default: no limit)" },
	{ 'l', "lines", "N", "show the N busiest files (default: 10)" },
	{ 'm', "mounts", NULL,
	  "show all mounts, even if the output is not a terminal" },
	{ 0 },
};

static const struct cli_flag user_flags[] = {
	{ 'u', "uid", "NUMBER",
	  "set the user ID, which owns the files that the user creates; a "
	  "user with ID 0 bypasses permission checks" },
	{ 'g', "gid", "GROUP",
	  "set the primary group, by number or by its name on this host" },
	{ 'G', "groups", "GROUP,...", "set the supplementary groups" },
	{ 'r', "rights", "RIGHT,...",
	  "set the rights: any of read, write and admin, or none" },
	{ 'k', "keys", "FILE",
	  "with add or rotate, read the keys from FILE instead of generating "
	  "them; FILE has the lines access_key=... and secret_key=...; - is "
	  "standard input" },
	{ 0 },
};

/* ---- commands ---- */

const struct cli_command cli_admin_commands[] = {
	/* group, name, synopsis, summary, details, exit statuses, options,
	   minimum and maximum number of arguments, function */
	{ "admin", "backup", "DEST", "save the masters' metadata to a file",
	  "Writes the namespace and its mounts to the file DEST on this "
	  "host. Credentials stay encrypted, and file data is not included. "
	  "If DEST is a directory, the file is created in it and named after "
	  "the cluster and the time. If DEST is -, the backup goes to "
	  "standard output.\n"
	  "To start a new cluster from a backup, run `acached --role=master "
	  "--restore FILE`. This requires the old cluster's secret key "
	  "(cluster.key-file), which the backup does not contain.",
	  NULL, backup_flags, 1, 1, cmd_backup },
	{ "admin", "collect", "[DEST]",
	  "write an archive for a bug report, without secrets",
	  "Writes a .tar.gz archive with this host's system information and "
	  "log files, the output of status, report, doctor, quorum and other "
	  "commands, "
	  "and the metrics, configuration and latest log lines of each master, "
	  "each worker, and the mountpoints and gateways in the state "
	  "directory on this host. DEST is a file, a directory (by default the "
	  "current one) or - for standard output.\n"
	  "The command also works if the cluster is down or processes hang. "
	  "The file missing.txt in the archive lists what it could not get.\n"
	  "Keys, passwords and tokens are left out. The archive does contain "
	  "addresses and the names of hosts, buckets and files.",
	  "0 on success, 1 if no archive was written, 2 on a usage error, 3 if "
	  "the archive is incomplete.",
	  collect_flags, 0, 1, cmd_collect },
	{ "admin", "config", "", "show the effective configuration",
	  "Prints each configuration key with its value and the source of that "
	  "value. By default these are the values that a process would get if "
	  "you started it now. With --target they are the values that running "
	  "processes use.",
	  EXIT_PROCESSES, config_flags, 0, 0, cmd_config },
	{ "admin", "decommission", "WORKER",
	  "copy a worker's data to other workers so that it can stop",
	  "WORKER is a worker ID, as shown by `acached admin report`. The "
	  "worker receives no new blocks, and data that only this worker holds "
	  "is copied to other workers. Reads are not disturbed.\n"
	  "By default the command shows how much is left and waits until "
	  "everything is copied. You can then stop the worker, and no data has "
	  "to be fetched from the storage again. Use recommission to undo this "
	  "command.",
	  "0 on success, 1 on failure, 2 on a usage error, 3 if some data "
	  "could not be copied, for example because the other workers have no "
	  "free space.",
	  decommission_flags, 1, 1, cmd_decommission },
	{ "admin", "doctor", "[FOLDER]",
	  "check this host and the cluster for common problems",
	  "Checks the kernel, FUSE, resource limits, the clock, the "
	  "configuration, ports, directories, mountpoints, the cluster and its "
	  "storages. Prints one line per check, marked ok, warning or problem; "
	  "the check health has one line per reason. "
	  "Each warning and problem ends with advice on how to fix it. The "
	  "command changes nothing.\n" JOB_FOLDER,
	  "0 if there is no problem (warnings do not count), 1 if there is a "
	  "problem, 2 on a usage error.",
	  cli_no_flags, 0, 1, cmd_doctor },
	{ "admin", "fsck", "",
	  "check the consistency of the masters and the workers",
	  "Checks the master's namespace and its checkpoints (snapshots of "
	  "the namespace on disk), and that all masters have the same "
	  "namespace. On each worker, it checks the cache index and that the "
	  "files to which the index refers exist. Finally, it checks that "
	  "the master and the workers agree on which files are cached "
	  "where.\n"
	  "The command does not read cached data; use scrub for that. It "
	  "changes nothing, except that a damaged checkpoint is rewritten.",
	  "0 if nothing is wrong, 1 if a problem was found or on failure, 2 on "
	  "a usage error, 3 if a process could not be checked.",
	  cli_no_flags, 0, 0, cmd_fsck },
	{ "admin", "help", "[COMMAND]",
	  "list the commands, or show the help of one", NULL, NULL,
	  cli_no_flags, 0, 1, cmd_help },
	{ "admin", "identity", "[list|revoke] [ID]",
	  "list or revoke the hosts that have joined with a token",
	  "Each worker and mountpoint that joins with a token becomes an "
	  "identity, whose certificate renews by itself.\n"
	  "list (the default) lists the identities.\n"
	  "revoke ends the connections of the identity with that ID or name "
	  "within 5 seconds, and cannot be undone. A revoked worker leaves the "
	  "cluster, and the command warns if only that worker has unpersisted "
	  "data. The token stays valid; revoke it too if the host still has "
	  "it.",
	  NULL, cli_no_flags, 0, 2, cmd_identity },
	{ "admin", "import-alluxio", "FILE [FILE]",
	  "convert the configuration and the mounts of Alluxio",
	  "Reads alluxio-site.properties, the saved output of `alluxio fs "
	  "mount`, or both, in any order; - is standard input. Prints the "
	  "matching configuration and mount commands, and lists each setting "
	  "that it could not map, with its line. The command changes nothing, "
	  "and needs no running cluster.\n"
	  "Secrets are not printed. The mount commands read them from FILE "
	  "when they run, or else from shell variables that the notes name.",
	  "0 on success, even if some settings were not mapped; 1 on failure; "
	  "2 on a usage error.",
	  import_flags, 1, 2, cmd_import_alluxio },
	{ "admin", "journal", "dump", "print the masters' journal",
	  "The journal is the log of changes to the namespace and the "
	  "cluster. Its entries are numbered, and each holds one or more "
	  "records. dump prints one line per record.",
	  NULL, journal_flags, 1, 1, cmd_journal },
	{ "admin", "key", "[status|add|activate|retire|ca]",
	  "rotate the cluster key or the CA while jobs run",
	  "To rotate the cluster key, run add, copy the key file to every host "
	  "that has it, and then run activate and retire. These two refuse "
	  "while a process is not ready. Each step is safe to repeat.\n"
	  "status (the default) lists the leader's keys and CAs, and the "
	  "processes that are not ready for the next step.\n"
	  "add appends a new key to this host's key file.\n"
	  "activate starts to use the newest key and the newest CA, and "
	  "encrypts the stored secrets with that key.\n"
	  "retire makes the cluster refuse the older keys and CAs, which "
	  "cannot be undone. On this host it moves the old key into a file of "
	  "its own, because older backups need it.\n"
	  "ca prints the certificates of the trusted CAs.",
	  NULL, key_flags, 0, 1, cmd_key },
	{ "admin", "logLevel", "",
	  "show or change the log level of running processes",
	  "Without --level, the command only shows the current levels. A "
	  "change lasts until the process exits; to make it permanent, set "
	  "log.level in the configuration.\n" DEFAULT_TARGETS,
	  EXIT_PROCESSES, log_level_flags, 0, 0, cmd_log_level },
	{ "admin", "logs", "[FOLDER]",
	  "print the latest log lines of running processes",
	  "Each process keeps the last 128 KiB of its log in memory, so this "
	  "works wherever the log is written.\n" DEFAULT_TARGETS
	  "\n" JOB_FOLDER,
	  EXIT_PROCESSES, logs_flags, 0, 1, cmd_logs },
	{ "admin", "metrics", "[NAME] [FOLDER]",
	  "print the metrics of running processes",
	  "Prints the metrics in the Prometheus text format, with a \"# "
	  "process\" line before those of each process. If you give NAME, only "
	  "metrics whose names begin with NAME are printed.\n" DEFAULT_TARGETS
	  "\n" JOB_FOLDER,
	  EXIT_PROCESSES, metrics_flags, 0, 2, cmd_metrics },
	{ "admin", "quorum", "[info|add|remove|transfer] [MASTER]",
	  "list, add or remove masters, or change the leader",
	  "info (the default) shows each master's role, how many journal "
	  "entries it is behind, and when the leader last heard from it. The "
	  "role is shown as \"leader\", \"follower\" or \"joins\". A master "
	  "that joins is still copying the journal and does not vote yet. If "
	  "there is no leader, the command waits up to 5 s for an election, "
	  "and then warns.\n"
	  "add adds the running master at the address MASTER, and waits until "
	  "the leader hears from it. It fails if that master is already a "
	  "member and responds. A master that was started with --join adds "
	  "itself.\n"
	  "remove removes the master with the host name, address or ID MASTER. "
	  "It fails if too few of the remaining masters respond to form a "
	  "majority.\n"
	  "transfer makes MASTER the leader. Without MASTER, the current "
	  "leader chooses its successor.",
	  NULL, cli_no_flags, 0, 2, cmd_quorum },
	{ "admin", "rebalance", "", "move cached blocks to their home workers",
	  "Hashing assigns each block to a home worker, so adding workers "
	  "changes the home of some blocks. Such a block moves when it is next "
	  "read, or automatically once a worker is half full. This command "
	  "moves all of them now, directly between workers, and frees their "
	  "old copies. By default it waits until they have moved.",
	  "0 on success, 1 on failure, 2 on a usage error, 3 if some blocks "
	  "could not be moved.",
	  rebalance_flags, 0, 0, cmd_rebalance },
	{ "admin", "recommission", "WORKER",
	  "return a decommissioned worker to service",
	  "The worker receives new blocks again. WORKER is a worker ID, as "
	  "shown by `acached admin report`.",
	  NULL, cli_no_flags, 1, 1, cmd_recommission },
	{ "admin", "removeWorker", "WORKER... | --all-lost",
	  "remove lost workers that will not return",
	  "A worker that is dead or stopped is listed as lost, and the cluster "
	  "is degraded, until the worker returns or is removed. WORKER is a "
	  "worker ID, or a host name for all lost workers of that host. A live "
	  "worker cannot be removed: decommission it and then stop it "
	  "instead.\n"
	  "The command deletes no data. If a removed worker is started again, "
	  "it counts as decommissioned until you run recommission.",
	  "0 on success, 1 on failure, 2 on a usage error, 3 if only some of "
	  "the workers were removed.",
	  remove_worker_flags, 0, INT_MAX, cmd_remove_worker },
	{ "admin", "report", "[FOLDER]",
	  "show the health of the cluster, its masters and its workers",
	  "Prints whether the cluster is healthy, degraded or down, with the "
	  "reasons and their fixes. Then it lists the masters, the ID, state "
	  "and "
	  "cache usage of each worker, the leader's version, uptime and "
	  "counters, and any warnings.\n" JOB_FOLDER,
	  "0 if the leader responded, whatever the verdict, 1 if no leader "
	  "responded or on another failure, 2 on a usage error, 3 if a live "
	  "worker "
	  "did not respond.",
	  report_flags, 0, 1, cmd_report },
	{ "admin", "restart", "[DIR|MOUNTPOINT]",
	  "hand the running roles over to a new binary",
	  "Restarts the master, the worker, the gateways and the mountpoints "
	  "of a state directory, in that order, from the binary that is now "
	  "installed. Open files, locks and uncommitted writes stay valid, and "
	  "programs see only a short pause. The configuration file is read "
	  "again. `acached restart` is short for this command.\n"
	  "The command waits until the new processes serve, and prints the old "
	  "and the new version. If the new binary fails to start, the old one "
	  "goes on. So does release 0.9.0 or older, which must be stopped and "
	  "started instead.\n"
	  "Give a state directory DIR to restart its processes, or a "
	  "MOUNTPOINT to restart only the roles that were started with it. "
	  "Without an argument, the state directory is chosen as for `acached "
	  "stop`.",
	  "0 on success, 1 on failure, 2 on a usage error.", restart_flags, 0,
	  1, cmd_restart },
	{ "admin", "scrub", "[start|status]",
	  "check cached data for corruption",
	  "A scrub reads all cached data from a worker's disks and verifies "
	  "its checksums. Damaged data is dropped, logged by the worker and "
	  "counted. It is fetched again when it is next read.\n"
	  "status (the default) shows the progress of each worker. start "
	  "starts a scrub on each worker that is not already running one, and "
	  "does not wait for it.",
	  EXIT_PROCESSES, scrub_flags, 0, 1, cmd_scrub },
	{ "admin", "status", "[DIR|MOUNTPOINT]",
	  "show the roles and mountpoints that run on this host",
	  "For each state directory, lists its roles and mountpoints with "
	  "their start times and process IDs. For a mountpoint it also shows "
	  "the cache hit ratio of file opens. Then it shows whether their "
	  "cluster "
	  "is healthy, degraded or down, and why. `acached status` is short "
	  "for "
	  "this command.\n"
	  "Give a state directory DIR or a MOUNTPOINT to show only that one. "
	  "If there is no argument, and neither --state nor state.dir is set, "
	  "all state directories are shown.",
	  "0 on success, 1 if nothing is running, 2 on a usage error, 3 if a "
	  "mountpoint is dead or a process does not respond, 4 if the "
	  "processes respond but no master leads, the cluster refuses the "
	  "credential of one, a worker refuses the master of another cluster, "
	  "or if there is a mountpoint "
	  "and the cluster has no usable worker.",
	  cli_no_flags, 0, 1, cmd_status },
	{ "admin", "stop", "[DIR|MOUNTPOINT]",
	  "stop the processes of a state directory, or a mountpoint",
	  "Stops the mountpoints first and then the other roles, and returns "
	  "when all have exited. Cached data is kept. `acached stop` is "
	  "short for this command.\n"
	  "Without an argument, the command uses the state directory given "
	  "by --state or state.dir. If neither is set, it uses the default "
	  "state directory if something runs there, or else the only one in "
	  "which you have running processes. If MOUNTPOINT was started by "
	  "the same command as a master or a worker, everything in its state "
	  "directory stops.\n"
	  "Before it exits, a worker persists the files that no other worker "
	  "holds, for up to worker.stop-timeout. The command warns if the "
	  "cluster still has unpersisted data.",
	  "0 on success or if nothing was running, 1 on failure, 2 on a usage "
	  "error.",
	  stop_flags, 0, 1, cmd_stop },
	{ "admin", "tls", "[status|require]", "show that TLS is required",
	  "Processes always use TLS between them, and refuse those without "
	  "it. You do not need this command; it is kept for scripts.\n"
	  "status (the default) and require both show that TLS is required.",
	  NULL, tls_flags, 0, 1, cmd_tls },
	{ "admin", "token", "[list|create|revoke] [ID]",
	  "manage the tokens with which hosts join",
	  "A token lets a host use the cluster without the cluster key, and "
	  "only with the token's rights. It contains the masters' addresses.\n"
	  "list (the default) lists the tokens, without their secrets.\n"
	  "create prints a new token, which is shown only once. It needs "
	  "--role.\n"
	  "revoke revokes the token with that ID or name, and all identities "
	  "that have joined with it. Their connections end within 5 seconds. "
	  "It cannot be undone.",
	  NULL, token_flags, 0, 2, cmd_token },
	{ "admin", "top", "[FOLDER]",
	  "monitor reads, uploads, cache hits and the busiest files",
	  "Shows read rates by source (local cache, another worker or the "
	  "storage), the percentage of opens that found the file fully cached, "
	  "requests to S3, and the files that were opened most often in the "
	  "last minute. For each mount, it shows the hits, misses, bytes "
	  "fetched, waits for the storage and cached bytes of the whole "
	  "cluster.\n"
	  "The bytes read, fetched and written, and the unpersisted bytes, "
	  "cover "
	  "the whole cluster and every kind of storage. acached-json(7) "
	  "defines "
	  "them, and the failed requests.\n"
	  "On a terminal the screen is refreshed until you press q. Otherwise "
	  "the command prints one line per update. With --json it prints one "
	  "object per update, with counts for the interval instead of rates.\n"
	  "The other reads and opens are counted by the mountpoints on this "
	  "host or, if "
	  "there are none, by the workers. Reads that the kernel serves from "
	  "its page cache are not counted.\n" JOB_FOLDER,
	  NULL, top_flags, 0, 1, cmd_top },
	{ "admin", "upgrade", "[status|finalize]",
	  "show or finalize the upgrade of the masters' format",
	  "Upgraded masters keep writing the format of the previous release, "
	  "so that you can roll back.\n"
	  "status (the default) shows whether the cluster is finalized. "
	  "finalize switches to the new format, and cannot be undone. It "
	  "fails unless all masters run this release.\n"
	  "This release has the format of 0.10.0, so you can always roll back "
	  "to 0.10.0. Its first leader finalizes an earlier upgrade, after "
	  "which you cannot return to 0.9.0.",
	  NULL, cli_no_flags, 0, 1, cmd_upgrade },
	{ "admin", "user", "[list|add|set|rotate|remove] [NAME]",
	  "manage the users of the gateways and the web UI",
	  "These users authenticate to the S3 gateway, the WebHDFS gateway and "
	  "the web UI. All actions require the cluster key. Secret keys are "
	  "encrypted when they are sent and stored.\n"
	  "list (the default) lists the users.\n"
	  "add creates the user NAME and prints its access key and secret key. "
	  "The secret key is shown only once. By default the user has the "
	  "rights read and write, and the uid and gid of the account NAME on "
	  "this host. If there is no such account, an unused number is "
	  "assigned.\n"
	  "set changes the attributes that you give as options.\n"
	  "rotate replaces the user's keys, and revokes the old keys and all "
	  "of the user's delegation tokens.\n"
	  "remove deletes the user and keeps the user's files.",
	  NULL, user_flags, 0, 2, cmd_user },
	{ "admin", "waitIdle", "", "wait until background work has finished",
	  "Returns when the leader and all live workers have finished their "
	  "writes to the cache and its index, block reports, jobs, preloads, "
	  "replica repairs and rebalancing. Their metrics and statistics are "
	  "then up to date. After the timeout, it names each process that is "
	  "busy, with its work, or that does not answer.\n"
	  "It does not wait for mountpoints, for scrubs, or for files to be "
	  "persisted; use fs persist for that. A replica that was evicted is "
	  "restored up to a minute later; it does not wait for that either.",
	  "0 if the cluster is idle, 1 after the timeout or on failure, 2 on a "
	  "usage error, 3 if it is idle except for workers of an older "
	  "release, which cannot be checked.",
	  wait_idle_flags, 0, 0, cmd_wait_idle },
	{ 0 },
};
