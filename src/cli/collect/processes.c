/*
 * Adds the metrics, the configuration and the log of each process to the
 * archive of `admin collect`.
 *
 * The processes are those in the local state directory, and the masters and
 * workers that the leader knows.  Without a leader, the masters are those of
 * the configuration.  Each is called directly, many at a time.  One that does
 * not reply is tried at its next address, and is then given up.
 */

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cli/collect/collect.h"
#include "cli/process.h"
#include "cli/text.h"

#define PARALLEL      256
#define ADDRESSES_MAX 4

struct collect_process {
	struct collection *collection;
	char *name; /* its directory in the archive */
	char *addresses[ADDRESSES_MAX];
	size_t n_addresses, address; /* the one in use */
	size_t query;                /* the one in flight */
	bool lost;
	struct cluster_call call;
};

/* ---- finding the processes ---- */

/* Takes ownership of `name`.  The result is valid until the next call. */
static struct collect_process *process_add(struct collection *c, char *name)
{
	size_t len = strlen(name);
	char *redacted = redactor_apply(&c->redactor, name, &len);
	struct collect_process *p;

	c->processes = mem_resize(c->processes, c->n_processes + 1, sizeof(*p));
	p = &c->processes[c->n_processes++];
	*p = (struct collect_process){ .collection = c,
				       .name = collection_name(redacted) };
	free(redacted);
	free(name);
	return p;
}

static void process_add_address(struct collect_process *p, schema_str address)
{
	if (p->n_addresses < ADDRESSES_MAX)
		p->addresses[p->n_addresses++] =
			mem_strn(address.ptr, address.len);
}

static bool is_unix_socket(schema_str address)
{
	return address.len > 5 && memcmp(address.ptr, "unix:", 5) == 0;
}

/* Returns the role of the local state directory that has this socket. */
static struct collect_process *process_find_local(struct collection *c,
						  schema_str address)
{
	schema_str own;

	for (size_t i = 0; i < c->node.n; i++) {
		own.ptr = c->processes[i].addresses[0];
		own.len = strlen(own.ptr);
		if (schema_str_same(&own, &address))
			return &c->processes[i];
	}
	return NULL;
}

static void processes_add_local(struct collection *c)
{
	const struct node_role *role;
	struct collect_process *p;

	for (size_t i = 0; i < c->node.n; i++) {
		role = &c->node.roles[i];
		p = process_add(
			c,
			role->mountpoint
				? mem_printf("fuse-%zu%s", i, role->mountpoint)
				: mem_printf("%s-local", role->name));
		p->addresses[p->n_addresses++] =
			mem_printf("unix:%s/sock", role->folder);
	}
}

static void processes_add_worker(struct collection *c,
				 const struct worker_info *w)
{
	char *name = mem_printf("worker-%" PRIu32, w->id), *tcp;
	const bool has_socket = w->live && process_worker_is_here(c->cli, w) &&
				w->addresses.n &&
				is_unix_socket(w->addresses.at[0]);
	struct collect_process *local =
		has_socket ? process_find_local(c, w->addresses.at[0]) : NULL;
	struct collect_process *p;

	if (local && strcmp(local->name, "worker-local") == 0) {
		free(local->name);
		local->name = name;
		return;
	}
	p = process_add(c, name);
	p->lost = !w->live;
	if (has_socket && !local)
		process_add_address(p, w->addresses.at[0]);
	tcp = process_worker_tcp_addresses(w);
	if (tcp[0])
		process_add_address(p, text_str(tcp));
	free(tcp);
}

/* Lost workers come last, because they are likely to use up the time. */
static int processes_on_workers(void *collection, const void *reply)
{
	const schema_worker_info_array *all =
		&((const struct workers_reply *)reply)->workers;

	for (int live = 1; live >= 0; live--)
		for (size_t i = 0; i < all->n; i++)
			if (all->at[i].live == live)
				processes_add_worker(collection, &all->at[i]);
	return 0;
}

/* Takes the first address off a comma-separated list. */
static schema_str address_list_take(schema_str *list)
{
	const char *comma = memchr(list->ptr, ',', list->len);
	const schema_str first = { list->ptr,
				   comma ? (size_t)(comma - list->ptr)
					 : list->len };

	list->ptr += first.len + !!comma;
	list->len -= first.len + !!comma;
	return first;
}

/* `others` lists further addresses of this master, and may repeat `address`. */
static void processes_add_master(struct collection *c, schema_str address,
				 schema_str others)
{
	struct collect_process *p;
	schema_str other;

	if (!address.len || process_find_local(c, address))
		return;
	p = process_add(c, is_unix_socket(address)
				   ? mem_printf("master-%zu", c->n_processes)
				   : mem_printf("master-%.*s", (int)address.len,
						address.ptr));
	process_add_address(p, address);
	while (others.len) {
		other = address_list_take(&others);
		if (!schema_str_same(&other, &address))
			process_add_address(p, other);
	}
}

