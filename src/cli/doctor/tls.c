/* The check of `admin doctor` that names the processes of releases without
 * TLS. */

#include <errno.h>
#include <string.h>

#include "cli/doctor/doctor.h"

#define NAMED_MAX 10

static void tls_append_names(struct finding *f,
			     const struct tls_policy_reply *r)
{
	size_t len = strlen(f->what);

	for (size_t i = 0; i < r->old.n && i < NAMED_MAX; i++) {
		snprintf(f->what + len, sizeof(f->what) - len, "%s%.*s%s",
			 i ? ", " : " ", (int)r->old.at[i].len,
			 r->old.at[i].ptr,
			 i < r->n_old ? "" : " (within the last 10 minutes)");
		len = strlen(f->what);
	}
	if (r->old.n > NAMED_MAX)
		snprintf(f->what + len, sizeof(f->what) - len,
			 ", and more, which `acached admin tls` lists");
}

static int tls_on_reply(void *arg, const void *reply)
{
	const struct tls_policy_reply *r = reply;
	struct finding *f = arg;

	if (r->required) {
		FOUND(f, GOOD, NULL, "TLS is required");
	} else if (!r->old.n) {
		FOUND(f, GOOD, NULL,
		      "all processes use TLS, but old releases are still "
		      "admitted");
	} else {
		FOUND(f, WARN,
		      "upgrade them, and then run `acached admin tls require`",
		      "processes of release 0.1.0 or 0.2.0 do not encrypt "
		      "their "
		      "traffic:");
		tls_append_names(f, r);
	}
	return 0;
}

/* The check `cluster` reports a leader that does not answer. */
void doctor_tls(struct cli *cli, struct finding *f)
{
	if (cli_call(cli, client_tls_policy(TLS_STATUS, false), tls_on_reply,
		     f) == -EOPNOTSUPP)
		FOUND(f, WARN, "upgrade the masters",
		      "the leader is of release 0.1.0 or 0.2.0, and does not "
		      "encrypt its traffic");
}
