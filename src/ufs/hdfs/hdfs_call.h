/*
 * One operation of WebHDFS, to its end: it finds the active name node, proves
 * who asks, follows the redirect to a data node, and tries again what may pass.
 *
 * All on the storage's loop.
 */
#pragma once

#include "ufs/hdfs/hdfs_answer.h"
#include "ufs/hdfs/hdfs_session.h"
#include "ufs/http/http_write.h"

enum hdfs_verb {
	HDFS_STATUS,
	HDFS_LIST,
	HDFS_CHECKSUM,
	HDFS_OPEN,
	HDFS_CREATE,
	HDFS_APPEND,
	HDFS_MKDIRS,
	HDFS_RENAME,
	HDFS_DELETE,
	HDFS_SETTIMES,
	HDFS_SETPERMISSION,
};

/* What it points to lives until the call ends, but for `path`. */
struct hdfs_question {
	enum hdfs_verb verb;
	const char *path;  /* from the root of HDFS */
	unsigned attempts; /* 0: as the mount says */
	bool background;   /* as in struct ufs_req */
	const char *after; /* LIST: the last name of the page before, or NULL */
	/* OPEN: exactly these bytes, at least one */
	uint64_t offset;
	size_t len;
	void *buf;
	/* CREATE and the rest: their method, parameters and bytes */
	struct http_step *step;
};

struct hdfs_call;

/* It comes once, never before hdfs_call_start() returns, and has to see to
 * hdfs_call_close().  `http.err` has the sentence of a code. */
typedef void (*hdfs_call_fn)(struct hdfs_call *c, int rv);

struct hdfs_call {
	struct http_call http;

	/* the answer */
	enum hdfs_refusal refusal; /* of the last request */
	json_t *document;          /* The next ones point into it. */
	struct ufs_stat stat;      /* STATUS */
	const char *checksum;      /* CHECKSUM */
	json_t *page;              /* LIST, as hdfs_page_of() has it */
	bool more;
	bool batch; /* The server can go on behind any name of the page. */

	/* private */
	struct hdfs_session *session;
	struct list link; /* in the session's `calls` */
	struct hdfs_question question;
	hdfs_call_fn done;
	struct text path; /* percent-encoded */
	struct text url, body;
	struct text avoided; /* The data node on this host has just failed. */
	struct hdfs_spnego_wait ticket;
	enum {
		HDFS_TO_NAME_NODE,
		HDFS_REDIRECTED,
		HDFS_SHORTCUT, /* to the data node of an earlier redirect */
		HDFS_PROBE,    /* whether the name node is the active one */
		HDFS_DETOUR,   /* to the name node, for any data node */
	} route;
	unsigned name_node;
	unsigned standbys; /* met since the last pause */
	unsigned failures; /* that no fail-over explains */
	unsigned detours;  /* since a data node last failed */
	unsigned unusable; /* a bit for each name node that cannot be talked to
			    */
	bool needs_detour;
	bool knew_kerberos; /* The session did, when the request was made. */
	bool may_shortcut;
	bool challenged; /* The answer asks for Kerberos. */
	bool needs_ticket, sent_ticket, token_replaced;
	bool recalled; /* It is being cancelled only to begin again. */
	bool may_recall;
};

void hdfs_call_start(struct hdfs_call *c, struct hdfs_session *s,
		     const struct hdfs_question *q, hdfs_call_fn done);
/* done() comes with -ECANCELED. */
void hdfs_call_cancel(struct hdfs_call *c);
/* The session may be closed by then. */
void hdfs_call_close(struct hdfs_call *c);
