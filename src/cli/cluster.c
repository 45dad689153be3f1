/* Finds the cluster that a command is about, and asks it. */

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/cli.h"
#include "cli/node_cluster.h"
#include "launch/find_mountpoint.h"
#include "launch/process.h"
#include "rpc/transport.h"
#include "runtime/loop/loop_uv.h"
#include "runtime/network/address.h"
#include "runtime/network/this_host.h"
#include "runtime/secrets/crypto.h"
#include "security/local_login.h"

/* How long a command waits for a master that does not answer. */
#define WAIT_MS 30000

char *cli_state_dir(struct cli *cli)
{
	struct config config;
	char *dir;

	if (cli->state_dir)
		return mem_str(cli->state_dir);
	if (config_load(&config, cli->config_file, NULL, NULL))
		config = (struct config){ .state_dir = mem_str("") };
	dir = process_state_dir(&config);
	config_close(&config);
	return dir;
}

static int cli_check_one_mountpoint(struct cli *cli, const char *point)
{
	if (!cli->second_point || strcmp(cli->second_point->point, point) == 0)
		return 0;
	return err_set(&cli->err, -EXDEV,
		       "without a key, a command works through one mountpoint, "
		       "but its paths are below %s and %s: run it once for "
		       "each",
		       point, cli->second_point->point);
}

/* `m` is the mountpoint that `path` was given below, or NULL. */
static int cli_note_path(struct cli *cli, const char *path,
			 const struct mountpoint *m)
{
	const char *point = cli->login ? cli->login->point : NULL;

	if (!cli->first_path && !cli->client) {
		cli->first_path = mem_str(path);
		cli->first_point = m;
	} else if (m && m != cli->first_point) {
		cli->second_point = m;
	}
	return point && m ? cli_check_one_mountpoint(cli, point) : 0;
}

/*
 * Converts a URI alluxio://AUTHORITY/PATH.  The authority does not select the
 * cluster: its port is Alluxio's, and Alluxio itself accepted only that of its
 * configured cluster.
 */
static int cli_path_of_uri(struct cli *cli, const char *uri, char **out)
{
	const char *authority = uri + strlen(ALLUXIO_SCHEME);
	const size_t len = strcspn(authority, "/");
	const struct mountpoint *m;
	char *path;
	int rv;

	if (len && !cli->authority)
		cli->authority = mem_strn(authority, len);
	if (len && (strlen(cli->authority) != len ||
		    strncasecmp(cli->authority, authority, len) != 0))
		return cli_misuse(cli,
				  "%s and %.*s may be different clusters; a "
				  "command works in one cluster, so give the "
				  "paths without a host",
				  cli->authority, (int)len, authority);
	path = mem_printf("acached:/%s", authority + len);
	rv = find_path(cli->mountpoints, path, out, &m, &cli->err);
	free(path);
	if (!rv)
		rv = cli_note_path(cli, *out, NULL);
	return rv ? cli_failed(cli) : 0;
}

int cli_path(struct cli *cli, const char *arg, char **out)
{
	const struct mountpoint *m;
	struct err err;

	if (!cli->mountpoints)
		cli->mountpoints = mountpoints_read(NULL);
	if (strncasecmp(arg, ALLUXIO_SCHEME, strlen(ALLUXIO_SCHEME)) == 0)
		return cli_path_of_uri(cli, arg, out);
	if (find_path(cli->mountpoints, arg, out, &m, &err))
		return cli_misuse(cli, "%s", err.msg);
	if (cli_note_path(cli, *out, m)) {
		free(*out);
		*out = NULL;
		return cli_failed(cli);
	}
	if (m && !cli->master && !cli->state_dir && !cli->client)
		cli->master = mem_str(m->masters);
	return 0;
}

static void cli_take_login(struct cli *cli, struct login *login)
{
	cli->login = login;
	cli->has_key = login && login->key;
}

/* A master may have been started with a configuration that this command lacks.
 * It admits its own account without the key, and says where that is. */
