/* The commands and options of Alluxio 2.9 that acached does not have under the
 * same name.  doc/reference/alluxio-mappings.md summarizes them. */

#include "cli/alluxio/dialect.h"

#define NONE "there is no replacement"

#define SYNC                                                           \
	"set the mount option acached.sync.interval with `acached fs " \
	"updateMount`, or refresh a path with `acached fs syncMetadata`"
#define FORMAT                                                                 \
	NONE ": a role that starts with an empty state directory initializes " \
	     "it"
#define DOCTOR \
	"use `acached admin doctor` to check the cluster and its storages"
#define JOBS                                                           \
	"use `acached fs getCmdStatus JOB`, or `acached fs load PATH " \
	"--progress`"
#define WORKER_ID " WORKER`, with the ID that `acached admin report` shows"

const struct alluxio_command alluxio_commands[] = {
	{ "fs CRC64Check", NULL, "use `acached fs checksum`" },
	{ "fs freeWorker", NULL,
	  "use `acached fs free` to drop cached data, or `acached admin "
	  "decommission` to retire a worker" },
	{ "fs getSyncPathList", NULL,
	  "`acached fs mount` shows the mounts that have the option "
	  "acached.sync.interval" },
	{ "fs lsPathInAlluxio", NULL, "use `acached fs ls`" },
	{ "fs needsSync", "fs syncMetadata", NULL },
	{ "fs setDirectChildrenLoaded", NULL, SYNC },
	{ "fs setXAttr", NULL, "use setfattr(1) on a mountpoint" },
	{ "fs startSync", NULL, SYNC },
	{ "fs stopSync", NULL,
	  "use `acached fs updateMount --option acached.sync.interval=never` "
	  "on the mount" },
	{ "fs syncDirNextTime", NULL, SYNC },
	{ "fs syncNextTime", NULL, SYNC },

	{ "fsadmin", "admin", NULL },
	{ "fsadmin backup", NULL,
	  "use `acached admin backup DEST`, which writes to this host instead "
	  "of the root storage" },
	{ "fsadmin decommissionWorker", NULL,
	  "use `acached admin decommission" WORKER_ID },
	{ "fsadmin doctor configuration", "admin doctor", NULL },
	{ "fsadmin doctor storage", "admin doctor", NULL },
	{ "fsadmin enableWorker", NULL,
	  "use `acached admin recommission" WORKER_ID },
	{ "fsadmin getBlockInfo", NULL,
	  "use `acached fs explain PATH`, which shows the blocks of a file" },
	{ "fsadmin journal checkpoint", NULL,
	  NONE ": the masters write checkpoints automatically" },
	{ "fsadmin journal quorum", NULL, "use `acached admin quorum`" },
	{ "fsadmin journal quorum elect", "admin quorum transfer", NULL },
	{ "fsadmin journal quorum info", "admin quorum info", NULL },
	{ "fsadmin journal quorum remove", "admin quorum remove", NULL },
	{ "fsadmin metrics clear", NULL,
	  NONE ": counters only grow while a process runs" },
	{ "fsadmin pathConf", NULL,
	  "set policies with `acached fs setWriteType`, `acached fs "
	  "setReplication` and `acached fs setTtl`, and show them with "
	  "`acached fs stat`" },
	{ "fsadmin report", "fsadmin report", NULL },
	{ "fsadmin report capacity", "fsadmin report capacity", NULL },
	{ "fsadmin report jobservice", NULL, JOBS },
	{ "fsadmin report metrics", "admin metrics", NULL },
	{ "fsadmin report proxy", NULL,
	  "`acached status` shows the gateways of this host" },
	{ "fsadmin report summary", "fsadmin report summary", NULL },
	{ "fsadmin report ufs", "fsadmin report ufs", NULL },
	{ "fsadmin statelock", NULL, NONE ": acached has no state lock" },
	{ "fsadmin ufs", NULL,
	  "use `acached fs updateMount PATH` with --readonly or --writable" },
	{ "fsadmin updateConf", NULL,
	  "edit the configuration and restart the role; only the log level "
	  "changes at run time, with `acached admin logLevel`" },

	{ "job", NULL, JOBS },
	{ "job cancel", "fs getCmdStatus --stop", NULL },
	{ "job getCmdStatus", "fs getCmdStatus", NULL },
	{ "job leader", "fs leader", NULL },
	{ "job load", "fs load", NULL },
	{ "job ls", NULL, JOBS },
	{ "job stat", "fs getCmdStatus", NULL },

	{ "bootstrapConf", NULL,
	  "edit the sample acached.conf, or convert Alluxio's configuration "
	  "with `acached admin import-alluxio`" },
	{ "clearCache", NULL,
	  NONE " for dropping the page cache; `acached fs free` drops cached "
	       "files" },
	{ "collectInfo", NULL, "use `acached admin collect`" },
	{ "copyDir", NULL, NONE "; copy files to other hosts with rsync(1)" },
	{ "docGen", NULL, "use `acached admin config --explain`" },
	{ "extensions", NULL, NONE ": all storage drivers are built in" },
	{ "format", NULL, FORMAT },
	{ "formatJournal", NULL, FORMAT },
	{ "formatMaster", NULL, FORMAT },
	{ "formatMasters", NULL, FORMAT },
	{ "formatWorker", NULL, FORMAT },
	{ "getConf", NULL, "use `acached admin config`" },
	{ "killAll", NULL, "use `acached stop` on each host" },
	{ "logLevel", "admin logLevel", NULL },
	{ "readJournal", NULL, "use `acached admin journal dump`" },
	{ "runClass", NULL, NONE },
	{ "runHdfsMountTests", NULL, DOCTOR },
	{ "runHmsTests", NULL, NONE },
	{ "runJournalCrashTest", NULL, NONE },
	{ "runMiniBenchmark", NULL, NONE },
	{ "runTest", NULL, DOCTOR },
	{ "runTests", NULL, DOCTOR },
	{ "runUfsIOTest", NULL, NONE },
	{ "runUfsTests", NULL, DOCTOR },
	{ "table", NULL, NONE ": acached has no table catalog" },
	{ "upgradeJournal", NULL, "use `acached admin upgrade`" },
	{ "validateConf", NULL, "use `acached admin config`" },
	{ "validateEnv", NULL, DOCTOR },
	{ 0 },
};

