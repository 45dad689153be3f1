/*
 * One call to an S3 server, as ufs/http/http_call.h makes them: what is S3's is
 * the signature, anew for each attempt and with keys that may have to be waited
 * for, what a refusal means, and what is learned from it (s3_adapt.h).
 *
 * All on the storage's loop.  Memory of a call (URL, headers) is kept for its
 * next use: s3_call_init() once, then any number of s3_call_start().
 */
#pragma once

#include "codec/s3_sign.h"
#include "codec/text.h"
#include "ufs/http/http_call.h"
#include "ufs/http/http_write.h"
#include "ufs/http/key_ranges.h"
#include "ufs/s3/s3_answer.h"
#include "ufs/s3/s3_config.h"
#include "ufs/s3/s3_credentials.h"
#include "ufs/s3/s3_error.h"
#include "ufs/s3/s3_xml.h"
#include "ufs/ufs.h"

/* The requests that make an object visible. */
enum s3_publisher { S3_BY_PUT, S3_BY_COPY, S3_BY_COMPLETION, S3_PUBLISHERS };

/* How the server treats If-Match or If-None-Match on one kind of request.  What
 * is learned only moves it down this list (s3_publish.c). */
enum s3_condition_use : uint8_t {
	S3_CONDITION_USABLE,
	S3_CONDITION_REJECTED,  /* Lenient conditions omit the header. */
	S3_CONDITION_UNKNOWN,   /* It is not implemented.  All omit it. */
	S3_CONDITION_MISJUDGED, /* It fails although it holds.  All omit it. */
};

/* What calls to one bucket share. */
struct s3 {
	struct ufs ufs;
	struct s3_config config;
	struct s3_credentials *credentials;
	struct http_storage http;
	struct key_ranges ranges;
	struct s3_signer *signer;
	struct list idle_ops; /* ufs_s3.c's */

	/* What was learned of the storage (s3_adapt.h). */
	int64_t clock_ahead_s; /* its clock, of ours */
	unsigned moves;        /* how often another region was learned */
	bool plain;            /* it refuses x-amz-checksum-mode */
	/* Requests accept gzip: for others it decompresses what it stores
	 * compressed, and then tells no length. */
	bool packed;
	/* It tells the length of ranges only, so whole objects are asked for by
	 * a range too. */
	bool in_ranges;
	bool no_batches; /* It does not know DeleteObjects. */
	enum s3_condition_use if_none_match[S3_PUBLISHERS];
	enum s3_condition_use if_match[S3_PUBLISHERS];
	bool warned_of_conditions;
	bool has_versions; /* A response had a version ID. */
	/* It refuses versionId, so reads first ask for the current object. */
	bool no_version_reads;
	bool bare_etags;     /* If-Match of a write must have no quotes. */
	bool no_part_copies; /* It rejects them, but copies whole objects. */
	/* How it treats the parts of an upload (s3_crc.c). */
	enum { S3_CRC_UNTRIED, S3_CRC_CHECKED, S3_CRC_UNUSABLE } crc;
	enum { S3_ETAGS_UNKNOWN, S3_ETAGS_MD5, S3_ETAGS_OPAQUE } etags;

	bool safe_etags;       /* as the host or the dialect shows */
	bool verifies_crc;     /* of a PUT, as the host shows (s3_crc.c) */
	bool exact_conditions; /* as in struct s3_dialect */
	bool keeps_empty_dirs; /* as in struct ufs_write_ops */

	/* s3_confirm.c's: hashes of completions that did not show */
	uint64_t unseen[128];

	/* s3_copy.c's */
	unsigned wide_copies; /* running copies that share their width */
	bool logged_tags;     /* The log says that tags may not be read. */
	bool warned_of_class; /* s3_metadata.c's */
	bool warned_of_tags;  /* s3_tags.c's */
};

struct s3_call {
	/* The caller sets its method, version, range and attempts. */
	struct http_call http;

	/* the caller's, for each start */
	const char *key;   /* with the mount's prefix; NULL: of the bucket */
	const char *query; /* encoded, "" for none */
	bool whole; /* the range is all of the object, as far as is known */
	/* Only downloads follow a redirect.  Other calls fail with
	 * `redirected`. */
	bool follows, redirected;
	/* NULL, or of a write: its method, fields and body, and what the
	 * signature says of that body. */
	struct http_step *step;
	const char *payload;
	bool is_probe; /* Its checksum is wrong on purpose. */
	/* NULL, or gets the object's own fields, as in struct ufs_object. */
	struct text *object_fields;
	/* NULL, or gets the fields of the answer too. */
	void (*on_field)(struct s3_call *call, const char *name,
			 const char *value);
	/* Bytes of a good answer, as in http_call. */
	bool (*on_data)(struct s3_call *call, const void *data, size_t len);
	/* NULL: nothing to do.  All of it has come, from the first byte that
	 * was wanted.  False: wrong bytes, http.err says so; they are fetched
	 * again.  Or an error that came as a good answer: `body_error` says
	 * which. */
	bool (*on_whole)(struct s3_call *call);
	const struct s3_error *body_error;
	/* Exactly once, never before s3_call_start() returns. */
	void (*done)(struct s3_call *call, int rv);

	/* What an S3 server tells beside the fields of HTTP, which are in
	 * `http.req.answer`. */
	struct s3_answer answer;
	char refused[64]; /* the code of the last answer, if that was an error
			   */
	/* Of the bytes from 0 to the end of the object, if they are what was
	 * wanted and the storage told of them, before they come. */
	struct s3_digest digest;

	/* private */
	struct s3 *s3;
	struct s3_sizer *sizer;   /* while a HEAD waits for s3_size.h */
	struct s3_keys_wait keys; /* linked while the call waits for keys */
	unsigned keys_number;     /* of those that signed the last attempt */
	unsigned renewals;        /* of keys, for this call */
	bool clock_tried;         /* it was signed by the storage's clock */
	/* This call asks for no checksums, since that may be why it was refused
	 * with the keys of the number `plain_keys`. */
	bool plain;
	unsigned plain_keys;
	bool in_ranges;   /* the whole object was not as long as it should be */
	bool sent_packed; /* the last attempt took what is compressed */
	unsigned moves;   /* the bucket's, when the URL was made */
	int64_t signed_s; /* the time in the signature */
	/* For a pinned version: the requests that have failed so far. */
	bool pinned, id_refused;
	int current_code;
	struct ufs_version live; /* what http.version points to */
	struct text path, url, signature, version_query;
};

void s3_call_init(struct s3_call *call, struct s3 *s3);
void s3_call_close(struct s3_call *call);

/* Sets the version and the query of a GET or HEAD of `v`, which may be pinned.
 * The ETag is checked even then, because some servers ignore the ID.
 * Without the permission to read by ID, a version is read while it is current.
 */
void s3_call_set_version(struct s3_call *call, const struct ufs_version *v);

/* These return the server time (base/server_time.h) of an object in a listing,
 * and of the object whose headers `a` has. */
uint32_t s3_listed_time(const struct s3 *s3, const struct s3_answer *a,
			int64_t modified_s);
uint32_t s3_header_time(const struct s3 *s3, const struct s3_answer *a,
			int64_t modified_s);
/* The same for the call's last response. */
uint32_t s3_call_time(const struct s3_call *call);

void s3_call_start(struct s3_call *call);
/* done() comes with -ECANCELED, or its result if that was too late. */
void s3_call_cancel(struct s3_call *call);
