/* The threads of the master's storages (ufs/ufs_threads.h).  They belong to the
 * process, since a stalled call can outlast a term. */
#pragma once

#include "ufs/ufs.h"

/* Sets *common to the value for storage_env.pool. */
int storage_threads_start(struct workpool **common) MUST_CHECK;
/* Call it after the loop of the storages has ended. */
void storage_threads_stop(void);

/* For storage_env.open: like ufs_open(), with a pool for each directory. */
int storage_threads_open(struct ufs **out, const struct ufs_env *env,
			 const char *uri, struct err *err);
