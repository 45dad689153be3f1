/* Implements s3_process.h. */
#include "ufs/s3/s3_process.h"

#include <errno.h>
#include <jansson.h>

#include "base/mem.h"
#include "runtime/system/iso_time.h"

static char *process_copy_field(const json_t *object, const char *name)
{
	const char *text = json_string_value(json_object_get(object, name));

	return text && text[0] ? mem_str(text) : NULL;
}

static bool process_has_expired(const struct s3_keys *k)
{
	return k->expires && k->expires <= time(NULL);
}

int s3_process_parse(struct s3_keys *out, const char *output, struct err *err)
{
	json_t *all = json_loads(output, 0, NULL);
	const json_t *expiration = json_object_get(all, "Expiration");
	const char *fault = NULL;
	int rv;

	*out = (struct s3_keys){
		.access_key = process_copy_field(all, "AccessKeyId"),
		.secret_key = process_copy_field(all, "SecretAccessKey"),
		.session_token = process_copy_field(all, "SessionToken"),
		.expires = iso_time_parse(json_string_value(expiration)),
	};
	if (json_integer_value(json_object_get(all, "Version")) != 1)
		fault = "it must print one JSON object whose Version is 1";
	else if (!out->access_key || !out->secret_key)
		fault = "its output lacks AccessKeyId or SecretAccessKey";
	else if (expiration && !json_is_null(expiration) && !out->expires)
		fault = "its Expiration must have the form "
			"2030-01-31T12:00:00Z";
	else if (process_has_expired(out))
		fault = "its credentials have expired: log in again, or check "
			"the clock";
	json_decref(all);
	rv = fault ? err_set(err, -EBADMSG, "%s", fault)
		   : s3_keys_check(out, err);
	if (rv)
		s3_keys_close(out);
	return rv;
}

static int process_check(const char *output, time_t *expires, struct err *err)
{
	struct s3_keys keys;
	const int rv = s3_process_parse(&keys, output, err);

	*expires = keys.expires;
	s3_keys_close(&keys);
	return rv;
}

struct login_process *s3_process_open(const char *line)
{
	static const struct login_program kind = {
		.name = "credential_process",
		.module = "s3",
		.event = "credential_process failed",
		.missing = "give the full path of a program",
		.check = process_check,
	};

	return login_process_open(&kind, line);
}

int s3_process_poll(struct login_process *p, uint64_t *seen,
		    struct s3_keys *out, struct err *err)
{
	char *output = NULL;
	int rv = login_process_poll(p, seen, &output, err);

	/* If they have expired just now, the next call runs the command. */
	if (!rv && s3_process_parse(out, output, &(struct err){ 0 }))
		rv = -EINPROGRESS;
	s3_keys_wipe(&output);
	return rv;
}
