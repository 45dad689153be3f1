/* Whether the mountpoints of this host get passthrough, by their metrics. */

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cli/doctor/doctor.h"
#include "cli/process.h"

static const struct refusal {
	const char *outcome, *cause, *mend;
} refusals[] = {
	{ "no_kernel", "it was mounted without it",
	  "mount it again, on Linux 6.9 or later with "
	  "CONFIG_FUSE_PASSTHROUGH" },
	{ "no_privilege", "its process lacks CAP_SYS_ADMIN",
	  "run it as root, outside of a user namespace" },
	{ "file_system", "the kernel refuses the files of the cache",
	  "put worker.dirs on a plain file system, not on overlayfs" },
};

struct look {
	struct finding *finding;
	const char *name; /* of the process that is asked */
	unsigned long long used, others;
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
	const struct refusal *r;
	struct look *l = arg;

	l->used += opens(text, "used");
	l->others += opens(text, "not_local") + opens(text, "busy");
	for (r = refusals; r < refusals + ARRAY_SIZE(refusals); r++)
		if (opens(text, r->outcome))
			FOUND(l->finding, WARN, r->mend,
			      "%s has no passthrough: %s", l->name, r->cause);
	free(text);
	return 0;
}

void doctor_passthrough(struct cli *cli, struct finding *f)
{
	struct look l = { .finding = f };
	struct processes all;
	size_t i;

	FOUND(f, GOOD, NULL, "no mountpoint to ask");
	if (processes_find(cli, "fuse", &all))
		return;
	/* One that does not answer is the finding of another check. */
	for (i = 0; i < all.n; i++) {
		l.name = all.at[i].name;
		if (!process_call(cli, &all.at[i], client_metrics(), on_metrics,
				  &l) &&
		    f->level == GOOD)
			FOUND(f, GOOD, NULL,
			      "used by %llu opens; %llu found their file not "
			      "whole on this host, or open without it",
			      l.used, l.others);
	}
	processes_free(&all);
}
