#include "ufs/s3/s3_credentials.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/backoff.h"
#include "base/mem.h"
#include "runtime/loop/loop.h"
#include "runtime/secrets/validity.h"
#include "ufs/s3/s3_source.h"

#define LOG_MODULE "s3"
#include "runtime/report/log_job.h"

enum {
	LOOK_MS = 5000,  /* between two looks at the files */
	EARLY_S = 300,   /* renewed so long before the end, or in */
	EARLY_PART = 4,  /* the last quarter of a short life */
	FRESH_MS = 2000, /* what is refused so soon is not asked for again */
	MIN_LIFE_S = 2,
	FIRST_PAUSE_MS = 200,
	MAX_PAUSE_MS = 10000,
};

struct s3_credentials {
	struct loop *loop;
	struct http_proxies *proxies;
	time_t (*wall)(void);
	char *region, *ca_file, *origin;
	struct s3_keys keys;
	unsigned number;
	time_t renew_at; /* wall clock; 0: never */

	/* files */
	struct ufs_option tokens;   /* aws.stsEndpoint, if it was given */
	struct ufs_options options; /* of these, that alone */
	struct s3_profile_place profile;
	struct s3_stamp stamps[2];
	uint64_t look_ms; /* when next */
	struct timer idle_look;
	bool watched; /* they are where keys come from, or may come */

	/* what gives out keys */
	struct s3_issuer *issuer; /* NULL: nothing does */
	bool guessed;             /* perhaps there is none */
	bool asking;
	unsigned failures;
	uint64_t pause_until_ms, asked_ms;
	struct err err; /* why there are none */

	struct list waiting; /* for an answer */
	struct list ended;   /* to be told what they wait for */
	struct timer tell;
	bool anonymous;
};

static bool has_keys(const struct s3_credentials *c)
{
	return c->keys.access_key != NULL;
}

/* Nothing gives keys, as far as we know. */
static bool is_unsigned(const struct s3_credentials *c)
{
	return !has_keys(c) && (!c->issuer || (c->guessed && c->failures));
}

static void on_tell(struct timer *t)
{
	struct s3_credentials *c = container_of(t, struct s3_credentials, tell);
	struct list ended, *link;
	struct s3_keys_wait *w;
	const struct err *err;
	struct err refused;
	int code;

	list_take(&ended, &c->ended);
	while ((link = list_pop_front(&ended))) {
		w = list_entry(link, struct s3_keys_wait, link);
		err = &c->err;
		code = w->refused || is_unsigned(c) ? 0 : c->err.code;
		if (w->refused && w->number == c->number) {
			code = err_set(&refused, -EACCES,
				       "no other credentials are available");
			err = &refused;
		}
		w->done(w, code, err);
	}
}

static void tell_soon(struct s3_credentials *c)
{
	if (list_empty(&c->tell.link))
		loop_timer_start(c->loop, &c->tell, 0, on_tell);
}

static void end_waiting(struct s3_credentials *c)
{
	struct list *link;

	while ((link = list_pop_front(&c->waiting)))
		list_push_back(&c->ended, link);
	if (!list_empty(&c->ended))
		tell_soon(c);
}

static void look(struct s3_credentials *c);
static void register_keys(struct s3_credentials *c);

static void on_idle_look(struct timer *t)
{
	struct s3_credentials *c =
		container_of(t, struct s3_credentials, idle_look);

	look(c);
	register_keys(c);
}

/* An idle mount must notice renewed keys too, or it would report the old ones.
 */
static void register_keys(struct s3_credentials *c)
{
	const time_t end = c->issuer ? 0 : c->keys.expires;

	validity_set(c, end, NOTICE_SESSION, "the AWS session token in %s",
		     c->watched && c->profile.credentials
			     ? c->profile.credentials
			     : "the environment");
	loop_timer_stop(&c->idle_look);
	if (end && c->watched)
		loop_timer_start(c->loop, &c->idle_look, LOOK_MS, on_idle_look);
}

/* Keys that came; `from` is theirs no more. */
static void set_keys(struct s3_credentials *c, struct s3_keys *from)
{
	time_t now = c->wall(), life, early;

	if (!s3_keys_equal(&c->keys, from))
		c->number++;
	s3_keys_close(&c->keys);
	c->keys = *from;
	*from = (struct s3_keys){ 0 };
	c->err = (struct err){ 0 };
	c->renew_at = 0;
	register_keys(c);
	if (!c->keys.expires || !c->issuer)
		return;
	if (c->keys.expires <= now) { /* by our clock: not at once again */
		log_warn("new storage credentials have already expired, check "
			 "the clock",
			 "late_s=%lld", (long long)(now - c->keys.expires));
		c->keys.expires = now + MIN_LIFE_S;
	}
	life = c->keys.expires - now;
	early = (life + EARLY_PART - 1) / EARLY_PART;
	c->renew_at = c->keys.expires - (early < EARLY_S ? early : EARLY_S);
	log_info("storage credentials renewed", "valid_s=%lld",
		 (long long)life);
}

