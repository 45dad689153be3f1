/*
 * Authenticates WebHDFS requests by a user name alone, a name and secret,
 * Kerberos, or a delegation token.  api.webhdfs-auth selects the accepted
 * methods.
 *
 * Besides errors from the cluster, authentication can fail with:
 *
 *   -ENOKEY        the request has no credentials
 *   -EKEYREJECTED  the credentials are wrong
 *   -EKEYEXPIRED   a token is invalid, cancelled or expired
 *   -EACCES        the user does not exist or may not impersonate another, the
 *                  client's account may not use that name alone, or the request
 *                  may come from another site's web page
 *   ERR_THROTTLED  too many wrong secrets came from the client's address
 *
 * For the first two, WWW-Authenticate has been added to the response.
 */
#pragma once

#include "api/request/request.h"

struct webhdfs_auth;

/* Creates the authentication state of a gateway that listens on `address`
 * (HOST:PORT).  It is never freed.  Returns NULL and sets `err` on failure. */
struct webhdfs_auth *webhdfs_auth_new(struct api *api, const char *address,
				      struct err *err);
/* The same for another loop. */
struct webhdfs_auth *webhdfs_auth_share(const struct webhdfs_auth *first,
					struct api *api);

/* Authenticates the request, and sets req->claimed and req->user.  With `doas`,
 * req->user is the impersonated user.  May add response headers.  Call it in
 * the handler of `ex`. */
void webhdfs_authenticate(struct webhdfs_auth *auth, struct api_request *req,
			  const struct http_exchange *ex, api_request_fn done);

/*
 * Returns an encoded "delegation=..." parameter for the Location of a redirect.
 *
 * With this token, every api process of the cluster accepts this operation on
 * this path as req->user, any number of times and for hours.  It replaces the
 * parameters user.name, doas and delegation.  Creating it needs no call to the
 * master.  The string is valid as long as the request.
 */
const char *webhdfs_redirect_token(struct webhdfs_auth *auth,
				   struct api_request *req);

/* The operations GETDELEGATIONTOKEN, RENEWDELEGATIONTOKEN and
 * CANCELDELEGATIONTOKEN. */
void webhdfs_get_token(struct api_request *req);
void webhdfs_renew_token(struct api_request *req);
void webhdfs_cancel_token(struct api_request *req);
