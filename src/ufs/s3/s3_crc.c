/*
 * Protects uploads with CRC32C instead of MD5, which would take most of their
 * CPU time.
 *
 * Many servers ignore that checksum.  For a multipart upload, a server
 * therefore has to show three things:
 *
 * - It names the algorithm when the upload begins.
 * - It rejects a one-byte part with a wrong CRC.  A mount sends this probe
 *   until it has one answer.
 * - It repeats the CRC of each part, since the hosts behind one address may
 *   run different releases.
 *
 * Otherwise the mount uses MD5 from then on.  An upload that has announced the
 * CRC still sends it with each part, beside the MD5.  The server may have
 * recorded the algorithm without naming it, and Garage 2.2 then crashes on a
 * part that has no CRC.
 *
 * The object of a single PUT is visible before we see the response.  So it has
 * a CRC only on Amazon S3, which documents that it verifies one.
 */
#include <endian.h>
#include <openssl/evp.h>
#include <string.h>
#include <strings.h>

#include "base/crc32c.h"
#include "base/mem.h"
#include "ufs/s3/s3_step.h"

#define LOG_MODULE "s3"
#include "runtime/report/log.h"

#define ALGORITHM_FIELD "x-amz-checksum-algorithm"
#define TYPE_FIELD      "x-amz-checksum-type"
#define CRC_FIELD       "x-amz-checksum-crc32c"

/* There are two, so that either can be hedged. */
enum { MD5_SAMPLES = 2 };

void s3_crc_disable(struct s3 *s3)
{
	if (s3->crc != S3_CRC_UNUSABLE)
		log_info("storage does not verify CRC32C, uploading with MD5",
			 "bucket=%s", s3->config.bucket);
	s3->crc = S3_CRC_UNUSABLE;
}

static bool crc_is_usable(const struct s3 *s3)
{
	return !s3->plain && s3->crc != S3_CRC_UNUSABLE;
}

/* Amazon documents that Object Lock requires an MD5 or the algorithm's name. */
void s3_crc_choose_for_put(struct s3_step *put)
{
	const struct s3 *s3 = s3_write_of(put->http.write)->s3;

	if (!s3->verifies_crc || !crc_is_usable(s3) || !put->http.upload.len)
		return;
	put->digests = S3_DIGEST_CRC;
	http_step_add(&put->http, "x-amz-sdk-checksum-algorithm", "CRC32C");
}

static void crc_take_field(struct s3_call *call, const char *name,
			   const char *value)
{
	struct s3_step *s = container_of(call, struct s3_step, call);

	if (strcasecmp(name, ALGORITHM_FIELD) == 0)
		s->accepts_crc = strcasecmp(value, "CRC32C") == 0;
	else if (strcasecmp(name, TYPE_FIELD) == 0)
		s3_write_of(s->http.write)->full_object_crc =
			strcasecmp(value, "FULL_OBJECT") == 0;
}

/* A stream could not begin again.  A repeated upload takes no risk, as its
 * earlier attempt may have failed because of the CRC. */
bool s3_crc_offer(struct s3_step *begin)
{
	const struct s3_write *x = s3_write_of(begin->http.write);

	if (x->source.len || x->streams || x->rejected || x->http.w->repeated ||
	    !crc_is_usable(x->s3) || ufs_parts_count(&x->http.parts) == 1)
		return false;
	http_step_add(&begin->http, ALGORITHM_FIELD, "CRC32C");
	/* Unlike a composite checksum, this lets readers verify the object. */
	http_step_add(&begin->http, TYPE_FIELD, "FULL_OBJECT");
	begin->on_field = crc_take_field;
	return true;
}

void s3_crc_begun(struct http_step *begin)
{
	struct s3_write *x = s3_write_of(begin->write);
	const bool is_announced = http_step_field(begin, ALGORITHM_FIELD);

	if (is_announced)
		x->crcs = mem_array(x->n_etags, sizeof(*x->crcs));
	if (is_announced ? !s3_step_of(begin)->accepts_crc : x->rejected)
		s3_crc_disable(x->s3);
}

void s3_crc_probe(struct s3_write *x, http_step_fn then)
{
	struct s3_step *s = http_step_new(&x->http, "PUT", x->target);

	text_addf(&s->http.query, "partNumber=1&uploadId=%s", x->upload_id);
	text_add(&s->http.body, "?");
	s->digests = S3_DIGEST_WRONG_CRC;
	http_step_start(&s->http, then);
}

bool s3_crc_probe_passed(struct http_step *probe)
{
	struct s3 *s3 = s3_write_of(probe->write)->s3;

	if (!s3_error_is_bad_checksum(s3_step_of(probe)->call.refused))
		return false;
	if (s3->crc == S3_CRC_UNTRIED)
		s3->crc = S3_CRC_CHECKED;
	return true;
}

/* Hedging must know whether ETags are MD5s, so a mount's first parts have
 * both checksums. */
void s3_crc_choose(struct s3_step *part)
{
	const struct s3 *s3 = s3_write_of(part->http.write)->s3;

	if (s3->crc == S3_CRC_UNUSABLE ||
	    (s3->etags == S3_ETAGS_UNKNOWN &&
	     part->http.part->index < MD5_SAMPLES))
		part->digests = S3_DIGEST_BOTH;
	else
		part->digests = S3_DIGEST_CRC;
}

void s3_crc_add(struct http_step *s)
{
	uint32_t crc =
		htobe32(crc32c(0, s->upload.body, (size_t)s->upload.len));
	unsigned char text[S3_CRC_TEXT];

	if (s3_step_of(s)->digests == S3_DIGEST_WRONG_CRC)
		crc = ~crc;
	EVP_EncodeBlock(text, (const unsigned char *)&crc, sizeof(crc));
	http_step_add(s, CRC_FIELD, "%s", text);
}

bool s3_crc_confirm(struct http_step *part)
{
	const struct s3_write *x = s3_write_of(part->write);
	const char *sent = http_step_field(part, CRC_FIELD);

	memcpy(x->crcs[part->part->index], sent, S3_CRC_TEXT);
	if (x->s3->crc == S3_CRC_UNUSABLE &&
	    s3_step_of(part)->digests == S3_DIGEST_BOTH)
		return true;
	return strcmp(s3_step_of(part)->call.answer.crc32c, sent) == 0;
}
