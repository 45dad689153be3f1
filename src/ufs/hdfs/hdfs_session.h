/*
 * What the calls of one mount have learnt of its cluster: which name node is
 * active, what that accepts as proof of who asks, and where data nodes are.
 *
 * All on the storage's loop.
 */
#pragma once

#include "ufs/hdfs/hdfs_spnego.h"
#include "ufs/http/http_call.h"

#define HDFS_API "/webhdfs/v1"

enum { HDFS_MAX_DATA_NODES = 32 };

/* A redirect without its file and range.  Any data node serves any file. */
struct hdfs_data_node {
	struct text origin, query;
	uint64_t until_ms; /* It is not used from then on. */
};

struct hdfs_session {
	struct ufs ufs;
	struct hdfs_config config;
	struct http_storage storage;
	struct hdfs_spnego *spnego;
	struct list calls;     /* all that are under way */
	unsigned max_failures; /* of a call, that no fail-over explains */

	unsigned active; /* The name node of this number is asked first. */
	bool kerberos;   /* It has asked for that. */
	/* A name node gives its cookie for one ticket, and takes it for hours.
	 */
	struct text cookies[HDFS_MAX_NAME_NODES];
	/* Until then a name node is not asked again whether it is active. */
	uint64_t probed_until_ms[HDFS_MAX_NAME_NODES];

	bool no_batches; /* The server is too old for LISTSTATUS_BATCH. */
	uint64_t by_name_until_ms; /* It does not find files by their inodes. */

	/* private */
	struct text token;
	uint64_t token_until_ms; /* Then it is dropped, or its file read. */
	struct hdfs_data_node data_nodes[HDFS_MAX_DATA_NODES];
	unsigned shortcuts, last_data_node;
};

/* The `open` and `close` of ufs_ops. */
int hdfs_session_open(struct ufs **out, const struct ufs_env *env,
		      const char *rest, struct err *err) MUST_CHECK;
void hdfs_session_close(struct ufs *u);

/* Adds who asks to the URL of a request to a name node.  Returns whether the
 * request needs a cookie or a ticket too. */
bool hdfs_session_identify(struct hdfs_session *s, struct text *url,
			   bool will_redirect);
/* `url` was refused.  Returns whether it had a token that is replaced by now.
 */
bool hdfs_session_replace_token(struct hdfs_session *s, const char *url);

/* Returns the query of a redirect to a data node, or NULL for that of a
 * gateway, which may be good for its one request only. */
const char *hdfs_data_node_query(const char *location);
/* Learns from a redirect to a data node: its token, and from that of a read
 * where the node is. */
void hdfs_session_redirected(struct hdfs_session *s, const char *location,
			     bool reads);
/* Returns a data node that a small read can go to at once, or NULL. */
const struct hdfs_data_node *hdfs_session_shortcut(struct hdfs_session *s);
void hdfs_session_forget_data_node(struct hdfs_session *s, const char *url);
