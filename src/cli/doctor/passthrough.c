/*
 * The `passthrough` check of `admin doctor`.  With FUSE passthrough, the kernel
 * reads cached files directly instead of through the fuse process.  The check
 * reads the metrics of each mountpoint on this host, and explains why
 * passthrough was refused, if it was.
 */

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cli/doctor/doctor.h"
#include "cli/process.h"

/* By the `outcome` label of acached_fuse_passthrough_total. */
static const struct passthrough_refusal {
	const char *outcome, *cause, *fix;
} refusals[] = {
	{ "no_kernel", "the kernel did not offer it at mount time",
	  "mount it again on Linux 6.9 or later with CONFIG_FUSE_PASSTHROUGH" },
	{ "no_privilege", "its process lacks CAP_SYS_ADMIN",
	  "run it as root, outside of a user namespace" },
	{ "file_system",
	  "the kernel does not allow it on the file system of the cache",
	  "put worker.dirs on a plain file system, not on overlayfs" },
};

struct passthrough_check {
	struct finding *finding;
	const char *name; /* of the process that is being queried */
	unsigned long long used,
		others; /* opens with and without passthrough */
};

static unsigned long long opens(const char *metrics, const char *outcome)
{
	char *name = mem_printf(
		"acached_fuse_passthrough_total{outcome=\"%s\"}", outcome);
	const char *at = strstr(metrics, name);
	const size_t len = strlen(name);

	free(name);
	return at ? strtoull(at + len, NULL, 10) : 0;
}

static int on_metrics(void *arg, const void *reply)
{
	const struct metrics_reply *m = reply;
	char *text = mem_strn(m->text.ptr, m->text.len);
	const struct passthrough_refusal *r;
	struct passthrough_check *l = arg;

	l->used += opens(text, "used");
	l->others += opens(text, "not_local") + opens(text, "busy");
	for (r = refusals; r < refusals + ARRAY_SIZE(refusals); r++)
		if (opens(text, r->outcome))
			FOUND(l->finding, WARN, r->fix,
			      "%s has no passthrough: %s", l->name, r->cause);
	free(text);
	return 0;
}

void doctor_passthrough(struct cli *cli, struct finding *f)
{
	struct passthrough_check l = { .finding = f };
	struct processes all;
	size_t i;

	FOUND(f, GOOD, NULL, "no mountpoint to check");
	if (processes_find(cli, "fuse", &all))
		return;
	/* The `mountpoints` check reports mountpoints that do not respond. */
	for (i = 0; i < all.n; i++) {
		l.name = all.at[i].name;
		if (!process_call(cli, &all.at[i], client_metrics(), on_metrics,
				  &l) &&
		    f->level == GOOD)
			FOUND(f, GOOD, NULL,
			      "used by %llu opens; not used by %llu, whose "
			      "file was not fully cached on this host or was "
			      "already open without passthrough",
			      l.used, l.others);
	}
	processes_free(&all);
}