static void processes_add_configured_masters(struct collection *c)
{
	schema_str list = text_str(c->cli->cluster);

	while (list.len)
		processes_add_master(c, address_list_take(&list),
				     (schema_str){ NULL, 0 });
}

/* The only master of a cluster may have no address that others can use. */
static int processes_on_quorum(void *collection, const void *reply)
{
	const schema_member_info_array *members =
		&((const struct quorum_reply *)reply)->members;

	if (members->n <= 1)
		processes_add_configured_masters(collection);
	else
		for (size_t i = 0; i < members->n; i++)
			processes_add_master(collection, members->at[i].address,
					     members->at[i].addresses);
	return 0;
}

void collect_processes_find(struct collection *c)
{
	processes_add_local(c);
	if (!c->cli->client)
		return;
	if (!collection_call(c, "the list of masters", client_quorum(),
			     processes_on_quorum))
		processes_add_configured_masters(c);
	c->has_leader = collection_call(c, "the list of workers",
					client_workers(), processes_on_workers);
}

void collect_processes_close(struct collection *c)
{
	for (size_t i = 0; i < c->n_processes; i++) {
		free(c->processes[i].name);
		for (size_t k = 0; k < c->processes[i].n_addresses; k++)
			free(c->processes[i].addresses[k]);
	}
	free(c->processes);
}

/* ---- querying them ---- */

static void process_print_log(FILE *out, const void *reply)
{
	const schema_str_array *lines =
		&((const struct log_lines_reply *)reply)->lines;

	for (size_t i = 0; i < lines->n; i++)
		fprintf(out, "%.*s\n", (int)lines->at[i].len, lines->at[i].ptr);
}

static void process_print_metrics(FILE *out, const void *reply)
{
	const struct metrics_reply *r = reply;

	fprintf(out, "%.*s", (int)r->text.len, r->text.ptr);
}

static void process_print_settings(FILE *out, const void *reply)
{
	const struct settings_reply *r = reply;
	const struct key_setting *s;

	for (size_t i = 0; i < r->settings.n; i++) {
		s = &r->settings.at[i];
		fprintf(out, "%.*s: %.*s\t# %.*s\n", (int)s->name.len,
			s->name.ptr, (int)s->value.len, s->value.ptr,
			(int)s->from.len, s->from.ptr);
	}
}

static struct client_operation process_whole_log(void)
{
	return client_log_lines(0);
}

static const struct process_query {
	const char *file;
	struct client_operation (*operation)(void);
	void (*print)(FILE *out, const void *reply);
} queries[] = {
	{ "metrics.txt", client_metrics, process_print_metrics },
	{ "log.txt", process_whole_log, process_print_log },
	{ "config.txt", client_settings, process_print_settings },
};

static char *process_member(const struct collect_process *p)
{
	return mem_printf("processes/%s/%s", p->name, queries[p->query].file);
}

static void process_store(struct collect_process *p, const void *reply)
{
	char *text, *member = process_member(p);
	size_t len;
	FILE *out = open_memstream(&text, &len);

	if (!out)
		abort();
	queries[p->query].print(out, reply);
	if (fclose(out))
		abort();
	collection_add(p->collection, member, text, len);
	free(member);
	free(text);
}

static void process_give_up(struct collect_process *p, const char *why)
{
	char *what = p->query ? process_member(p)
			      : mem_printf("processes/%s", p->name);

	collection_miss(p->collection, what, "%s%s",
			p->lost ? "the worker is lost: " : "", why);
	free(what);
}

static void process_on_reply(struct cluster_call *call, int code,
			     const void *reply);

/* Returns false if the process has been given up instead. */
static bool process_send(struct collect_process *p)
{
	const struct cli *cli = p->collection->cli;
	const uint64_t ms = collection_left_ms(p->collection, COLLECT_CALL_MS);

	if (!ms || !p->n_addresses) {
		process_give_up(p,
				ms ? "it has no address that this host can use"
				   : "the time limit was reached");
		return false;
	}
	client_run_at(
		&(struct client_process){ cli->loop, &p->collection->identity,
					  p->addresses[p->address], ms },
		&p->call, queries[p->query].operation(), process_on_reply);
	return true;
}

static void process_on_reply(struct cluster_call *call, int code,
			     const void *reply)
{
	struct collect_process *p =
		container_of(call, struct collect_process, call);
	bool goes_on;

	if (!code) {
		process_store(p, reply);
		goes_on = ++p->query < ARRAY_SIZE(queries) && process_send(p);
	} else if (++p->address < p->n_addresses) {
		goes_on = process_send(p);
	} else {
		process_give_up(p, call->err.msg[0] ? call->err.msg
						    : err_text(code));
		goes_on = false;
	}
	if (goes_on)
		return;
	p->collection->processes_done++;
	collect_processes_start(p->collection);
}

void collect_processes_start(struct collection *c)
{
	while (c->processes_begun < c->n_processes &&
	       c->processes_begun - c->processes_done < PARALLEL)
		if (!process_send(&c->processes[c->processes_begun++]))
			c->processes_done++;
}