static void cli_ask_for_key_file(struct cli *cli)
{
	const char *masters = cli->cluster;
	struct node_cluster c = { 0 };
	char *first;

	if (!masters || !cli->key_file || access(cli->key_file, F_OK) == 0)
		return;
	first = address_list_next(&masters);
	if (first && address_is_unix(first) &&
	    node_cluster_ask_at(cli, first, &c) && c.key_file) {
		free(cli->key_file);
		cli->key_file = mem_str(c.key_file);
	}
	node_cluster_close(&c);
	free(first);
}

int cli_need_key(struct cli *cli)
{
	struct login_options o = { .use = LOGIN_FOR_ADMIN };
	struct config config;
	struct login *login;
	int rv;

	if (cli->has_key)
		return 0;
	if (cli->login)
		return err_set(
			&cli->err, -ENOKEY,
			"the cluster key is required, but this command uses %s",
			cli->login->source);
	cli_ask_for_key_file(cli);
	o.key_file = cli->key_file;
	if (config_load(&config, cli->config_file, NULL, NULL) == 0)
		o.config = &config;
	rv = login_open(&login, &o, NULL, &cli->err);
	if (o.config)
		config_close(&config);
	cli_take_login(cli, login);
	if (rv == -ENOENT) {
		const struct err cause = cli->err;

		err_set(&cli->err, rv,
			"%s; name the cluster's configuration with --config or "
			"ACACHED_CONFIG",
			cause.msg);
	}
	return rv;
}

struct rpc_identity cli_identity(const struct cli *cli)
{
	return (struct rpc_identity){
		.role = RPC_CLIENT,
		.key = cli->login ? cli->login->key : NULL,
		.credential = cli->login ? cli->login->credential : NULL,
	};
}

static int cli_on_keys(void *keyring, const void *reply)
{
	const struct keys_reply *r = reply;
	struct keyring *ring = keyring;
	const int active = keyring_find(ring, r->key);

	if (active >= 0)
		ring->active = (unsigned)active;
	return 0;
}

/* Of several keys, only the leader knows which is active. */
int cli_seal(struct cli *cli, const char *purpose, const char *context,
	     const char *secret, uint8_t *out)
{
	const struct client_keys ask = { .step = KEY_STEP_ADD };
	struct keyring ring;
	int rv = cli_need_key(cli);

	if (!rv)
		rv = crypto_check(CRYPTO_SECRETS, &cli->err);
	if (rv)
		return rv;
	keyring_current(&ring, cli->login->credential, cli->login->key);
	if (ring.n > 1)
		rv = cli_call(cli, client_keys(&ask), cli_on_keys, &ring);
	if (!rv)
		keyring_seal(&ring, purpose, context, secret, strlen(secret),
			     out);
	keyring_wipe(&ring);
	return rv;
}

static void make_loop(struct cli *cli)
{
	if (cli->loop)
		return;
	cli->loop = loop_uv_new();
	transport_real_init(cli->loop);
}

static void make_client(struct cli *cli, char *addresses)
{
	const char *list[17] = { NULL };
	char host[THIS_HOST_SIZE], *one, *save;
	unsigned n = 0;
	struct client_options options = {
		.masters = list,
		.identity = cli_identity(cli),
		/* With the cluster key, a command has nothing to renew. */
		.login = cli->has_key ? NULL : cli->login,
		.wait_ms = cli->wait_ms ? cli->wait_ms : WAIT_MS,
		.host = host,
	};

	this_host_load_name(cli->config_file, host);
	for (one = strtok_r(addresses, ",", &save);
	     one && n + 1 < ARRAY_SIZE(list); one = strtok_r(NULL, ",", &save))
		list[n++] = one;
	make_loop(cli);
	cli->client = client_new(cli->loop, &options);
}

/* On success, replaces the masters in `found`. */
static int cli_ask_mountpoint(struct cli *cli, const char *point,
			      struct found_cluster *found, struct login **out,
			      struct err *err)
{
	struct login *l = local_login_new(point);
	struct local_certificate *request = local_login_request(l);
	int rv = local_login_ask(l, request,
				 cli->wait_ms ? cli->wait_ms : WAIT_MS, err);

