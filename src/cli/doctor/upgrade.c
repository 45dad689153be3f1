/* The check of `admin doctor` that names the features that wait until an
 * upgrade is finalized. */

#include <string.h>

#include "cli/doctor/doctor.h"
#include "wire/format.h"

static void upgrade_append(struct finding *f, const char *separator,
			   const char *text)
{
	const size_t len = strlen(f->what);

	snprintf(f->what + len, sizeof(f->what) - len, "%s%s", separator, text);
}

static int upgrade_on_status(void *arg, const void *reply)
{
	const struct upgrade_reply *r = reply;
	const struct format_step *step = format_next_step(r->format);
	struct finding *f = arg;
	unsigned waiting = 0;

	if (!step) {
		FOUND(f, GOOD, NULL, "finalized");
		return 0;
	}
	FOUND(f, WARN,
	      "when you no longer want to roll back, run `acached "
	      "admin upgrade finalize`",
	      "format %u is not finalized, so a rollback to %s is possible",
	      step->format, step->old_release);
	for (; step; step = format_next_step(step->format))
		for (const char *const *name = step->features; name && *name;
		     name++)
			upgrade_append(
				f, waiting++ ? ", " : "; these features wait: ",
				*name);
	return 0;
}

/* Other checks report a leader that does not answer, or lacks this call. */
void doctor_upgrade(struct cli *cli, struct finding *f)
{
	if (cli_call(cli, client_upgrade(false), upgrade_on_status, f))
		f->what[0] = '\0';
}
