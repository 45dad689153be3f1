/*
 * Executes one WebHDFS operation: finds the active name node, authenticates,
 * follows the redirect to a data node, and retries transient errors.
 *
 * All functions and callbacks run on the storage's event loop.
 */
#pragma once

#include "ufs/hdfs/hdfs_response.h"
#include "ufs/hdfs/hdfs_session.h"
#include "ufs/http/http_write.h"

enum hdfs_verb {
	HDFS_STATUS,
	HDFS_LIST,
	HDFS_CHECKSUM,
	HDFS_OWNER, /* like STATUS, for the fields that only `document` has */
	HDFS_ACL,
	HDFS_OPEN,
	HDFS_CREATE,
	HDFS_APPEND,
	HDFS_MKDIRS,
	HDFS_RENAME,
	HDFS_DELETE,
	HDFS_SETTIMES,
	HDFS_SETPERMISSION,
	HDFS_SETOWNER,
	HDFS_SETACL,
	HDFS_REMOVEACL,
};

/* All pointers except `path` must stay valid until the call ends. */
struct hdfs_request {
	enum hdfs_verb verb;
	const char *path;            /* from the root of HDFS */
	unsigned attempts;           /* 0: use the mount's setting */
	bool background;             /* as in struct ufs_req */
	const _Atomic bool *awaited; /* as in struct ufs_req */
	struct http_call *owner;     /* NULL, or names the file in the log */
	const char *after; /* LIST: last name of the previous page, or NULL */
	/* OPEN: the exact range to read, at least one byte */
	uint64_t offset;
	size_t len;
	void *buf;
	/* CREATE and later verbs: the HTTP method, parameters and body */
	struct http_step *step;
};

struct hdfs_call;

/* Called exactly once, never before hdfs_call_start() returns.  It is
 * responsible for hdfs_call_close().  The error message is in `http.err`. */
typedef void (*hdfs_call_fn)(struct hdfs_call *c, int rv);

struct hdfs_call {
	struct http_call http;

	/* results */
	enum hdfs_error error; /* of the last request */
	json_t *document;      /* The following fields point into it. */
	struct ufs_stat stat;  /* STATUS */
	const char *checksum;  /* CHECKSUM */
	json_t *page;          /* LIST; see hdfs_page_of() */
	bool more;
	bool batch; /* The server can resume after any name of the page. */

	/* private */
	struct hdfs_session *session;
	struct list link; /* in the session's `calls` */
	struct hdfs_request request;
	hdfs_call_fn done;
	struct text path; /* percent-encoded */
	struct text url, body;
	struct text avoided; /* host of a data node that has just failed */
	struct hdfs_spnego_wait ticket;
	enum {
		HDFS_TO_NAME_NODE,
		HDFS_REDIRECTED,
		HDFS_SHORTCUT, /* to the data node of an earlier redirect */
		HDFS_PROBE,    /* checks whether the name node is active */
		HDFS_DETOUR,   /* gets a redirect to a random data node */
	} route;
	unsigned name_node;
	unsigned standbys; /* standby replies since the last backoff */
	unsigned failures; /* errors that are not due to a failover */
	unsigned detours;  /* since a data node last failed */
	unsigned unusable; /* bit mask of the unusable name nodes */
	bool needs_detour;
	bool knew_kerberos; /* session->kerberos when the request was built */
	bool may_shortcut;
	bool challenged; /* The response requests Kerberos authentication. */
	bool needs_ticket, sent_ticket, token_replaced;
	bool restarting; /* The call is being cancelled in order to restart. */
	bool may_restart;
};

void hdfs_call_start(struct hdfs_call *c, struct hdfs_session *s,
		     const struct hdfs_request *q, hdfs_call_fn done);
/* The callback is invoked with -ECANCELED. */
void hdfs_call_cancel(struct hdfs_call *c);
/* May be called after the session has been closed. */
void hdfs_call_close(struct hdfs_call *c);