/* What gives out keys. */

static void on_issued(void *owner, int code, struct s3_keys *keys,
		      const struct err *err)
{
	struct s3_credentials *c = owner;
	uint64_t now = loop_now_ms(c->loop);

	c->asking = false;
	c->asked_ms = now;
	if (!code) {
		c->failures = 0;
		c->pause_until_ms = 0;
		set_keys(c, keys);
	} else {
		c->pause_until_ms =
			now +
			backoff_ms(c->failures++, FIRST_PAUSE_MS, MAX_PAUSE_MS);
		if (c->guessed && !has_keys(c))
			log_info("no credentials found, sending unsigned "
				 "requests",
				 "metadata=\"%s\"", err->msg);
		else
			log_job_warn(LOG_JOB_CANNOT_RENEW,
				     "cannot renew storage credentials",
				     "error=\"%s\"", err->msg);
		c->err = *err;
	}
	end_waiting(c);
}

static void ask(struct s3_credentials *c)
{
	if (c->asking || loop_now_ms(c->loop) < c->pause_until_ms)
		return;
	c->asking = true;
	s3_issuer_ask(c->issuer);
}

/* NULL: nobody gives out keys. */
static void set_issuer(struct s3_credentials *c,
		       const struct s3_issuer_config *config)
{
	struct s3_issuer_config full;
	struct s3_issuer *old = c->issuer;

	c->issuer = NULL;
	if (config) {
		full = *config;
		full.loop = c->loop;
		full.proxies = c->proxies;
		c->issuer = s3_issuer_new(&full, on_issued, c);
	}
	/* Only now, so that a command survives if it rewrites the files. */
	if (old)
		s3_issuer_free(old);
	c->asking = false;
	c->failures = 0;
	c->pause_until_ms = c->asked_ms = 0;
}

static void set_origin(struct s3_credentials *c, const struct s3_source *s)
{
	free(c->origin);
	c->origin = s->origin ? mem_str(s->origin) : NULL;
}

static time_t system_wall(void)
{
	return time(NULL);
}

/* What a profile that changes needs of the mount's options. */
static void keep_endpoint(struct s3_credentials *c, const struct ufs_options *o)
{
	const char *url = ufs_option_text(o, "aws.stsEndpoint", NULL);

	if (!url)
		return;
	c->tokens = (struct ufs_option){ "aws.stsEndpoint", mem_str(url) };
	c->options = (struct ufs_options){ .at = &c->tokens, .n = 1 };
}

static struct s3_source_config source_config(const struct s3_credentials *c)
{
	return (struct s3_source_config){
		.options = &c->options,
		.place = &c->profile,
		.region = c->region,
		.ca_file = c->ca_file,
	};
}

static int find_keys(struct s3_credentials *c,
		     const struct s3_credentials_config *config,
		     struct err *err)
{
	struct s3_source_config where = source_config(c);
	struct s3_source s = { 0 };
	int rv;

	c->stamps[0] = s3_stamp_of(c->profile.credentials);
	c->stamps[1] = s3_stamp_of(c->profile.config);
	c->look_ms = loop_now_ms(c->loop) + LOOK_MS;
	where.options = config->options;
	where.amazon = config->amazon;
	where.variables = config->variables;
	rv = s3_source_find(&s, &where, err);
	if (!rv && s.keys.access_key)
		rv = s3_keys_check(&s.keys, err);
	if (!rv) {
		c->keys = s.keys;
		s.keys = (struct s3_keys){ 0 };
		c->watched = s.watched;
		c->guessed = s.guessed;
		set_issuer(c, s.issuer);
		set_origin(c, &s);
		register_keys(c);
	}
	s3_source_close(&s);
	return rv;
}

int s3_credentials_new(struct s3_credentials **out,
		       const struct s3_credentials_config *config,
		       struct err *err)
{
	struct s3_credentials *c = mem_alloc(sizeof(*c));
	int rv = 0;

