/*
 * HTTP requests to storages, hundreds at once on one loop: curl_multi behind
 * runtime/watch and the loop's timers.
 *
 * One attempt each: who asks (http_call.h) decides what is worth another.
 * HTTP/1.1, connections are kept and reused, never more at once than
 * base/limit.h decides (the others wait in line), TLS is verified
 * (http_trust.h), http_proxy.h chooses the proxy, redirects are not followed.
 * A request fails with -ETIMEDOUT if it cannot connect in time or if nothing
 * comes for `stall_s`. Looking up a name is neither: the resolver waits 5 s for
 * a name server that is dead before it asks the next one, for each domain that
 * it searches.
 *
 * All on the loop's thread; all callbacks too.  Times are in the unit of their
 * name.  Source of curl's traps: its documentation and measurement.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "runtime/loop/loop.h"
#include "ufs/http/http_answer.h"

struct http_client;
struct http_proxies;
struct http_req;
struct http_slots;

struct http_config {
	struct loop *loop;
	const char *ca_file;          /* instead of the system's; NULL: those */
	struct http_proxies *proxies; /* the client takes a reference */
	unsigned max_in_flight;
	/* Between this and `max_in_flight` requests are sent at once, as many
	 * as the storage takes (base/limit.h).  0: always `max_in_flight`. */
	unsigned min_in_flight;
	const char *name; /* of the storage, for the log */
	/* So many until the first answer, if the server has a name: curl
	 * resolves it in a thread for each request that finds it unknown.  0:
	 * `max_in_flight`. */
	unsigned first_in_flight;
	unsigned connect_timeout_ms;
	unsigned stall_s;
	/* For http_call.h: how long a read is retried.  0: by attempts. */
	uint64_t retry_ms;
	bool hedges;               /* for http_call.h; see http_hedge.h */
	struct http_slots **slots; /* as in struct ufs_env */
	struct loop_pool *loops;   /* the same */
	struct ufs_throttling *throttling; /* the same */
	struct billing *billing;           /* the same */
	bool is_billed; /* It sends to a storage, not to a token service. */
	uint64_t wall_clock_ms; /* for simulations; 0: that of the system */
};

/* The state of a request that waits for a slot (http_slots.h). */
struct http_slot_wait {
	struct http_slots_user *user;
	unsigned overtaken; /* by so many requests */
	bool by_name, granted;
	bool awaited; /* A program waited for this read when it got its slot. */
	bool excess;  /* It got its slot beyond the adaptive limit. */
	bool paced;   /* The storage was throttling when it got its slot. */
};

/* After so many refusals, the storage may be refusing just this key. */
enum { HTTP_SUSPECT_REFUSALS = 4 };

/* What throttling has done to one logical request (http_call.c). */
struct http_refusals {
	unsigned count;
	unsigned excused;  /* those after which another request was served */
	unsigned charged;  /* attempts that the later ones have used up */
	uint64_t first_ms; /* time of the first */
	uint64_t served;   /* http_client_served() at the last, or the start */
	bool resend; /* The call has ended, and its owner should repeat it. */
};

/* What a request that writes sends, in all its attempts. */
struct http_upload {
	uint64_t len;
	const void *body;
	/* NULL, or in place of `body`: copies up to `len` bytes and returns how
	 * many.  After 0 it is not asked again until http_resume(). */
	size_t (*fill)(struct http_upload *u, uint64_t offset, void *buf,
		       size_t len);
	/* Is set if the request changes what others see, and asked before its
	 * first and before its last bytes go; false ends it with -ECANCELED.
	 * It may run on another thread (http_uploaders.h). */
	bool (*may_publish)(struct http_upload *u);
	/* Such a request has gone whole, and no answer says what came of it. */
	bool unsure;
	/* The server copies so many bytes before it answers, and may be silent
	 * meanwhile: `stall_s` once more for each 32 MiB. */
	uint64_t copies;
	_Atomic uint64_t *in_flight; /* NULL, or as in struct ufs_progress */
};

