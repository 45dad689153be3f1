/* Implements storage_threads.h. */
#include "master/metadata/storage_threads.h"

#include <string.h>

#include "base/crc64nvme.h"
#include "ufs/driver.h"
#include "ufs/ufs_threads.h"

static struct ufs_threads ufs_threads; /* belongs to ufs_loop */

int storage_threads_start(struct workpool **common)
{
	const int rv = ufs_threads_open(&ufs_threads);

	*common = ufs_threads.common;
	return rv;
}

void storage_threads_stop(void)
{
	ufs_threads_close(&ufs_threads);
}

int storage_threads_open(struct ufs **out, const struct ufs_env *env,
			 const char *uri, struct err *err)
{
	struct ufs_env own = *env;

	if (ufs_driver_for(uri) == &ufs_local)
		own.pool = ufs_threads_for(&ufs_threads,
					   crc64nvme(0, uri, strlen(uri)));
	return ufs_open(out, &own, uri, err);
}
