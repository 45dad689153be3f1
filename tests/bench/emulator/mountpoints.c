/*
 * Mountpoints without a kernel.  Each is a client with a lease session, and
 * makes the calls that the fuse process makes for lookups and listings.
 */

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "client/leases/leases.h"
#include "client/operations.h"
#include "emulator.h"
#include "runtime/secrets/secret.h"

enum { ROOT = 1, KERNEL_TTL_MS = 1000, WAIT_MS = 120000 };

struct mountpoint {
	struct list link;
	struct client *client;
	struct leases *leases;
	uint64_t session;
	unsigned node;
	struct reader *reader; /* NULL before its first epoch */

	/* The listing in progress. */
	struct cluster_call call;
	const char *rest; /* of the path */
	uint64_t dir;     /* the part that is resolved */
};

static struct list mountpoints = { &mountpoints, &mountpoints };
static uint64_t invalidations;
static char *listed_path;

static bool on_changed(void *, uint64_t)
{
	invalidations++;
	return true;
}

static void on_relisted(void *, uint64_t)
{
	invalidations++;
}

uint64_t mountpoints_count_invalidations(void)
{
	return invalidations;
}

static void on_leader(struct cluster_call *call, int code, const void *)
{
	struct mountpoint *m = container_of(call, struct mountpoint, call);
	const struct leases_options o = {
		.client = m->client,
		.session = m->session,
		.kernel_ttl_ms = KERNEL_TTL_MS,
		.changed = on_changed,
		.relisted = on_relisted,
	};

	emulator_check(code, &call->err);
	m->leases = leases_new(emulator.loop, &o);
	client_knows_workers(m->client); /* as the first read would */
	command_release();
}

void mountpoints_start(unsigned node)
{
	struct mountpoint *m = mem_alloc(sizeof(*m));
	char *dir = node_make_dir(node, "fuse"), host[32];
	struct login *login = node_login(LOGIN_FOR_MOUNTPOINT, dir);
	const struct client_options o = {
		.masters = emulator.masters,
		.identity = { .role = RPC_FUSE,
			      .key = login->key,
			      .credential = login->credential },
		.login = login,
		.wait_ms = WAIT_MS,
		.host = host,
	};

	node_host_name(node, host);
	m->node = node;
	m->client = client_new(emulator.loop, &o);
	while (!m->session)
		secret_random(&m->session, sizeof(m->session));
	list_push_back(&mountpoints, &m->link);
	command_hold();
	client_run(m->client, &m->call, client_leader(), on_leader);
	free(dir);
}

/* ---- listing ---- */

static void mountpoint_resolve(struct mountpoint *m);
static void on_page(struct cluster_call *call, int code, const void *reply);

static void mountpoint_list(struct mountpoint *m, const struct dirent *last)
{
	char *name = last ? mem_strn(last->name.ptr, last->name.len) : NULL;
	const struct client_list l = {
		.id = m->dir,
		.after = last ? last->attr.id : 0,
		.after_name = name,
		.session = m->session,
	};

	client_run(m->client, &m->call, client_list(&l), on_page);
	free(name);
}

static void on_page(struct cluster_call *call, int code, const void *reply)
{
	struct mountpoint *m = container_of(call, struct mountpoint, call);
	const struct list_reply *page = reply;

	emulator_check(code, &call->err);
	leases_stamp(m->leases, m->dir, page->leased, page->change != 0);
	command_count(page->entries.n);
	if (page->more)
		mountpoint_list(m, &page->entries.at[page->entries.n - 1]);
	else
		command_release();
}

static void on_lookup(struct cluster_call *call, int code, const void *reply)
{
	struct mountpoint *m = container_of(call, struct mountpoint, call);
	const struct lookup_reply *r = reply;

	emulator_check(code, &call->err);
	emulator_check(r->attr.id ? 0 : -ENOENT, NULL);
	leases_stamp_entry(m->leases, m->dir, &r->attr, r->leased,
			   r->change != 0);
	m->dir = r->attr.id;
	mountpoint_resolve(m);
}

static void mountpoint_resolve(struct mountpoint *m)
{
	const char *name = m->rest + strspn(m->rest, "/");
	const size_t len = strcspn(name, "/");

	m->rest = name + len;
	if (len)
		client_run(m->client, &m->call,
			   client_lookup(m->dir, name, len, 0, m->session),
			   on_lookup);
	else
		mountpoint_list(m, NULL);
}

void mountpoints_list(const char *path)
{
	free(listed_path);
	listed_path = mem_str(path);
	for (struct list *l = mountpoints.next; l != &mountpoints;
	     l = l->next) {
		struct mountpoint *m = list_entry(l, struct mountpoint, link);

		m->rest = listed_path;
		m->dir = ROOT;
		command_hold();
		mountpoint_resolve(m);
	}
}

void mountpoints_shuffle(const char *text)
{
	struct epoch e;

	/* NOLINTNEXTLINE(cert-err34-c): only the benchmark sends commands. */
	if (sscanf(text, "%15[^,],%u,%u,%u,%u,%u,%u,%u", e.tree, &e.files,
		   &e.nodes, &e.seed, &e.from, &e.to, &e.active, &e.reads) != 8)
		emulator_check(-EINVAL, NULL);
	for (struct list *l = mountpoints.next; l != &mountpoints;
	     l = l->next) {
		struct mountpoint *m = list_entry(l, struct mountpoint, link);

		if (!m->reader)
			m->reader =
				reader_new(m->client, m->leases, m->session);
		if (m->node < e.active)
			reader_start(m->reader, m->node, &e);
	}
}

/* ---- the state of the leader ---- */

static void on_replication(struct cluster_call *call, int code,
			   const void *reply)
{
	emulator_check(code, &call->err);
	command_count(((const struct replication_reply *)reply)->settled);
	command_release();
}

void mountpoints_ask_settled(void)
{
	struct mountpoint *m =
		list_entry(mountpoints.next, struct mountpoint, link);

	command_hold();
	client_run(m->client, &m->call, client_replication(), on_replication);
}
