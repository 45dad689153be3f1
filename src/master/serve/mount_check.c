/* Implements mount_check.h. */

#include "master/serve/mount_check.h"

#include <errno.h>

#include "base/option.h"
#include "master/metadata/mount_origin.h"
#include "master/metadata/own_options.h"

/* Only the end of a job removes scratch entries. */
static int mount_check_scratch(const struct own_options *own, bool is_job,
			       struct err *err)
{
	if (own->has_scratch && !is_job)
		return err_set(err, -EINVAL,
			       SCRATCH_OPTION
			       " is only for the --scratch of "
			       "`acached run` and `acached mount`");
	if (own->has_scratch && own->writable)
		return err_set(err, -EROFS,
			       "a storage with --scratch cannot be writable");
	return 0;
}

/* A secret that is not sealed must not reach the journal; the storage's driver
 * looks at its own options. */
int mount_check_options(const struct mount_request *req, bool is_job,
			struct err *err)
{
	const struct mount_option *o;
	struct own_options own;
	size_t i;
	int rv;

	if (option_uri_has_secret(req->uri.ptr, req->uri.len))
		return err_set(err, -EINVAL, "the URI " OPTION_URI_HAS_SECRET);
	for (i = 0; i < req->options.n; i++) {
		o = &req->options.at[i];
		if (option_proxy_has_login(o->key.ptr, o->key.len, o->value.ptr,
					   o->value.len))
			return err_set(err, -EINVAL,
				       "%.*s " OPTION_PROXY_HAS_LOGIN,
				       (int)o->key.len, o->key.ptr);
		if (o->value.len && option_is_secret(o->key.ptr, o->key.len))
			return err_set(err, -EINVAL,
				       "option %.*s is a secret, but was sent "
				       "unencrypted",
				       (int)o->key.len, o->key.ptr);
	}
	/* An older leader could not open it. */
	if (!is_job && snapshot_manifest_uri(req->options).len)
		return err_set(err, -EINVAL,
			       "only the --ufs of a job takes the URI of a "
			       "manifest: use `acached fs snapshot mount`");
	rv = own_options_read(req->options.at, req->options.n, &own, err);
	return rv ? rv : mount_check_scratch(&own, is_job, err);
}
