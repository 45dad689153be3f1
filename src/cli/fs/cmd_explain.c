/* `fs location` names the hosts that have a file, `fs explain` asks each worker
 * what it has of it and why. */

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "cli/cli.h"
#include "cli/fs/via_mountpoint.h"
#include "cli/text.h"
#include "runtime/loop/timeout.h"
#include "show/cluster.h"

/* A worker that does not answer is part of the explanation. */
#define EXPLAIN_WAIT_MS timeout_scaled(5000)

/* A file and who may have it. */
struct place {
	struct cli *cli;
	uint64_t id, length;
	enum persistence persistence;
	bool is_scratch;
	uint32_t *holders;
	size_t n_holders;
	char *path, *uri;
	json_t *json;
	uint32_t worker; /* the one that is being asked */
};

static int on_place(void *arg, const void *reply)
{
	const struct stat_reply *r = reply;
	struct place *p = arg;

	if (!S_ISREG(r->attr.mode))
		return err_set(&p->cli->err, -EISDIR, "%.*s: not a file",
			       (int)r->path.len, (const char *)r->path.ptr);
	p->id = r->attr.id;
	p->length = r->attr.length;
	p->persistence = r->attr.persistence;
	p->is_scratch = flags_are_scratch(r->attr.flags);
	p->path = mem_strn(r->path.ptr, r->path.len);
	p->uri = mem_strn(r->uri.ptr, r->uri.len);
	p->n_holders = r->holders.n;
	p->holders =
		mem_copy(r->holders.at, r->holders.n * sizeof(*r->holders.at));
	return 0;
}

static void place_close(struct place *p)
{
	free(p->holders);
	free(p->path);
	free(p->uri);
}

static bool holds(const struct place *p, uint32_t worker)
{
	size_t i;

	for (i = 0; i < p->n_holders; i++)
		if (p->holders[i] == worker)
			return true;
	return false;
}

static int on_workers(void *arg, const void *reply)
{
	const struct workers_reply *r = reply;
	struct place *p = arg;
	size_t i;

	for (i = 0; i < r->workers.n; i++) {
		const struct worker_info *w = &r->workers.at[i];

		if (!holds(p, w->id))
			continue;
		if (p->json)
			json_array_append_new(p->json, TEXT_JSON(w->host));
		else
			fprintf(p->cli->out, "%s\n", TEXT_SHOWN(w->host));
	}
	return 0;
}

int cmd_location(struct cli *cli, int, char **argv)
{
	struct place p = { .cli = cli };
	int rv = cli_stat(cli, argv[0], on_place, &p);

	if (rv)
		return rv;
	if (cli->json)
		p.json = json_array();
	else
		fprintf(cli->out, "%s with file id %llu is on nodes:\n",
			TEXT_PATH(p.path), (unsigned long long)p.id);
	rv = cli_call(cli, client_workers(), on_workers, &p);
	if (rv)
		rv = cli_failed(cli);
	if (p.json)
		cli_print_json(cli, json_pack("{s:o, s:I, s:o}", "path",
					      text_json(p.path, strlen(p.path)),
					      "id", (json_int_t)p.id, "nodes",
					      p.json));
	place_close(&p);
	return rv;
}

static void explain_json(struct place *p, const struct explain_reply *r)
{
	json_t *blocks = json_array();
	size_t i;

	for (i = 0; i < r->blocks.n; i++)
		json_array_append_new(blocks,
				      text_json_number(r->blocks.at[i]));
	json_array_append_new(
		p->json,
		json_pack("{s:i, s:b, s:I, s:b, s:b, s:b, s:o, s:o, s:I, s:o, "
			  "s:o, s:o, s:o}",
			  "worker", (int)p->worker, "home", r->home, "present",
			  (json_int_t)r->present, "complete", r->complete,
			  "verified", r->verified, "granted", r->granted, "why",
			  TEXT_JSON(r->why), "last_open",
			  TEXT_JSON(r->last_open), "last_open_ms",
			  (json_int_t)r->last_open_ms, "tier",
			  TEXT_JSON(r->tier), "dir", TEXT_JSON(r->dir),
			  "blocks", blocks, "copies", TEXT_JSON(r->copies)));
}

/* What is not persisted lies beside the cache of who holds it. */
static bool keeps_written(const struct place *p, const struct explain_reply *r)
{
	return p->persistence != PERSISTED && holds(p, p->worker) &&
	       !r->present;
}

