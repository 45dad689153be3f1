/*
 * The calls by which the gateway of `acached run --s3` gets the storage's own
 * answer about an object, and reports what it has forwarded.
 */

#pragma once

#define OBJECT_HEADERS_MAX 16384 /* bytes */
#define OBJECT_DEPTH_MAX   32    /* directories in a reply with a lease */
/* The maximum age for an object that is not fully cached. */
#define OBJECT_PARTIAL_AGE_MS 1000
/* The longest body that a gateway takes from the storage under a claim. */
#define OBJECT_CLAIM_BYTES (16u << 20)
/* The name of the first header, if the headers come from the response to a
 * range.  They then lack the checksums, and can serve only other ranges. */
#define OBJECT_RANGE_MARK "Content-Range"

/*
 * A *claim* lets a gateway send its client's request to the storage in place
 * of the leader's check.  The gateway reports the response with `report_claim`,
 * gives the bytes to the workers with `fill`, and ends the claim.  Other
 * readers of these bytes wait meanwhile.
 */
enum claim_wish {
	CLAIM_NEVER,
	CLAIM_IF_UNCACHED, /* if a check is due, and no byte is cached */
	CLAIM_ALWAYS,      /* The gateway asks the storage in any case. */
};

/*
 * Returns the version of an object that its storage had at most `max_age_ms`
 * ago.  After any error, the caller must ask the storage itself.  `keys_only`
 * means that no mountpoint shows this mount, so its directories are assumed.
 * `ranged` accepts headers with OBJECT_RANGE_MARK.  With `immutable`, the
 * maximum age also holds for an object that is not fully cached.
 *
 * The call waits for the claims on the bytes from `from` up to `to`, and may
 * get one on them, as `wish` says.  The holder of a `claim` accepts any answer
 * that is not older than it.
 *
 * `is_guess` means that no program has asked for the object yet.  The call then
 * fails with -EPERM if the object must not be preloaded, with -EALREADY if it
 * is left to others, and with -EBUSY at the mount's limit of background
 * requests.
 *
 * Reply:
 * - `claim`: if it is not 0, the other fields are empty.
 * - `rechecked`: the call has waited for a check of an answer of this term.
 * - `uncached`: no worker has any of the object, as far as the leader can tell.
 * - `headers`: those of a HEAD, with a NUL after each name and value.
 * - `age_ms`: the time since the storage was asked.
 * - `dirs`: the ids from the object's directory up to the mount point.  The
 *   lease covers the object, and each of them but the last.
 */
#define FIND_OBJECT_REQUEST(F) \
	F(bytes, path)         \
	F(u64, max_age_ms)     \
	F(u64, session)        \
	F(bool, keys_only)     \
	F(bool, ranged)        \
	F(bool, immutable)     \
	F(u64, from)           \
	F(u64, to)             \
	F(u32, wish)           \
	F(u64, claim)          \
	F(bool, is_guess)
#define FIND_OBJECT_REPLY(F) \
	F(attr, attr)        \
	F(bytes, headers)    \
	F(u64, age_ms)       \
	F(u64_array, dirs)   \
	F(u64, leased)       \
	F(u64, claim)        \
	F(bool, rechecked)   \
	F(bool, uncached)

/* An object as a response has shown it.  `version` is empty if it is missing,
 * and `modified_s` is 0 if the response has no time.  Only `report_claim` has
 * a `server_time` (base/server_time.h). */
#define SEEN_OBJECT(F)     \
	F(bytes, path)     \
	F(bytes, version)  \
	F(u64, modified_s) \
	F(u64, server_time)

/* Marks the objects that differ from their cached versions as not compared, or
 * all of them if they were `written`.  It sends no request to the storage.  The
 * reply comes when no client can use the old metadata any more. */
#define OUTDATE_OBJECTS_MAX 256
#define OUTDATE_OBJECTS_REQUEST(F)    \
	F(seen_object_array, objects) \
	F(bool, written)
#define OUTDATE_OBJECTS_REPLY(F) F(u32, outdated)

/* Reports the storage's response under a claim, after `outdate_objects`.
 * `headers` is empty if there is nothing to report.  `refused` means that the
 * key is missing or denied.  The claim stays until a call with `ends`. */
#define REPORT_CLAIM_REQUEST(F) \
	F(u64, claim)           \
	F(seen_object, object)  \
	F(u64, length)          \
	F(bytes, headers)       \
	F(bool, refused)        \
	F(bool, ends)
#define REPORT_CLAIM_REPLY(F) F(bool, known)

/* Gives the home worker bytes of a file that the caller has read from the
 * storage.  They are whole pages of FILL_PAGE, apart from the file's last one.
 * `opens` marks the first call for a read.  The reply comes when the bytes are
 * cached, or have been declined.  With `is_guess`, no program has read them.
 * They then take only free or idle space, or stay in memory for a while. */
#define FILL_PAGE  (128u << 10)
#define FILL_BYTES (512u << 10) /* of one call, which crosses no multiple */
#define FILL_REQUEST(F) \
	F(u64, id)      \
	F(u64, offset)  \
	F(bytes, bytes) \
	F(bool, opens)  \
	F(bool, is_guess)
#define FILL_REPLY(F) F(bool, cached)

#define OBJECT_CALLS(C)                                             \
	C(230, find_object, FIND_OBJECT_REQUEST, FIND_OBJECT_REPLY) \
	C(231, outdate_objects, OUTDATE_OBJECTS_REQUEST,            \
	  OUTDATE_OBJECTS_REPLY)                                    \
	C(232, report_claim, REPORT_CLAIM_REQUEST, REPORT_CLAIM_REPLY)

#define OBJECT_WORKER_CALLS(C) C(92, fill, FILL_REQUEST, FILL_REPLY)