/* A method, URL and the rest as they go on the wire. */
struct http_req {
	/* the caller's */
	const char *method; /* "GET", "HEAD", "POST", "PROPFIND", ... */
	const char *url;
	const char *const *headers; /* "Name: value", NULL-terminated */
	const void *body;           /* or NULL; GET and HEAD send none */
	size_t body_len;
	struct http_upload *upload; /* or NULL; it goes before `body` */
	/* How long it takes says nothing of how busy the server is. */
	bool untimed;
	bool lists; /* A GET is billed as a listing. */
	/* It waits in line before all that are not urgent. */
	bool urgent;
	/* It waits in line behind other requests
	 * (runtime/threads/background.h). */
	bool background;
	const _Atomic bool *awaited; /* as in struct ufs_req */
	/* Its place in line: when its first attempt began, by loop_clock_us().
	 * 0 puts it last. */
	uint64_t began_us;
	/* NULL, or gets the time at which it is sent, on whichever loop. */
	_Atomic uint64_t *started_ms;
	bool suspect; /* see HTTP_SUSPECT_REFUSALS */
	/* No request has lately been refused and then served.  So a refusal may
	 * be due to its key, and is not reported as throttling. */
	bool isolated;
	/* It is only a check, so its success is no progress. */
	bool probe;
	/* 0, or a status of 4xx that does not count as a failure. */
	int expected_status;
	/* It asks a metadata service, and never goes through a proxy. */
	bool direct;
	/* It fails if a reused connection closes; else curl sends it again. */
	bool once;
	bool all_fields; /* on_field() also gets those that `answer` has. */
	/* May be NULL.  A head is complete, also an interim one. */
	void (*on_head)(struct http_req *r);
	/* Each field of the answer that `answer` has not: what this storage
	 * alone tells.  One of over 64 KiB is cut.  May be NULL. */
	void (*on_field)(struct http_req *r, const char *name,
			 const char *value);
	/* Bytes of the body as they come, `answer` being complete.  False ends
	 * the request with -EPROTO.  Nothing of curl may be called inside, but
	 * http_submit() and http_cancel() may. */
	bool (*on_body)(struct http_req *r, const void *data, size_t len);
	/* Whether a complete response refuses the request for throttling.  If
	 * this is NULL, the status decides. */
	bool (*is_throttled)(struct http_req *r);
	/* Exactly once, never before http_submit() returns; the request may be
	 * reused or freed inside.  `rv` is 0 if an answer came whole, whatever
	 * its status, else what is in `error`. */
	void (*done)(struct http_req *r, int rv);

	/* the answer */
	struct http_answer answer;
	/* Where a redirect leads, made absolute, else NULL; valid in done(). */
	const char *location;
	char error[384];    /* a sentence, if rv is not 0 */
	bool retry;         /* if rv is not 0: whether it may pass */
	bool unconnected;   /* It failed before it had a connection. */
	bool explained;     /* `error` already names the server and the fix */
	const char *advice; /* "" or "; ...", to append to the message */
	const struct http_proxy *proxy; /* that was used, or NULL */

	/* private */
	struct list link;
	struct http_client *client;
	struct http_handle *handle;
	struct http_handover *handover; /* while another loop sends it */
	bool unreached;    /* It could not connect, and a proxy might help. */
	bool cancelled;    /* by its owner */
	bool paused;       /* by its owner */
	bool head_ended;   /* all header fields of the answer have come */
	bool stalled;      /* it is ended because it was silent for too long */
	bool delivered;    /* All of an upload that publishes is curl's. */
	uint64_t uploaded; /* bytes */
	struct http_slot_wait slot;
	uint64_t sent_ms;
	uint64_t moved_ms; /* time of its last byte or change of phase */
};

struct http_client *http_client_new(const struct http_config *c);
/* No request may be in flight; inside the last one's done() too. */
void http_client_free(struct http_client *c);

/* The number of requests that the storage has served, for all clients that
 * share the slots. */
uint64_t http_client_served(struct http_client *c);
/* A driver calls this each second while it holds a request back, because the
 * storage has asked for that.  The time is reported as throttling. */
void http_client_note_hold(struct http_client *c);
/* The attempt that was submitted at `queued_ms` has failed, and the next one
 * follows in `delay_ms`, if any.  The time is reported as an outage. */
void http_client_note_failure(struct http_client *c, const struct http_req *r,
			      uint64_t queued_ms, unsigned delay_ms);
/* Whether requests are spaced in time, because the storage throttles. */
bool http_client_is_paced(struct http_client *c);

/* What the caller's fields point to must live until done(). */
void http_submit(struct http_client *c, struct http_req *r);

/* From on_body(): no more bytes come until http_resume(), and that is no
 * silence. */
void http_pause(struct http_req *r);
/* It may call on_body(), which must not refuse those bytes.  It does nothing to
 * a request that is not paused, or has ended. */
void http_resume(struct http_req *r);

/* done() comes with -ECANCELED, or its result if that was too late.  Not after
 * done(). */
void http_cancel(struct http_req *r);
