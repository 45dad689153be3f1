/* Implements credentials.h. */

#include "master/health/credentials.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "core/namespace/security/subjects.h"
#include "runtime/report/metrics.h"
#include "runtime/secrets/validity.h"

#define SUBJECTS_PER_UPDATE 256

/* Many processes may have the same credential, which is listed once.
 * cli/doctor/cluster.c matches ") expires at ". */
static void due_add(struct due_credentials *d, const char *name,
		    const char *where, time_t end)
{
	char when[32] = "";
	struct tm tm;
	size_t i;

	for (i = 0; i < d->n && d->at[i].end <= end; i++)
		if (d->at[i].end == end &&
		    strncmp(d->at[i].text, name, strlen(name)) == 0)
			return;
	if (i == CREDENTIALS_LISTED)
		return;
	d->n += d->n < CREDENTIALS_LISTED;
	memmove(d->at + i + 1, d->at + i, (d->n - 1 - i) * sizeof(d->at[0]));
	if (gmtime_r(&end, &tm))
		strftime(when, sizeof(when), "%Y-%m-%d %H:%M:%S", &tm);
	d->at[i].end = end;
	snprintf(d->at[i].text, sizeof(d->at[i].text), "%s (%s) %s at %s UTC",
		 name, where, end <= time(NULL) ? "expired" : "expires", when);
}

static void due_register_ca(struct due_credentials *d, struct credential *c)
{
	struct key_info items[CREDENTIAL_IDS_MAX];
	msgpack_zone zone;

	if (!msgpack_zone_init(&zone, MSGPACK_ZONE_CHUNK_SIZE))
		abort();
	for (size_t i = credential_list_keys(c, &zone, items); i-- > 0;)
		if (items[i].is_authority && items[i].stage == KEY_ACTIVE)
			validity_set(d, (int64_t)(items[i].expires_ms / 1000),
				     NOTICE_CA, "the CA certificate %.*s",
				     (int)items[i].name.len, items[i].name.ptr);
	msgpack_zone_destroy(&zone);
}

/* A token that is in use is due in the last quarter of its life.  Its end is no
 * fault, because the hosts that have joined stay. */
static bool token_is_due(const struct subject_info *s)
{
	const uint64_t now_ms = (uint64_t)time(NULL) * 1000 + 1000;
	const uint64_t left_ms = s->expires_ms - now_ms;

	return !s->token && !s->revoked_ms && (s->used_ms || s->identities) &&
	       s->expires_ms > now_ms && left_ms / 1000 < NOTICE_TOKEN &&
	       left_ms < (s->expires_ms - s->created_ms) / 4;
}

static void due_add_token(struct due_credentials *d, const struct namespace *ns)
{
	uint64_t end_ms = UINT64_MAX;
	struct subject_view v;
	char name[48];

	if (d->token && namespace_subject(ns, d->token, &v) &&
	    token_is_due(&v.info))
		end_ms = v.info.expires_ms;
	for (unsigned i = 0; i < SUBJECTS_PER_UPDATE; i++) {
		d->cursor = namespace_next_subject(ns, d->cursor, &v)
				    ? v.info.id
				    : 0;
		if (!d->cursor)
			break;
		if (token_is_due(&v.info) && v.info.expires_ms < end_ms) {
			end_ms = v.info.expires_ms;
			d->token = v.info.id;
		}
	}
	if (end_ms == UINT64_MAX)
		return;
	snprintf(name, sizeof(name), "the token %016" PRIx64, d->token);
	due_add(d, name, "for new hosts", (time_t)(end_ms / 1000));
}

void due_credentials_update(struct due_credentials *d, const struct master *m)
{
	const uint64_t now_ms = loop_now_ms(m->o.loop);
	const struct reported_keys *r;
	struct validity own;

	d->n = d->n_expired = 0;
	if (m->trust.credential)
		due_register_ca(d, m->trust.credential);
	if (validity_first_due(&own))
		due_add(d, own.name, "the leader", own.end);
	for (size_t at = 0;
	     (r = key_reports_next(&m->trust.reports, now_ms, &at));)
		if (r->expires_ms)
			due_add(d, r->expiring, r->name,
				(time_t)(r->expires_ms / 1000));
	if (m->term)
		due_add_token(d, journal_namespace(m->journal));
	while (d->n_expired < d->n && d->at[d->n_expired].end <= time(NULL))
		d->n_expired++;
	metric_set(METRIC_credentials_expiring, d->n);
}
