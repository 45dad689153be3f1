/*
 * The state that all calls of one HDFS mount share: the active name node, the
 * credentials that it accepts, and the addresses of recently used data nodes.
 *
 * All functions run on the storage's event loop.
 */
#pragma once

#include "ufs/hdfs/hdfs_spnego.h"
#include "ufs/http/http_call.h"

#define HDFS_API "/webhdfs/v1"

enum { HDFS_MAX_DATA_NODES = 32 };

/* A cached redirect, without its path and range.  It can be reused because any
 * data node can serve any file. */
struct hdfs_data_node {
	struct text origin, query;
	uint64_t until_ms; /* expiry time */
};

struct hdfs_session {
	struct ufs ufs;
	struct hdfs_config config;
	struct http_storage storage;
	struct hdfs_spnego *spnego;
	struct list calls;     /* calls in flight */
	unsigned max_failures; /* per call, not counting failover */

	unsigned active; /* index of the name node to try first */
	bool kerberos;   /* A name node has requested Kerberos. */
	/* A name node exchanges a ticket for a cookie, valid for hours. */
	struct text cookies[HDFS_MAX_NAME_NODES];
	/* Until this time a name node is assumed to be active. */
	uint64_t probed_until_ms[HDFS_MAX_NAME_NODES];

	bool no_batches; /* The server is too old for LISTSTATUS_BATCH. */
	uint64_t by_name_until_ms; /* Until then, read by path, not inode. */

	/* private */
	struct timer reload; /* notices renewed credentials while the mount is
				idle */
	struct text token;
	uint64_t token_until_ms; /* when to drop the token or reload its file */
	struct hdfs_data_node data_nodes[HDFS_MAX_DATA_NODES];
	unsigned shortcuts, last_data_node;
};

/* The `open` and `close` of ufs_ops. */
int hdfs_session_open(struct ufs **out, const struct ufs_env *env,
		      const char *rest, struct err *err) MUST_CHECK;
void hdfs_session_close(struct ufs *u);

/* Adds the user name or the token to the URL of a name node request.  Returns
 * whether the request also needs a cookie or a Kerberos ticket. */
bool hdfs_session_identify(struct hdfs_session *s, struct text *url,
			   bool will_redirect);
/* Call this after the server has rejected `url`.  Returns true if the URL
 * carried a token that has now been replaced or dropped. */
bool hdfs_session_replace_token(struct hdfs_session *s, const char *url);

/* Returns the query of a redirect to a data node.  Returns NULL for a redirect
 * from a gateway such as HttpFS, which may be valid for one request only. */
const char *hdfs_data_node_query(const char *location);
/* Saves the token in a redirect to a data node.  For a read, also caches the
 * node's address. */
void hdfs_session_redirected(struct hdfs_session *s, const char *location,
			     bool reads);
/* Returns a data node that a small read can contact directly, or NULL. */
const struct hdfs_data_node *hdfs_session_shortcut(struct hdfs_session *s);
void hdfs_session_forget_data_node(struct hdfs_session *s, const char *url);