	if (!rv)
		rv = local_login_install(l, request, err);
	free(request);
	if (rv) {
		login_free(l);
		return err_wrap(err, rv, "the mountpoint %s", point);
	}
	local_login_ask_host(l);
	free(found->masters);
	found->masters = mem_str(l->masters);
	*out = l;
	return 0;
}

static int cli_find_fs_login(struct cli *cli, const struct find_hints *hints,
			     const struct find_target *target,
			     struct found_cluster *found, struct login **login)
{
	const struct mountpoint *via;
	struct err err;
	const int without = find_program_login(hints, target, found, login,
					       &via, &cli->err);
	int rv;

	if (!via)
		return without;
	if (cli_check_one_mountpoint(cli, via->point))
		return cli->err.code;
	rv = cli_ask_mountpoint(cli, via->point, found, login, &err);
	return rv ? err_set(&cli->err, rv, "%s", err.msg) : 0;
}

static int cli_find_login(struct cli *cli, const struct find_hints *hints,
			  struct found_cluster *found, struct login **login)
{
	struct find_target target = {
		.at = cli->first_point,
		.path = cli->first_path ? cli->first_path : "/",
	};
	const struct mountpoint *m;
	int rv;

	if (!cli->mountpoints)
		cli->mountpoints = mountpoints_read(NULL);
	target.table = cli->mountpoints;
	if (cli->group && strcmp(cli->group, "fs") == 0)
		return cli_find_fs_login(cli, hints, &target, found, login);
	rv = find_login(hints, found, login, &cli->err);
	m = rv && geteuid() != 0 && (!found->masters || found->lacks_secret)
		    ? find_mountpoint(&target, found->masters)
		    : NULL;
	if (m && cli->group && strcmp(cli->group, "admin") == 0)
		err_wrap(&cli->err, rv,
			 "admin commands need the cluster key, and cannot work "
			 "through the mountpoint %s",
			 m->point);
	return rv;
}

int cli_connect(struct cli *cli)
{
	const struct find_hints hints = {
		.masters = cli->master,
		.state_dir = cli->state_dir,
		.config_file = cli->config_file,
		.secrets.token_file = cli->token_file,
	};
	struct found_cluster found;
	struct login *login = cli->login;
	int rv;

	if (cli->client)
		return 0;
	rv = login ? find_cluster(&hints, &found, &cli->err)
		   : cli_find_login(cli, &hints, &found, &login);
	if (found.masters) {
		free(cli->key_file);
		cli->key_file = found.key_file;
		found.key_file = NULL;
	}
	if (rv && found.masters)
		err_wrap(&cli->err, rv, "cannot authenticate to the cluster");
	if (!rv) {
		cli_take_login(cli, login);
		if (login && login->kind != LOGIN_CLUSTER_KEY)
			rv = crypto_check(CRYPTO_CERTIFICATES, &cli->err);
	}
	if (!rv) {
		cli->err = (struct err){ 0 };
		cli->cluster = mem_str(found.masters);
		make_client(cli, found.masters);
	}
	found_cluster_close(&found);
	return rv;
}

void cli_close(struct cli *cli)
{
	if (cli->client)
		client_close(cli->client);
	if (cli->loop) {
		transport_real_close(cli->loop);
		loop_uv_free(cli->loop);
	}

	login_free(cli->login);
	cli_take_login(cli, NULL);
	mountpoints_free(cli->mountpoints);
	places_close(&cli->places);
	free(cli->key_file);
	free(cli->cluster);
	free(cli->values);
	free(cli->authority);
	free(cli->first_path);
	cli->first_path = NULL;
	cli->first_point = cli->second_point = NULL;
	cli->authority = NULL;
	cli->client = NULL;
	cli->loop = NULL;
	cli->mountpoints = NULL;
	cli->values = NULL;
	cli->n_values = 0;
}

/* One call that is waited for. */
struct wait {
	struct cluster_call call;
	struct cli *cli;
	cli_reply_fn fn;
	void *arg;
	struct timer limit;
	int code;
	bool done;
};