#define LOAD " load distributedLoad "

#define ONLY_MTIME                                                       \
	"acached shows only the modification time, which Alluxio calls " \
	"lastModificationTime"
#define BY_WORKER                                                         \
	"`acached admin report capacity` shows the usage of each worker " \
	"and tier"
#define METADATA_JOB                                                          \
	"use `acached fs load --metadata-only` with --submit, --progress or " \
	"--stop"
#define UNMOUNT "use `acached fs unmount` first"

const struct alluxio_option alluxio_options[] = {
	{ " checkConsistency ", "-t", "*", NULL, NULL },
	{ " checkConsistency ", "--threads", "*", NULL, NULL },
	{ " du ", "-g", NULL, NULL, BY_WORKER },
	{ " du ", "-m", NULL, NULL, BY_WORKER },
	{ " du ", "--memory", NULL, NULL, BY_WORKER },
	{ " getCmdStatus ", "-v", NULL, NULL, NULL },
	{ LOAD, "--active-jobs", "*", NULL, NULL },
	{ LOAD, "--batch-size", "*", NULL, NULL },
	{ LOAD, "--excluded-locality", "*", NULL, "use --excluded-hosts" },
	{ LOAD, "--excluded-locality-file", "*", NULL,
	  "use --excluded-hosts or --excluded-host-file" },
	{ LOAD, "--locality", "*", NULL, "use --hosts" },
	{ LOAD, "--locality-file", "*", NULL, "use --hosts or --host-file" },
	{ LOAD, "--passive-cache", NULL, NULL, NULL },
	{ LOAD, "--path", NULL, NULL, NULL }, /* its value is the argument */
	{ LOAD, "--skip-if-exists", NULL, NULL, NULL },
	{ " loadMetadata ", "-F", NULL, NULL, NULL },
	{ " loadMetadata ", "-v2", NULL, NULL, NULL },
	{ " loadMetadata ", "-d", "ALL", "-R", NULL },
	{ " loadMetadata ", "-d", "*", NULL, NULL },
	{ " loadMetadata ", "-p", "*", NULL, NULL },
	{ " loadMetadata ", "--polling", "*", NULL, NULL },
	{ " loadMetadata ", "-a", NULL, NULL, METADATA_JOB },
	{ " loadMetadata ", "--async", NULL, NULL, METADATA_JOB },
	{ " loadMetadata ", "-id", "*", NULL, METADATA_JOB },
	{ " loadMetadata ", "-o", "load", NULL, NULL },
	{ " loadMetadata ", "-o", "*", NULL, METADATA_JOB },
	{ " loadMetadata ", "--option", "*", NULL, METADATA_JOB },
	{ " logLevel ", "--target", "workers", "--target=worker", NULL },
	{ " logLevel ", "--target", "job_master", "--target=master", NULL },
	{ " logLevel ", "--target", "job_workers", "--target=worker", NULL },
	{ " ls ", "-m", NULL, NULL, NULL },
	{ " ls ", "--omit-mount-info", NULL, NULL, NULL },
	{ " ls ", "--sort", "creationTime", NULL, ONLY_MTIME },
	{ " ls ", "--sort", "lastAccessTime", NULL, ONLY_MTIME },
	{ " ls ", "--timestamp", "lastModificationTime", NULL, NULL },
	{ " ls ", "--timestamp", "*", NULL, ONLY_MTIME },
	{ " mount ", "--remount", NULL, NULL, NULL },
	{ " mount updateMount ", "--shared", NULL, NULL, NULL },
	{ " quorum ", "-address", NULL, NULL, NULL }, /* as for --path */
	{ " quorum ", "-domain", "MASTER", NULL, NULL },
	{ " quorum ", "-domain", "*", NULL,
	  "acached has no job master; use -domain MASTER" },
	{ " doctor report ", "-h", NULL, "--help", NULL },
	{ " report ", "-decommissioned", NULL, "--decommissioned", NULL },
	{ " report ", "-live", NULL, "--live", NULL },
	{ " report ", "-lost", NULL, "--lost", NULL },
	{ " report ", "-workers", NULL, "--workers", NULL },
	{ " rm ", "-m", NULL, NULL, UNMOUNT },
	{ " rm ", "--deleteMountPoint", NULL, NULL, UNMOUNT },
	{ " rm ", "-s", "*", NULL, NULL },
	{ " rm ", "--syncParentNextTime", "*", NULL, NULL },
	{ " setTtl ", "--action", "DELETE_ALLUXIO", "--action=delete", NULL },
	{ " stat ", "--file-id", NULL, NULL, NONE "; give the path" },
	{ " stat ", "-fileId", NULL, NULL, NONE "; give the path" },
	{ 0 },
};
