/*
 * Opens and closes an HDFS mount, and manages its delegation token and its
 * cache of data node addresses.
 */
#include "ufs/hdfs/hdfs_session.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "codec/url.h"
#include "runtime/secrets/secret.h"
#include "runtime/secrets/validity.h"
#include "ufs/hdfs/hdfs_token.h"
#include "ufs/http/http_op.h"

#define TOKEN_KEY "&delegation="

enum {
	/* Detecting and fencing a dead name node can take over a minute. */
	FAILOVER_MS = 180000,
	TOKEN_FILE_MS = 60000,
	ISSUED_TOKEN_MS = 3600000, /* Tokens are usually valid for a day. */
	DATA_NODE_MS = 60000,
	/* Every Nth small read still goes through the name node, so that reads
	 * spread over the data nodes. */
	NAME_NODE_EVERY = 32,
};

static void close_secret(struct text *t)
{
	if (t->at)
		secret_wipe(t->at, t->size);
	text_close(t);
}

/* ---- authentication ---- */

static bool is_token_given(const struct hdfs_session *s)
{
	return s->config.token || s->config.token_file;
}

/* Loads the token configured in the options.  A failure keeps the old one. */
static int session_load_token(struct hdfs_session *s, struct err *err)
{
	const struct hdfs_config *c = &s->config;
	char *token = c->token ? hdfs_token_parse(c->token, strlen(c->token),
						  c->host, err)
			       : hdfs_token_read(c->token_file, c->host, err);

	s->token_until_ms = loop_now_ms(s->ufs.env.loop) + TOKEN_FILE_MS;
	if (!token)
		return c->token ? err_wrap(err, -EINVAL, "hdfs.token")
				: err_wrap(err, -EINVAL, "hdfs.token-file=%s",
					   c->token_file);
	text_clear(&s->token);
	text_add(&s->token, token);
	validity_set(s, hdfs_token_end(token), NOTICE_DELEGATION,
		     "the delegation token of %s", c->uri);
	secret_wipe(token, strlen(token));
	free(token);
	return 0;
}

static void session_renew_token(struct hdfs_session *s)
{
	if (is_token_given(s))
		session_load_token(s, NULL);
	else
		text_clear(&s->token);
}

bool hdfs_session_identify(struct hdfs_session *s, struct text *url,
			   bool will_redirect)
{
	const struct hdfs_config *c = &s->config;

	if (loop_now_ms(s->ufs.env.loop) >= s->token_until_ms)
		session_renew_token(s);
	/* Unless the request carries a token, the name node creates, journals
	 * and stores a new one for every redirect. */
	if (s->token.len && (will_redirect || is_token_given(s))) {
		text_addf(url, TOKEN_KEY "%s", s->token.at);
		return false;
	}
	if (!s->kerberos) {
		text_add(url, "&user.name=");
		text_encode(url, c->user, strlen(c->user), false);
	}
	if (c->proxy_user) {
		text_add(url, "&doas=");
		text_encode(url, c->proxy_user, strlen(c->proxy_user), false);
	}
	return s->kerberos;
}

bool hdfs_session_replace_token(struct hdfs_session *s, const char *url)
{
	const char *sent = strstr(url, TOKEN_KEY);

	if (!sent)
		return false;
	if (s->token.len && strstr(sent, s->token.at))
		session_renew_token(s);
	return !s->token.len || !strstr(sent, s->token.at);
}

/* ---- data nodes ---- */

static bool begins_with(const char *s, const char *prefix)
{
	return strncmp(s, prefix, strlen(prefix)) == 0;
}

/* Returns the cache slot of the data node in `url`, or else the oldest slot. */
static struct hdfs_data_node *data_node_slot(struct hdfs_session *s,
					     const char *url)
{
	struct hdfs_data_node *d, *oldest = s->data_nodes;

	for (d = s->data_nodes; d < s->data_nodes + HDFS_MAX_DATA_NODES; d++) {
		if (d->origin.len && url_same_origin(d->origin.at, url))
			return d;
		if (d->until_ms < oldest->until_ms)
			oldest = d;
	}
	return oldest;
}

const char *hdfs_data_node_query(const char *location)
{
	const char *path = url_path(location), *query = strchr(path, '?');

	if (!url_is_web(location) || !query || !begins_with(path, HDFS_API "/"))
		return NULL;
	return strstr(query, "&namenoderpcaddress=") ? query : NULL;
}

