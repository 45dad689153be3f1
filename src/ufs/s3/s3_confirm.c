/*
 * Checks with a HEAD that a CompleteMultipartUpload has created the object.
 *
 * If the HEAD shows something else, there are three explanations:
 *
 * - Another writer came just after the completion.  A condition proves that,
 *   unless the HEAD shows the state that the condition names.
 * - Another writer has overtaken an unconditional upload (s3_write.c), or has
 *   just deleted the new object.  The upload begins again.
 * - The server has lost the upload, or shows it late.  SeaweedFS 4.18 loses it
 *   over a version or a delete marker, if versioning is suspended.  The HEAD is
 *   repeated for some seconds, and then the write is refused.
 *
 * The third is assumed if the HEAD shows the version that the condition names,
 * or the same as after an earlier upload of this write.
 */
#include <errno.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/backoff.h"
#include "base/crc64nvme.h"
#include "base/mem.h"
#include "base/server_time.h"
#include "runtime/secrets/crypto.h"
#include "ufs/s3/s3_step.h"

static constexpr char OVERTAKEN[] =
	"the object was written or deleted during its multipart upload";
static constexpr size_t MD5_LEN = 16;
/* The pauses between the HEADs add up to 5.5 s. */
static constexpr unsigned PAUSES = 8;
static constexpr unsigned FIRST_PAUSE_MS = 100;
static constexpr unsigned MAX_PAUSE_MS = 1000;

/* Computes the ETag that Amazon and most other servers give an object made of
 * these parts. */
static bool predict_etag(const struct s3_write *x, char etag[64])
{
	unsigned char *all = mem_array(x->n_etags, MD5_LEN),
		      md5[EVP_MAX_MD_SIZE];
	bool good = true;
	size_t i, k;

	for (i = 0; good && i < x->n_etags; i++)
		for (k = 0; good && k < MD5_LEN; k++)
			good = strlen(x->etags[i]) == 2 * MD5_LEN &&
			       sscanf(x->etags[i] + 2 * k, "%2hhx",
				      &all[i * MD5_LEN + k]) == 1;
	good = good && EVP_Digest(all, x->n_etags * MD5_LEN, md5, NULL,
				  crypto_checksum_md5(), NULL);
	free(all);
	for (k = 0; good && k < MD5_LEN; k++)
		snprintf(etag + 2 * k, 3, "%02x", md5[k]);
	snprintf(etag + 2 * MD5_LEN, 64 - 2 * MD5_LEN, "-%zu", x->n_etags);
	return good;
}

/* Whether the HEAD `s` has found the object that this upload created.  If so,
 * takes its version. */
static bool upload_is_stored(struct s3_write *x, const struct s3_step *s)
{
	const struct http_answer *a = &s->call.http.req.answer;
	struct ufs_write *w = x->http.w;
	const struct ufs_version reported = w->version;
	char etag[64], tag[HTTP_TAG_TEXT];

	if (a->length != (int64_t)x->http.parts.size ||
	    s3_take_version(x, a->etag))
		return false;
	http_publish_tag(w, tag);
	return ufs_version_equal(&w->version, &reported) ||
	       (s3_write_is_tagged(x) && strcmp(s->tag, tag) == 0) ||
	       (predict_etag(x, etag) && w->version.len == strlen(etag) &&
		strncasecmp(w->version.bytes, etag, w->version.len) == 0);
}

static int upload_again(struct ufs_write *w, const char *why)
{
	return err_set(&w->err, w->receipt ? -ESTALE : -EAGAIN,
		       "%s, so the upload must begin again", why);
}

int s3_upload_overtaken(struct ufs_write *w)
{
	return upload_again(w, OVERTAKEN);
}

/* ---- a completion whose result is unknown ---- */

static void on_completion_checked(struct http_step *s, int code)
{
	struct s3_write *x = s3_write_of(s->write);
	struct ufs_write *w = x->http.w;

	if (!code && upload_is_stored(x, s3_step_of(s))) {
		free(x->upload_id);
		x->upload_id = NULL;
	} else if (code != -ECANCELED) {
		w->version.len = 0;
		code = err_set(&w->err, -EIO,
			       "the multipart upload no longer exists, and it "
			       "did not create the object");
	}
	s3_cleanup_and_end(x, code);
}

void s3_confirm_unknown(struct s3_write *x)
{
	s3_head_target(x, on_completion_checked);
}

/* ---- a successful completion ---- */

static void confirm_fail(struct s3_write *x, int code)
{
	x->http.w->version.len = 0;
	s3_cleanup_and_end(x, code);
}

/* Identifies the write, and the object that `head` has found, if any. */
static uint64_t confirm_hash(const struct s3_write *x,
			     const struct http_answer *head)
{
	const uint64_t hash =
		crc64nvme(x->http.w->tag, x->target, strlen(x->target));

	if (head->status == 404)
		return hash;
	return crc64nvme(hash ^ (uint64_t)head->mtime_s, head->etag,
			 strlen(head->etag));
}

static bool confirm_was_seen(const struct s3 *s3, uint64_t hash)
{
	for (size_t i = 0; i < ARRAY_SIZE(s3->unseen); i++)
		if (s3->unseen[i] == hash)
			return true;
	return false;
}

