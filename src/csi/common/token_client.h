/*
 * A short-lived client with the rights of one volume's token.
 *
 * It uses the driver's master.addresses, never those in the token.  Like a
 * command, it creates no identity.
 */
#pragma once

#include "client/client.h"
#include "runtime/config/config.h"

struct csi_token_client;

/* `token` is from csi_volume_token().  Calls wait for a master for `wait_ms`.
 * It does not block, and a refused token shows in the first call. */
int csi_token_client_open(struct csi_token_client **out, struct loop *loop,
			  const struct config *config, const char *token,
			  uint64_t wait_ms, struct err *err) MUST_CHECK;
struct client *csi_token_client_get(const struct csi_token_client *t);
/* Whether `path` is strictly below one of the token's paths.  False until the
 * masters have answered a call. */
bool csi_token_client_is_above(const struct csi_token_client *t,
			       const char *path);
/* Calls that are in flight fail with -ECANCELED.  You may call it from a call's
 * callback.  Accepts NULL. */
void csi_token_client_close(struct csi_token_client *t);