static void on_done(struct cluster_call *call, int code, const void *reply)
{
	struct wait *w = container_of(call, struct wait, call);

	w->done = true;
	w->code = code;
	w->cli->data_got = call->pending.data_got;
	if (code < 0)
		err_set(&w->cli->err, code, "%s",
			call->err.msg[0] ? call->err.msg : err_text(code));
	else if (w->fn)
		w->code = w->fn(w->arg, reply);
	loop_uv_stop(w->cli->loop);
}

static int wait_for(struct wait *w)
{
	while (!w->done)
		loop_uv_run(w->cli->loop);
	return w->code;
}

int cli_call(struct cli *cli, struct client_operation operation,
	     cli_reply_fn fn, void *arg)
{
	struct wait w = { .cli = cli, .fn = fn, .arg = arg };
	int rv = cli_connect(cli);

	if (rv)
		return rv;
	client_run(cli->client, &w.call, operation, on_done);
	return wait_for(&w);
}

static void on_limit(struct timer *t)
{
	client_cancel(&container_of(t, struct wait, limit)->call);
}

int cli_call_within(struct cli *cli, uint64_t ms,
		    struct client_operation operation, cli_reply_fn fn,
		    void *arg)
{
	struct wait w = { .cli = cli, .fn = fn, .arg = arg };
	int rv = cli_connect(cli);

	if (rv)
		return rv;
	client_run(cli->client, &w.call, operation, on_done);
	loop_timer_start(cli->loop, &w.limit, ms, on_limit);
	rv = wait_for(&w);
	loop_timer_stop(&w.limit);
	if (rv == -ECANCELED)
		rv = err_set(&cli->err, -ETIMEDOUT,
			     "no reply within %" PRIu64 " s", ms / 1000);
	return rv;
}

int cli_call_at(struct cli *cli, const char *address, uint64_t ms,
		struct client_operation operation, cli_reply_fn fn, void *arg)
{
	const struct rpc_identity identity = cli_identity(cli);
	struct wait w = { .cli = cli, .fn = fn, .arg = arg };

	make_loop(cli);
	client_run_at(
		&(struct client_process){ cli->loop, &identity, address, ms },
		&w.call, operation, on_done);
	return wait_for(&w);
}

/* One of several that are waited for. */
struct parallel_wait {
	struct cluster_call call;
	struct cli_parallel *to;
	struct cli *cli;
	cli_parallel_fn fn;
	size_t *left;
};

static void on_parallel_done(struct cluster_call *call, int code,
			     const void *reply)
{
	struct parallel_wait *w =
		container_of(call, struct parallel_wait, call);

	w->to->code = code;
	if (code < 0)
		err_set(&w->to->err, code, "%s",
			call->err.msg[0] ? call->err.msg : err_text(code));
	else
		w->fn(w->to->arg, reply);
	if (--*w->left == 0)
		loop_uv_stop(w->cli->loop);
}

void cli_call_parallel(struct cli *cli, struct cli_parallel *calls, size_t n,
		       cli_parallel_fn fn)
{
	struct parallel_wait *all = mem_array(n + 1, sizeof(*all));
	size_t i, left = n;

	for (i = 0; i < n; i++) {
		all[i] = (struct parallel_wait){
			.to = &calls[i], .cli = cli, .fn = fn, .left = &left
		};
		client_run(cli->client, &all[i].call, calls[i].operation,
			   on_parallel_done);
	}
	while (left)
		loop_uv_run(cli->loop);
	free(all);
}

struct pause {
	struct timer timer;
	struct loop *loop;
	bool over;
};

static void on_pause_over(struct timer *t)
{
	struct pause *p = container_of(t, struct pause, timer);

	p->over = true;
	loop_uv_stop(p->loop);
}

void cli_wait(struct cli *cli, uint64_t ms)
{
	struct pause p = { .loop = cli->loop };

	loop_timer_start(cli->loop, &p.timer, ms, on_pause_over);
	while (!p.over && !cli->quit)
		loop_uv_run(cli->loop);
	if (!p.over)
		loop_timer_stop(&p.timer);
}