/* A lost entry costs another upload.  The slot varies with the time, so that
 * two writes cannot displace each other for ever. */
static void confirm_begin_again(struct s3_write *x, uint64_t hash)
{
	const uint64_t now_ms = loop_now_ms(x->http.ufs->env.loop);
	const uint64_t slot = crc64nvme(hash, &now_ms, sizeof(now_ms));

	x->s3->unseen[slot % ARRAY_SIZE(x->s3->unseen)] = hash;
	confirm_fail(x, upload_again(x->http.w,
				     x->confirmation.asked
					     ? "the storage shows no object "
					       "after its multipart upload"
					     : OVERTAKEN));
}

static void on_confirming_head(struct http_step *s, int code);

static void on_pause_over(struct timer *t)
{
	s3_head_target(container_of(t, struct s3_write, confirmation.timer),
		       on_confirming_head);
}

/* Returns false if the time is over. */
static bool confirm_ask_again(struct s3_write *x)
{
	struct s3_confirmation *c = &x->confirmation;

	if (c->asked == PAUSES)
		return false;
	list_init(&c->timer.link);
	loop_timer_start(x->http.ufs->env.loop, &c->timer,
			 backoff_ms(c->asked++, FIRST_PAUSE_MS, MAX_PAUSE_MS),
			 on_pause_over);
	return true;
}

static void confirm_refuse(struct s3_write *x, bool is_missing)
{
	confirm_fail(x, err_set(&x->http.w->err, ERR_REFUSED,
				"the storage has confirmed the upload, but "
				"still shows %s: if the bucket's versioning is "
				"suspended, enable it; or use another name",
				is_missing ? "no object" : "the old object"));
}

/* The HEAD has not found the new object. */
static void confirm_judge(struct s3_write *x, const struct http_answer *head)
{
	const struct ufs_condition *c = &x->http.w->condition;
	const bool is_missing = head->status == 404;
	struct ufs_version found;
	const bool is_old = c->kind == UFS_IF_VERSION && !is_missing &&
			    !http_version(&found, head->etag) &&
			    ufs_version_equal(&found, &c->version);
	const bool is_still_missing = c->kind == UFS_IF_ABSENT && is_missing;
	const uint64_t hash = confirm_hash(x, head);
	/* Amazon loses no upload, but deletes may overtake many. */
	const bool is_lost = is_old || (confirm_was_seen(x->s3, hash) &&
					!s3_config_is_amazon(&x->s3->config));

	if (!is_old && !is_still_missing && s3_write_is_conditional(x))
		s3_cleanup_and_end(x, 0);
	else if ((is_lost || is_still_missing) && confirm_ask_again(x))
		return;
	else if (is_lost)
		confirm_refuse(x, is_missing);
	else
		confirm_begin_again(x, hash);
}

/* Credentials that may not read the object have to trust the completion. */
static void on_confirming_head(struct http_step *s, int code)
{
	struct s3_write *x = s3_write_of(s->write);
	const struct s3_call *head = &s3_step_of(s)->call;
	const struct s3_confirmation *c = &x->confirmation;
	struct ufs_write *w = x->http.w;
	const struct ufs_version reported = w->version;

	if (!code && upload_is_stored(x, s3_step_of(s))) {
		w->server_time = s3_call_time(head);
		s3_cleanup_and_end(x, 0);
		return;
	}
	w->version = reported;
	if (!code || code == -ENOENT) {
		confirm_judge(x, &head->http.req.answer);
	} else if (!c->asked && (c->only_dates || code == -EACCES)) {
		s3_cleanup_and_end(x, 0);
	} else {
		w->unsure = true;
		confirm_fail(x, code);
	}
}

/* Whether the bucket's versioning may be suspended, on a server that may then
 * lose the upload.  SeaweedFS does not show that a missing key has a delete
 * marker. */
static bool completion_may_be_lost(const struct s3_write *x,
				   const struct s3_answer *a)
{
	if (a->has_version_id || s3_config_is_amazon(&x->s3->config) ||
	    a->server == S3_SERVER_CEPH || a->server == S3_SERVER_MINIO)
		return false;
	return x->s3->has_versions ||
	       (a->server == S3_SERVER_SEAWEEDFS &&
		x->http.w->condition.kind == UFS_IF_ABSENT);
}

/* An ordinary save needs its server time (base/server_time.h) at once.  Without
 * it, later jobs would miss a change that keeps the ETag. */
static bool completion_needs_time(const struct s3_write *x,
				  const struct s3_call *call)
{
	return x->http.w->condition.lenient && !x->source.len &&
	       s3_call_time(call) != SERVER_TIME_UNUSED;
}

void s3_confirm_completion(struct http_step *completion)
{
	struct s3_write *x = s3_write_of(completion->write);
	const struct s3_call *call = &s3_step_of(completion)->call;

	s3_publish_learn(completion);
	x->confirmation.only_dates = s3_write_is_conditional(x) &&
				     !completion_may_be_lost(x, &call->answer);
	if (x->confirmation.only_dates && !completion_needs_time(x, call))
		s3_cleanup_and_end(x, 0);
	else
		s3_head_target(x, on_confirming_head);
}