	c->loop = config->loop;
	c->proxies = config->proxies;
	c->wall = config->wall ? config->wall : system_wall;
	c->region = mem_str(config->region);
	c->ca_file = config->ca_file ? mem_str(config->ca_file) : NULL;
	c->anonymous = config->anonymous;
	list_init(&c->waiting);
	list_init(&c->ended);
	list_init(&c->tell.link);
	list_init(&c->idle_look.link);
	s3_profile_find(&c->profile, config->options);
	keep_endpoint(c, config->options);
	if (!c->anonymous)
		rv = find_keys(c, config, err);
	if (rv)
		s3_credentials_free(c);
	else
		*out = c;
	return rv;
}

void s3_credentials_free(struct s3_credentials *c)
{
	if (c->issuer)
		s3_issuer_free(c->issuer);
	loop_timer_stop(&c->tell);
	loop_timer_stop(&c->idle_look);
	validity_clear(c);
	s3_keys_close(&c->keys);
	s3_profile_place_close(&c->profile);
	free((char *)(uintptr_t)c->tokens.value);
	free(c->origin);
	free(c->region);
	free(c->ca_file);
	free(c);
}

/* What the profile has after its files changed; what there was stays if that is
 * nothing, for somebody may be writing them. */
static void take_changed(struct s3_credentials *c, struct s3_source *s)
{
	const struct s3_source_config where = source_config(c);
	struct err err = { 0 };
	int rv = s3_source_read_profile(s, &where, &err);

	if (!rv && s->keys.access_key)
		rv = s3_keys_check(&s->keys, &err);
	if (!rv && s->keys.access_key) {
		set_issuer(c, NULL);
		set_keys(c, &s->keys);
	} else if (!rv && s->issuer) {
		c->guessed = false;
		set_issuer(c, s->issuer);
		ask(c);
	} else if (has_keys(c) || rv) {
		log_warn("profile no longer has credentials, keeping the old "
			 "ones",
			 "file=%s profile=%s error=\"%s\"",
			 c->profile.credentials, c->profile.name, err.msg);
		return;
	} else {
		return;
	}
	set_origin(c, s);
	log_info("storage credentials reloaded", "file=%s profile=%s",
		 c->profile.credentials, c->profile.name);
}

static void look(struct s3_credentials *c)
{
	const struct s3_stamp now[2] = { s3_stamp_of(c->profile.credentials),
					 s3_stamp_of(c->profile.config) };
	struct s3_source s = { 0 };

	c->look_ms = loop_now_ms(c->loop) + LOOK_MS;
	if (s3_stamp_equal(&now[0], &c->stamps[0]) &&
	    s3_stamp_equal(&now[1], &c->stamps[1]))
		return;
	c->stamps[0] = now[0];
	c->stamps[1] = now[1];
	take_changed(c, &s);
	s3_source_close(&s);
	if (!c->asking)
		end_waiting(c);
}

bool s3_credentials_ready(struct s3_credentials *c)
{
	time_t now;

	if (c->watched && loop_now_ms(c->loop) >= c->look_ms)
		look(c);
	if (!c->issuer || is_unsigned(c))
		return true;
	if (!has_keys(c))
		return false;
	if (!c->renew_at)
		return true;
	now = c->wall();
	if (now >= c->renew_at)
		ask(c);
	return now < c->keys.expires;
}

const struct s3_keys *s3_credentials_keys(const struct s3_credentials *c)
{
	return has_keys(c) ? &c->keys : NULL;
}

unsigned s3_credentials_number(const struct s3_credentials *c)
{
	return c->number;
}

bool s3_credentials_missing(const struct s3_credentials *c)
{
	return !c->anonymous && !has_keys(c);
}

const char *s3_credentials_origin(const struct s3_credentials *c)
{
	return c->origin ? c->origin : "the credentials";
}

bool s3_credentials_have_ended(const struct s3_credentials *c)
{
	return c->keys.expires && c->keys.expires <= c->wall();
}

/* For an answer that is on its way, or for nothing. */
static void wait(struct s3_credentials *c, struct s3_keys_wait *w)
{
	if (c->asking) {
		list_push_back(&c->waiting, &w->link);
	} else {
		list_push_back(&c->ended, &w->link);
		tell_soon(c);
	}
}

void s3_credentials_wait(struct s3_credentials *c, struct s3_keys_wait *w)
{
	w->refused = false;
	if (c->issuer)
		ask(c);
	wait(c, w);
}

void s3_credentials_refused(struct s3_credentials *c, unsigned number,
			    struct s3_keys_wait *w)
{
	uint64_t now = loop_now_ms(c->loop);

	w->refused = true;
	w->number = number;
	if (c->watched)
		look(c);
	if (number == c->number && c->issuer &&
	    (!c->asked_ms || now >= c->asked_ms + FRESH_MS))
		ask(c);
	wait(c, w);
}

void s3_credentials_forget(struct s3_keys_wait *w)
{
	list_remove(&w->link);
}