static int on_explain(void *arg, const void *reply)
{
	const struct explain_reply *r = reply;
	struct place *p = arg;
	FILE *out = p->cli->out;
	char when[40];
	size_t i;

	if (p->json) {
		explain_json(p, r);
		return 0;
	}
	if (keeps_written(p, r)) {
		fprintf(out,
			"worker %u%s: holds all %llu bytes as unpersisted "
			"data, which is never evicted\n",
			p->worker, r->home ? ", its home" : "",
			(unsigned long long)p->length);
		return 0;
	}
	fprintf(out, "worker %u%s: %llu of %llu bytes cached%s%s%s", p->worker,
		r->home ? ", its home" : "", (unsigned long long)r->present,
		(unsigned long long)p->length, r->complete ? ", complete" : "",
		r->verified ? ", verified" : "",
		r->granted ? ", granted to a reader" : "");
	if (r->tier.len)
		fprintf(out, ", in %s (%s)", TEXT_SHOWN(r->tier),
			TEXT_SHOWN(r->dir));
	fputc('\n', out);
	if (r->why.len)
		fprintf(out, "  not cached whole: %s\n", TEXT_SHOWN(r->why));
	if (r->copies.len) {
		char *text = replicas_text(r->copies);

		fprintf(out, "  copies: %s\n", TEXT_PATH(text));
		free(text);
	}
	for (i = 0; i < r->blocks.n; i++)
		fprintf(out, "  block %zu: %llu bytes cached\n", i,
			(unsigned long long)r->blocks.at[i]);
	if (r->last_open.len) {
		text_time(when, sizeof(when), r->last_open_ms * 1000000);
		fprintf(out, "  last open, %s: %s\n", when,
			TEXT_SHOWN(r->last_open));
	} else {
		fprintf(out, "  last open: not remembered\n");
	}
	return 0;
}

struct live {
	uint32_t *ids;
	size_t n;
};

static int on_live(void *arg, const void *reply)
{
	const struct workers_reply *r = reply;
	struct live *live = arg;
	size_t i;

	live->ids = mem_array(r->workers.n, sizeof(*live->ids));
	for (i = 0; i < r->workers.n; i++)
		if (r->workers.at[i].live)
			live->ids[live->n++] = r->workers.at[i].id;
	return 0;
}

/* Asks each live worker; one that does not answer is a warning. */
static int explain_workers(struct cli *cli, struct place *p)
{
	struct live live = { 0 };
	int rv = cli_call(cli, client_workers(), on_live, &live);
	size_t i;
	int failed = 0;

	for (i = 0; i < live.n && !rv; i++) {
		p->worker = live.ids[i];
		if (cli_call(cli, client_explain(p->worker, p->id, false),
			     on_explain, p) < 0) {
			failed++;
			fprintf(cli->errors, "worker %u: %s\n", p->worker,
				TEXT_PATH(cli->err.msg));
		}
	}
	free(live.ids);
	if (rv)
		return cli_failed(cli);
	if (live.n == 0 && !p->json)
		fprintf(cli->out, "there are no live workers\n");
	return failed ? CLI_PARTLY : CLI_DONE;
}

static void explain_persistence(const struct place *p)
{
	const char *name = persistence_name(p->persistence);
	FILE *out = p->cli->out;

	if (p->persistence == LOST)
		fprintf(out,
			"%s: the file is not in the storage, and all workers "
			"that hold it are down; it is readable again when one "
			"of them returns\n",
			name);
	else if (p->persistence == TO_BE_PERSISTED)
		fprintf(out,
			"%s: the file is waiting to be written to the "
			"storage\n",
			name);
	else if (p->is_scratch)
		fprintf(out, "%s: a scratch file is never uploaded\n", name);
	else if (p->persistence == NOT_PERSISTED)
		fprintf(out, "%s: %s\n", name,
			*p->uri ? "run `acached fs persist` to write the file "
				  "to the storage"
				: "the file is outside all mounts");
}

int cmd_explain(struct cli *cli, int, char **argv)
{
	struct place p = { .cli = cli };
	int rv;

	if (via_mountpoint_needed(cli, argv[0]))
		return via_mountpoint_explain(cli, argv[0]);
	cli->wait_ms = EXPLAIN_WAIT_MS;
	rv = cli_stat(cli, argv[0], on_place, &p);

	if (rv)
		return rv;
	if (cli->json)
		p.json = json_array();
	else
		fprintf(cli->out, "%s\nstorage: %s\nid %llu, %llu bytes\n",
			TEXT_PATH(p.path), TEXT_PATH(p.uri),
			(unsigned long long)p.id, (unsigned long long)p.length);
	if (!p.json)
		explain_persistence(&p);
	rv = explain_workers(cli, &p);
	if (p.json)
		cli_print_json(
			cli, json_pack("{s:o, s:o, s:I, s:I, s:s, s:o}", "path",
				       text_json(p.path, strlen(p.path)), "uri",
				       text_json(p.uri, strlen(p.uri)), "id",
				       (json_int_t)p.id, "length",
				       (json_int_t)p.length, "persistence",
				       persistence_name(p.persistence),
				       "workers", p.json));
	place_close(&p);
	return rv;
}
