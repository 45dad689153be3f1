/* The help and the manual pages of the commands in mount.h. */
#include <assert.h>

#include "cli/run/mount/mount.h"
#include "cli/run/options.h"
#include "cli/run/run.h"

static struct cli_flag mount_flags[24];

static const struct cli_command mount_command = {
	.group = "mount",
	.name = "",
	.synopsis = "STORAGE FOLDER",
	.summary = "mount and cache a storage until it is unmounted",
	.details =
		"Starts acached in the background, and returns when FOLDER "
		"shows STORAGE, which is a URI such as s3://BUCKET/PREFIX, "
		"a directory, or a snapshot's manifest. "
		"FOLDER is created if it is missing. The storage "
		"is writable unless you give --read-only or --scratch.\n"
		"This is `acached run` on one node and without a command. It "
		"uses the same cache, and first persists the writes that a "
		"failed or killed run or mount has left. Without root, it "
		"needs fusermount3.\n"
		"The mount lasts until `acached unmount FOLDER`. Only that "
		"command waits for uploads; sync, umount and fusermount3 do "
		"not.\n"
		"On SIGTERM, the mount persists its writes and keeps serving. "
		"It ends once no file is open and its cgroup has no other "
		"process, so a login shell or notebook in that cgroup keeps it "
		"alive. `acached cache` shows the process to signal. Once the "
		"mount has ended in this way, or by SIGKILL, FOLDER gives "
		"errors until you mount or unmount it.\n"
		"With --foreground, SIGTERM and SIGINT mean `acached unmount`, "
		"which is repeated until FOLDER is free. `acached mount` then "
		"has the exit status of acached-unmount(1).\n"
		"Without --foreground, repeating the command succeeds, and "
		"prints the warnings so far. To change the storage, the "
		"options or the credentials, unmount first. To add a storage "
		"to a standing cluster, see `acached fs mount`.",
	.statuses = "0 if FOLDER shows STORAGE; 2 on a usage error; 125 if "
		    "acached cannot start, or if FOLDER is mounted with "
		    "another storage or other options.",
	.flags = mount_flags,
};

const struct cli_command *mount_usage(void)
{
	size_t n = 0;

	mount_flags[n++] = mount_foreground_flag;
	for (const struct cli_flag *f = run_usage.flags; f->letter; f++) {
		if (run_option_fits_mount(f->letter))
			mount_flags[n++] = *f;
		assert(n < ARRAY_SIZE(mount_flags));
	}
	return &mount_command;
}

static const struct cli_flag unmount_flags[] = {
	{ 'q', "quiet", NULL, "print only warnings and errors" },
	{ 'h', "help", NULL, "show the help" },
	{ 0 },
};

const struct cli_command unmount_usage = {
	.group = "unmount",
	.name = "",
	.synopsis = "FOLDER",
	.summary = "persist the writes of `acached mount`, and end it",
	.details =
		"Unmounts FOLDER, persists all writes, and stops its acached. "
		"It prints the mount's warnings and a summary on standard "
		"error. The cache stays for the next mount or run.\n"
		"It refuses a folder in which a process has an open file or "
		"its working directory, also in a container. If you interrupt "
		"it, persisting "
		"continues; repeat it to wait again. If the uploads make no "
		"progress for the mount's --persist-timeout, it fails, and "
		"keeps the writes for the next mount or run.",
	.statuses = "0 if all writes are persisted; 2 on a usage error; 125 if "
		    "FOLDER is in use or not mounted, if its acached was "
		    "killed, or if a write is not persisted, as in "
		    "acached-run(1).",
	.flags = unmount_flags,
};
