/* Runs the operations of the load generator (load.c) against acached's masters,
 * with one struct client (src/client) per simulated client. */

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "client/operations.h"
#include "load.h"
#include "rpc/transport.h"
#include "runtime/loop/loop_uv.h"
#include "security/credential.h"

enum { MASTERS_MAX = 8, ROOT = 1 };

struct one {
	struct client *client;
	struct cluster_call call;
	enum load_what what;
};

static struct loop *loop;
static struct one *all;
static unsigned n_all;
static uint8_t key[SECRET_KEY_LEN];

static void open_clients(const char *addresses, const char *key_file,
			 unsigned clients)
{
	const char *masters[MASTERS_MAX + 1] = { NULL };
	struct client_options options = {
		.masters = masters,
		.identity = { .role = RPC_CLIENT, .key = key },
	};
	char *text = mem_str(addresses), *save;
	struct err err;

	for (int i = 0; i < MASTERS_MAX; i++)
		if (!(masters[i] = strtok_r(i ? NULL : text, ",", &save)))
			break;
	if (secret_key_load(key, key_file, false, &err) ||
	    credential_from_key(&options.identity.credential, key, NULL, NULL,
				&err)) {
		fprintf(stderr, "load: %s\n", err.msg);
		exit(1);
	}
	loop = loop_uv_new();
	transport_real_init(loop);
	n_all = clients;
	all = mem_array(clients, sizeof(*all));
	for (unsigned i = 0; i < clients; i++)
		all[i].client = client_new(loop, &options);
	free(text);
}

static struct client_operation operation_of(const struct load_operation *o)
{
	const struct client_at at = { ROOT, o->path };
	const struct client_at to = { ROOT, o->to };
	const struct client_list list = { .path = o->path, .limit = LOAD_PAGE };
	struct client_create create = { .at = at, .mode = S_IFREG | 0644 };

	switch (o->what) {
	case LOAD_STAT:
		return client_stat(o->path, false);
	case LOAD_LIST:
		return client_list(&list);
	case LOAD_RENAME:
		return client_rename(at, to, CLIENT_RENAME_KEEP);
	case LOAD_DELETE:
		return client_remove(at, REMOVE_FILE);
	case LOAD_EMPTY:
		return client_unmount("/");
	case LOAD_MAKE:
		create.mode = S_IFDIR | 0755;
		break;
	case LOAD_CREATE:
		break;
	}
	return client_create(&create);
}

static void on_done(struct cluster_call *call, int code, const void *)
{
	struct one *one = container_of(call, struct one, call);

	/* The no-op is an unmount of /, where nothing is mounted. */
	if (one->what == LOAD_EMPTY && code == -EINVAL)
		code = 0;
	load_done((unsigned)(one - all), code ? call->err.msg : NULL);
}

static void begin(unsigned client, const struct load_operation *o)
{
	struct one *one = &all[client];

	one->what = o->what;
	client_run(one->client, &one->call, operation_of(o), on_done);
}

static void poll_clients(void)
{
	loop_uv_run_once(loop);
}

static void close_clients(void)
{
	for (unsigned i = 0; i < n_all; i++)
		client_close(all[i].client);
	transport_real_close(loop);
	loop_uv_free(loop);
	free(all);
}

const struct load_system load_acached = {
	.name = "acached",
	.open = open_clients,
	.begin = begin,
	.poll = poll_clients,
	.close = close_clients,
};
