/*
 * Implements volume_metrics.h.
 *
 * A scrape starts a round on the role's loop, which asks all fuse processes at
 * once.  The listener's thread then merges the replies.  Scrapes that arrive
 * during a round share its result, so at most one round runs.
 */
#include "csi/common/volume_metrics.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "client/operations.h"
#include "http/admin.h"
#include "runtime/report/metrics.h"

#define ANSWER_MS 2000 /* Prometheus waits 10 s by default. */
#define REPLY_MAX (256 << 10)
#define TYPE_LINE "\n# TYPE "
#define HELP_LINE "\n# HELP "

/* A process exports the metrics of all roles.  These are the prefixes of those
 * that describe a mountpoint; the others would be hundreds of zeros. */
static const char *const exported[] = {
	"acached_fuse_",
	"acached_opens_total",
	"acached_reads_total",
	"acached_read_bytes_total",
	"acached_granted_open_bytes_total",
	"acached_audit_lines_total",
};

struct volume_query {
	struct list link;
	struct volume_metrics *metrics;
	struct cluster_call call;
	char *key;
	char *text; /* NULL if there was no reply */
};

struct volume_metrics {
	struct http_admin *admin;
	struct loop *loop;
	volume_metrics_list_fn list;

	/* The listener's thread owns these. */
	struct http_exchange *scrapes[HTTP_FEW_CONNECTIONS];
	size_t n_scrapes;

	/* The loop that runs `round` owns these. */
	struct task round;
	struct list queries;
	size_t unanswered;
};

/* ---- merging ---- */

static bool volume_metrics_exports(const char *family)
{
	for (size_t i = 0; i < ARRAY_SIZE(exported); i++)
		if (strncmp(family, exported[i], strlen(exported[i])) == 0)
			return true;
	return false;
}

/* Prints the samples that follow `type_line` in the reply, with the label. */
static void volume_metrics_print_family(FILE *out, const struct volume_query *q,
					const char *type_line)
{
	const char *line = q->text ? strstr(q->text, type_line) : NULL;
	const char *end, *rest;

	if (!line)
		return;
	for (line += strlen(type_line);
	     *line != '#' && (end = strchr(line, '\n')); line = end + 1) {
		rest = line + strcspn(line, "{ \n");
		if (rest < end)
			fprintf(out, "%.*s{volume=\"%s\"%s%.*s\n",
				(int)(rest - line), line, q->key,
				*rest == '{' ? "," : "} ",
				(int)(end - rest - 1), rest + 1);
	}
}

/* The format requires that the samples of a family are adjacent. */
static void volume_metrics_print_merged(FILE *out,
					const struct volume_metrics *v)
{
	char *own = metrics_text(), *type_line;
	const char *type, *next;
	const struct list *l;

	for (const char *at = own; (type = strstr(at, TYPE_LINE)); at = next) {
		next = strstr(type, HELP_LINE);
		next = next ? next + 1 : type + strlen(type);
		fwrite(at, 1, (size_t)(next - at), out);
		if (!volume_metrics_exports(type + strlen(TYPE_LINE)))
			continue;
		type_line = mem_strn(type, strcspn(type + 1, "\n") + 2);
		for (l = v->queries.next; l != &v->queries; l = l->next)
			volume_metrics_print_family(
				out, list_entry(l, struct volume_query, link),
				type_line);
		free(type_line);
	}
	free(own);
}

/* Frees the queries.  The caller frees the result. */
static char *volume_metrics_take_page(struct volume_metrics *v)
{
	struct volume_query *q;
	struct list *l, *next;
	char *page = NULL;
	size_t len;
	FILE *out = open_memstream(&page, &len);

	if (!out)
		abort();
	volume_metrics_print_merged(out, v);
	fputs("# HELP acached_csi_volume_up 1 if the fuse process of a volume "
	      "has answered this scrape.\n"
	      "# TYPE acached_csi_volume_up gauge\n",
	      out);
	for (l = v->queries.next; l != &v->queries; l = next) {
		next = l->next;
		q = list_entry(l, struct volume_query, link);
		fprintf(out, "acached_csi_volume_up{volume=\"%s\"} %d\n",
			q->key, q->text != NULL);
		free(q->key);
		free(q->text);
		free(q);
	}
	list_init(&v->queries);
	if (fclose(out))
		abort();
	return page;
}

/* ---- a round ---- */

/* Runs on the listener's thread. */
static void volume_metrics_on_round_end(struct task *t)
{
	struct volume_metrics *v =
		container_of(t, struct volume_metrics, round);
	char *page = volume_metrics_take_page(v);

	for (size_t i = 0; i < v->n_scrapes; i++)
		http_answer(v->scrapes[i], 200, HTTP_METRICS_TYPE,
			    mem_str(page), strlen(page));
	v->n_scrapes = 0;
	free(page);
}

static void volume_metrics_count_answer(struct volume_metrics *v)
{
	if (--v->unanswered == 0)
		loop_post(v->admin->loop, &v->round,
			  volume_metrics_on_round_end);
}

static void volume_metrics_on_reply(struct cluster_call *call, int code,
				    const void *reply)
{
	struct volume_query *q = container_of(call, struct volume_query, call);
	const struct metrics_reply *r = reply;

	if (!code && r->text.len <= REPLY_MAX)
		q->text = mem_strn(r->text.ptr, r->text.len);
	volume_metrics_count_answer(q->metrics);
}

void volume_metrics_ask(struct volume_metrics *v, const char *key,
			const char *role_dir)
{
	static const struct rpc_identity identity = { .role = RPC_CLIENT };
	char *address = mem_printf("unix:%s/sock", role_dir);
	struct volume_query *q = mem_alloc(sizeof(*q));

	q->metrics = v;
	q->key = mem_str(key);
	list_push_back(&v->queries, &q->link);
	v->unanswered++;
	client_run_at(&(struct client_process){ v->loop, &identity, address,
						ANSWER_MS },
		      &q->call, client_metrics(), volume_metrics_on_reply);
	free(address);
}

static void volume_metrics_on_round_start(struct task *t)
{
	struct volume_metrics *v =
		container_of(t, struct volume_metrics, round);

	v->unanswered = 1; /* until the list is complete */
	v->list(v);
	volume_metrics_count_answer(v);
}

static void volume_metrics_serve(void *owner, struct http_exchange *ex)
{
	struct volume_metrics *v = owner;

	if (v->n_scrapes == HTTP_FEW_CONNECTIONS) {
		http_answer(ex, 503, NULL, mem_str(""), 0);
		return;
	}
	v->scrapes[v->n_scrapes++] = ex;
	if (v->n_scrapes == 1)
		loop_post(v->loop, &v->round, volume_metrics_on_round_start);
}

void volume_metrics_init(struct http_admin *admin, struct loop *loop,
			 volume_metrics_list_fn list)
{
	struct volume_metrics *v = mem_alloc(sizeof(*v));

	v->admin = admin;
	v->loop = loop;
	v->list = list;
	list_init(&v->queries);
	admin->metrics = volume_metrics_serve;
	admin->metrics_owner = v;
}
