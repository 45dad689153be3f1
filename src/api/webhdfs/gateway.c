/*
 * Dispatches WebHDFS requests: looks up the operation, authenticates the user,
 * and parses the path.  The first request also fetches the cluster's block
 * size, which never changes.
 *
 * Read-modify-write operations are serialized per path, so that none of them
 * acts on state that another is about to change.
 */
#include <errno.h>
#include <string.h>
#include <strings.h>

#include "api/webhdfs/auth.h"
#include "api/webhdfs/locality.h"
#include "api/webhdfs/operations.h"

/* clang-format off */
#define OP(method_, name_, serve_) \
	{ .name = #name_, .method = #method_, .serve = (serve_) }
#define SERIAL_OP(method_, name_, serve_) \
	{ .name = #name_, .method = #method_, .serve = (serve_), .serialized = true }
#define TOKEN_OP(method_, name_, serve_) \
	{ .name = #name_, .method = #method_, .serve = (serve_), .is_token_op = true }

/* The most frequent operations come first. */
static const struct webhdfs_op operations[] = {
	OP(GET, GETFILESTATUS, webhdfs_getfilestatus),
	OP(GET, OPEN, webhdfs_open),
	OP(GET, GET_BLOCK_LOCATIONS, webhdfs_get_block_locations),
	OP(GET, GETFILEBLOCKLOCATIONS, webhdfs_getfileblocklocations),
	OP(GET, LISTSTATUS, webhdfs_liststatus),
	OP(PUT, CREATE, webhdfs_create),
	OP(PUT, RENAME, webhdfs_rename),
	OP(PUT, MKDIRS, webhdfs_mkdirs),
	OP(DELETE, DELETE, webhdfs_delete),

	OP(GET, CHECKACCESS, webhdfs_checkaccess),
	OP(GET, GETACLSTATUS, webhdfs_getaclstatus),
	OP(GET, GETCONTENTSUMMARY, webhdfs_getcontentsummary),
	OP(GET, GETECPOLICY, webhdfs_getecpolicy),
	OP(GET, GETFILECHECKSUM, webhdfs_getfilechecksum),
	OP(GET, GETFILELINKSTATUS, webhdfs_getfilelinkstatus),
	OP(GET, GETHOMEDIRECTORY, webhdfs_gethomedirectory),
	OP(GET, GETLINKTARGET, webhdfs_getlinktarget),
	OP(GET, GETQUOTAUSAGE, webhdfs_getquotausage),
	OP(GET, GETSERVERDEFAULTS, webhdfs_getserverdefaults),
	OP(GET, GETSNAPSHOTTABLEDIRECTORYLIST, webhdfs_getsnapshottabledirectorylist),
	OP(GET, GETSTATUS, webhdfs_getstatus),
	OP(GET, GETTRASHROOT, webhdfs_gettrashroot),
	OP(GET, GETTRASHROOTS, webhdfs_gettrashroots),
	OP(GET, GETXATTRS, webhdfs_getxattrs),
	OP(GET, LISTSTATUS_BATCH, webhdfs_liststatus_batch),
	OP(GET, LISTXATTRS, webhdfs_listxattrs),
	OP(POST, APPEND, webhdfs_append),
	OP(PUT, CREATESYMLINK, webhdfs_createsymlink),
	OP(PUT, REMOVEXATTR, webhdfs_removexattr),
	OP(PUT, SETOWNER, webhdfs_setowner),
	OP(PUT, SETREPLICATION, webhdfs_setreplication),
	OP(PUT, SETTIMES, webhdfs_settimes),
	OP(PUT, SETXATTR, webhdfs_setxattr),

	SERIAL_OP(POST, CONCAT, webhdfs_concat),
	SERIAL_OP(POST, TRUNCATE, webhdfs_truncate),
	SERIAL_OP(PUT, MODIFYACLENTRIES, webhdfs_modifyaclentries),
	SERIAL_OP(PUT, REMOVEACL, webhdfs_removeacl),
	SERIAL_OP(PUT, REMOVEACLENTRIES, webhdfs_removeaclentries),
	SERIAL_OP(PUT, REMOVEDEFAULTACL, webhdfs_removedefaultacl),
	SERIAL_OP(PUT, SETACL, webhdfs_setacl),
	SERIAL_OP(PUT, SETPERMISSION, webhdfs_setpermission),

	TOKEN_OP(GET, GETDELEGATIONTOKEN, webhdfs_get_token),
	TOKEN_OP(PUT, RENEWDELEGATIONTOKEN, webhdfs_renew_token),
	TOKEN_OP(PUT, CANCELDELEGATIONTOKEN, webhdfs_cancel_token),

	OP(DELETE, DELETESNAPSHOT, webhdfs_unsupported),
	OP(GET, GETALLSTORAGEPOLICY, webhdfs_unsupported),
	OP(GET, GETECCODECS, webhdfs_unsupported),
	OP(GET, GETECPOLICIES, webhdfs_unsupported),
	OP(GET, GETSNAPSHOTDIFF, webhdfs_unsupported),
	OP(GET, GETSNAPSHOTDIFFLISTING, webhdfs_unsupported),
	OP(GET, GETSNAPSHOTLIST, webhdfs_unsupported),
	OP(GET, GETSTORAGEPOLICY, webhdfs_unsupported),
	OP(POST, UNSETECPOLICY, webhdfs_unsupported),
	OP(POST, UNSETSTORAGEPOLICY, webhdfs_unsupported),
	OP(PUT, ALLOWSNAPSHOT, webhdfs_unsupported),
	OP(PUT, CREATESNAPSHOT, webhdfs_unsupported),
	OP(PUT, DISABLEECPOLICY, webhdfs_unsupported),
	OP(PUT, DISALLOWSNAPSHOT, webhdfs_unsupported),
	OP(PUT, ENABLEECPOLICY, webhdfs_unsupported),
	OP(PUT, RENAMESNAPSHOT, webhdfs_unsupported),
	OP(PUT, SATISFYSTORAGEPOLICY, webhdfs_unsupported),
	OP(PUT, SETECPOLICY, webhdfs_unsupported),
	OP(PUT, SETQUOTA, webhdfs_unsupported),
	OP(PUT, SETQUOTABYSTORAGETYPE, webhdfs_unsupported),
	OP(PUT, SETSTORAGEPOLICY, webhdfs_unsupported),
};
/* clang-format on */

void *webhdfs_state(struct api_request *req, size_t size)
{
	struct webhdfs_request *w = webhdfs_of(req);

	if (!w->state)
		w->state = api_request_own(req, mem_alloc(size));
	return w->state;
}

static void serve_options(struct api_request *req)
{
	webhdfs_done(req, 0);
}

/* If the operation is unknown, sends an error response and returns NULL. */
static const struct webhdfs_op *find_operation(struct api_request *req)
{
	/* The HttpFS client logs in with OPTIONS before any operation. */
	static const struct webhdfs_op options =
		OP(OPTIONS, OPTIONS, serve_options);
	const char *name = webhdfs_text(req, "op"), *method = req->head.method;

	if (strcmp(method, options.method) == 0)
		return &options;
	if (strcmp(method, "HEAD") == 0)
		method = "GET";
	for (size_t i = 0; name && i < ARRAY_SIZE(operations); i++)
		if (strcasecmp(operations[i].name, name) == 0 &&
		    strcmp(operations[i].method, method) == 0)
			return &operations[i];
	webhdfs_throw(req, THROW_ILLEGAL_ARGUMENT,
		      "Invalid value for webhdfs parameter \"op\": %s is not a "
		      "valid %s operation.",
		      name ? name : "NULL", method);
	return NULL;
}

/* Returns the oldest queued request for the path, or NULL. */
static struct webhdfs_request *first_at_locked(struct serial_queue *q,
					       const char *path)
{
	struct webhdfs_request *w;

	for (struct list *l = q->requests.next; l != &q->requests;
	     l = l->next) {
		w = list_entry(l, struct webhdfs_request, serial_link);
		if (strcmp(w->serial_path, path) == 0)
			return w;
	}
	return NULL;
}

static void on_serial_turn(struct task *t)
{
	struct webhdfs_request *w =
		container_of(t, struct webhdfs_request, serial_turn);

	if (api_request_is_abandoned(&w->base))
		webhdfs_throw(&w->base, THROW_IO, "the client disconnected");
	else
		w->op->serve(&w->base);
}

/* Starts the next request for the same path.  Only the request at the head of a
 * path's queue is ever answered, so `request` is that head. */
static void start_next_serialized(void *request)
{
	struct webhdfs_request *w = request, *next;
	struct serial_queue *q = w->gateway->serial_queue;

	mutex_lock(&q->lock);
	list_remove(&w->serial_link);
	next = first_at_locked(q, w->serial_path);
	mutex_unlock(&q->lock);
	if (next)
		loop_post(next->base.api->loop, &next->serial_turn,
			  on_serial_turn);
}

static void serve_operation(struct webhdfs_request *w)
{
	struct serial_queue *q = w->gateway->serial_queue;
	bool waits = false;

	if (w->op->serialized) {
		w->serial_path = w->base.path;
		api_request_defer(&w->base, start_next_serialized, w);
		mutex_lock(&q->lock);
		waits = first_at_locked(q, w->serial_path) != NULL;
		list_push_back(&q->requests, &w->serial_link);
		mutex_unlock(&q->lock);
	}
	if (!waits)
		w->op->serve(&w->base);
}

static void on_block_size(struct api_request *req, int code, const void *reply)
{
	struct webhdfs_request *w = webhdfs_of(req);

	if (code) {
		webhdfs_fail(req, code);
		return;
	}
	w->gateway->block_size =
		((const struct workers_reply *)reply)->block_size;
	serve_operation(w);
}

static void on_authenticated(struct api_request *req, int code)
{
	struct webhdfs_request *w = webhdfs_of(req);
	const char *path = req->head.path + strlen(WEBHDFS_PREFIX);

	if (code) {
		webhdfs_fail(req, code);
		return;
	}
	req->path = webhdfs_path(req, path[0] ? path : "/");
	if (!req->path)
		return;
	if (w->gateway->block_size)
		serve_operation(w);
	else
		api_request_run(req, client_workers(), on_block_size);
}

static void gateway_serve(void *state, struct http_exchange *ex)
{
	static const struct api_request_kind kind = {
		.service = &webhdfs_service,
		.size = sizeof(struct webhdfs_request),
	};
	const size_t len = strlen(WEBHDFS_PREFIX);
	struct webhdfs *gateway = state;
	struct webhdfs_request *w = api_request_begin(gateway->api, ex, &kind);
	struct api_request *req = &w->base;

	w->gateway = gateway;
	if (strncmp(req->head.path, WEBHDFS_PREFIX, len) != 0 ||
	    (req->head.path[len] != '/' && req->head.path[len] != '\0')) {
		webhdfs_throw(req, THROW_NOT_FOUND,
			      "This is a WebHDFS gateway; request paths must "
			      "begin with %s/",
			      WEBHDFS_PREFIX);
		return;
	}
	w->op = find_operation(req);
	if (!w->op)
		return;
	req->operation = w->op->name;
	webhdfs_authenticate(gateway->auth, req, ex, on_authenticated);
}

static void *gateway_open(struct api *api, const struct http *server,
			  struct err *err)
{
	static struct serial_queue queue;
	static struct webhdfs gateway;
	/* Other loops still serve requests when `server` has been freed. */
	const char *address = mem_str(http_address(server));

	gateway =
		(struct webhdfs){ .api = api,
				  .address = address,
				  .certificate = http_certificate_of(server) };
	mutex_init(&queue.lock);
	list_init(&queue.requests);
	gateway.serial_queue = &queue;
	gateway.locality = locality_new(&gateway);
	gateway.auth = webhdfs_auth_new(api, address, err);
	return gateway.auth ? &gateway : NULL;
}

static void *gateway_share(void *first, struct api *api)
{
	struct webhdfs *gateway = mem_copy(first, sizeof(*gateway));

	gateway->api = api;
	gateway->auth = webhdfs_auth_share(gateway->auth, api);
	return gateway;
}

const struct api_service webhdfs_service = {
	.name = "webhdfs",
	.route = "GET, HEAD, PUT, POST, DELETE, OPTIONS /",
	.head_bytes = 64 << 10, /* as in Hadoop: Kerberos tickets are long */
	.open = gateway_open,
	.share = gateway_share,
	.serve = gateway_serve,
};