void hdfs_session_redirected(struct hdfs_session *s, const char *location,
			     bool reads)
{
	const char *path = url_path(location), *at = path + strcspn(path, "?");
	const char *token = strstr(path, TOKEN_KEY);
	const uint64_t now = loop_now_ms(s->ufs.env.loop);
	struct hdfs_data_node *d;
	size_t len;

	if (token && !s->token.len) {
		token += strlen(TOKEN_KEY);
		text_addn(&s->token, token, strcspn(token, "&"));
		s->token_until_ms = now + ISSUED_TOKEN_MS;
	}
	if (!reads)
		return;
	d = data_node_slot(s, location);
	d->until_ms = now + DATA_NODE_MS;
	text_clear(&d->origin);
	text_addn(&d->origin, location, (size_t)(path - location));
	text_clear(&d->query);
	for (; *at++; at += len) {
		len = strcspn(at, "&");
		if (!begins_with(at, "op=") && !begins_with(at, "offset=") &&
		    !begins_with(at, "length="))
			text_addf(&d->query, "&%.*s", (int)len, at);
	}
}

const struct hdfs_data_node *hdfs_session_shortcut(struct hdfs_session *s)
{
	const struct hdfs_data_node *d;
	unsigned i;

	if (++s->shortcuts % NAME_NODE_EVERY == 0)
		return NULL;
	for (i = 0; i < HDFS_MAX_DATA_NODES; i++) {
		d = &s->data_nodes[++s->last_data_node % HDFS_MAX_DATA_NODES];
		if (d->until_ms > loop_now_ms(s->ufs.env.loop))
			return d;
	}
	return NULL;
}

void hdfs_session_forget_data_node(struct hdfs_session *s, const char *url)
{
	struct hdfs_data_node *d = data_node_slot(s, url);

	if (d->origin.len && url_same_origin(d->origin.at, url))
		d->until_ms = 0;
}

/* ---- open and close ---- */

static void session_free(struct hdfs_session *s)
{
	size_t i;

	for (i = 0; i < HDFS_MAX_NAME_NODES; i++)
		close_secret(&s->cookies[i]);
	for (i = 0; i < HDFS_MAX_DATA_NODES; i++) {
		text_close(&s->data_nodes[i].origin);
		close_secret(&s->data_nodes[i].query);
	}
	close_secret(&s->token);
	validity_clear(s);
	hdfs_config_close(&s->config);
	free(s);
}

static void session_on_reload(struct timer *t)
{
	struct hdfs_session *s = container_of(t, struct hdfs_session, reload);

	if (s->config.token_file)
		session_load_token(s, NULL);
	hdfs_spnego_check_ticket(s->spnego);
	loop_timer_start(s->ufs.env.loop, t, TOKEN_FILE_MS, session_on_reload);
}

int hdfs_session_open(struct ufs **out, const struct ufs_env *env,
		      const char *rest, struct err *err)
{
	const struct ufs_options o = { env->options, env->n_options,
				       hdfs_aliases, NULL };
	struct hdfs_session *s = mem_alloc(sizeof(*s));

	s->ufs = (struct ufs){ &ufs_hdfs,
			       { .loop = env->loop, .pool = env->pool } };
	if (hdfs_config_read(&s->config, &o, env->scheme, rest, err) ||
	    (is_token_given(s) && session_load_token(s, err)) ||
	    http_storage_open_with(&s->storage, env, &o, "hdfs", s->config.uri,
				   err)) {
		session_free(s);
		return -EINVAL;
	}
	s->max_failures = s->storage.attempts;
	if (s->config.n_name_nodes > 1 &&
	    !ufs_option_find(&o, "hdfs.attempts")) {
		s->storage.attempts = UINT_MAX;
		s->storage.idle_timeout_ms = FAILOVER_MS;
		if (s->storage.retry_ms && s->storage.retry_ms < FAILOVER_MS)
			s->storage.retry_ms = FAILOVER_MS;
	}
	s->spnego = hdfs_spnego_new(env, &s->config);
	list_init(&s->calls);
	list_init(&s->reload.link);
	loop_timer_start(env->loop, &s->reload, TOKEN_FILE_MS,
			 session_on_reload);
	*out = &s->ufs;
	return 0;
}

void hdfs_session_close(struct ufs *u)
{
	struct hdfs_session *s = container_of(u, struct hdfs_session, ufs);

	loop_timer_stop(&s->reload);
	hdfs_spnego_free(s->spnego);
	http_storage_close(&s->storage);
	session_free(s);
}
