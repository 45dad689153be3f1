/*
 * Who asks by WebHDFS: a name that is believed, a name with its secret,
 * Kerberos, or a delegation token.  api.webhdfs-auth says which of these count.
 *
 * Besides the codes of the cluster, an admission ends with these:
 *
 *   -ENOKEY        it is not said who asks
 *   -EKEYREJECTED  that is not believed; with both, WWW-Authenticate has been
 *                  added to the answer
 *   -EKEYEXPIRED   a token is wrong, cancelled or too old
 *   -EACCES        there is no such user, it may not act for another, or a web
 *                  page may have made the request
 */
#pragma once

#include "api/request/request.h"

struct webhdfs_auth;

/* For a face that listens at `address`, HOST:PORT; it lasts as long as the
 * process.  NULL: `err` says what is wrong. */
struct webhdfs_auth *webhdfs_auth_new(struct api *api, const char *address,
				      struct err *err);

/* Sets req->claimed and req->user, which with `doas` is the user that is acted
 * for. It may add fields to the answer. */
void webhdfs_admit(struct webhdfs_auth *auth, struct api_request *req,
		   api_request_fn done);

/*
 * For the Location of a redirect: "delegation=...", encoded, with which every
 * api process of the cluster admits this operation on this path as req->user,
 * any number of times and for hours.  It stands in place of user.name, doas and
 * delegation, costs no call, and stays for as long as the visit lives.
 */
const char *webhdfs_pass(struct webhdfs_auth *auth, struct api_request *req);

/* The operations GETDELEGATIONTOKEN, RENEWDELEGATIONTOKEN and
 * CANCELDELEGATIONTOKEN. */
void webhdfs_get_token(struct api_request *req);
void webhdfs_renew_token(struct api_request *req);
void webhdfs_cancel_token(struct api_request *req);
