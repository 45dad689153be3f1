/* The `unmounted` check of `admin doctor`: files that lie outside all mounts.
 */

#include <stdlib.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "cli/doctor/doctor.h"
#include "cli/text.h"

enum { ROOT_INO = 1, NAMED_MAX = 5 };

static int unmounted_on_reply(void *finding, const void *reply)
{
	const struct unstored_reply *r = reply;
	struct finding *f = finding;
	char names[NAMED_MAX * 512] = "";
	size_t n = 0, len = 0;

	for (size_t i = 0; i < r->paths.n && i < r->reasons.n && i < r->modes.n;
	     i++) {
		char *path;

		if (r->reasons.at[i] != UNSTORED_NO_MOUNT ||
		    !S_ISREG(r->modes.at[i]) || n++ >= NAMED_MAX)
			continue;
		path = mem_strn((const char *)r->paths.at[i].ptr,
				r->paths.at[i].len);
		len += (size_t)snprintf(names + len, sizeof(names) - len,
					"%s%.500s", len ? ", " : "",
					TEXT_PATH(path));
		free(path);
	}
	if (n)
		FOUND(f, WARN,
		      "to keep such files, move them below a writable mount "
		      "with `acached fs mv`",
		      "%s%zu %s outside all mounts, and will never reach a "
		      "storage: %s%s",
		      r->more ? "at least " : "", n,
		      n == 1 ? "file is" : "files are", names,
		      n > NAMED_MAX ? ", ..." : "");
	else if (r->more)
		FOUND(f, WARN,
		      "run `acached fs persist /` to see why they are not "
		      "stored",
		      "cannot tell whether files are outside all mounts: more "
		      "than %zu entries are in no storage",
		      r->paths.n);
	return 0;
}

/* A token may not permit the call; the check then says nothing. */
void doctor_unmounted(struct cli *cli, struct finding *f)
{
	if (cli_call(cli, client_unstored(ROOT_INO), unmounted_on_reply, f))
		f->what[0] = '\0';
}
