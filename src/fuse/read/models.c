/* Implements models.h. */
#include "fuse/read/models.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "client/read/expect.h"
#include "client/read/granted.h"
#include "core/policy/model_loads.h"
#include "fuse/read/direct_io.h"

struct models {
	struct fs_reads *reads;
	struct model_loads policy;
};

/* The name need not be valid: a worker refuses a version that has ended. */
static bool models_find(struct model_loads *policy, uint64_t dir,
			const char *name, struct model_file *file)
{
	const struct models *m = container_of(policy, struct models, policy);
	struct known_name k;

	if (!names_get(&m->reads->view->names, dir, name, strlen(name), &k) ||
	    !k.attr.id || k.removed || !S_ISREG(k.attr.mode))
		return false;
	client_keep_ticket(m->reads->env->client, k.attr.id, k.attr.ticket);
	*file = (struct model_file){ k.attr.id, k.attr.length };
	return true;
}

static void models_request(struct model_loads *policy, uint64_t id,
			   uint64_t from, uint64_t to)
{
	const struct models *m = container_of(policy, struct models, policy);
	struct client *client = m->reads->env->client;
	struct client_grant *g = client_grant_get(client, id);

	if (g)
		client_grant_put(g);
	else
		client_expect_reads(client, id, from, to);
}

struct models *models_new(struct fs_reads *reads)
{
	struct models *m = mem_alloc(sizeof(*m));

	m->reads = reads;
	m->policy.find = models_find;
	m->policy.request = models_request;
	model_loads_init(&m->policy);
	return m;
}

static struct model_reader models_reader(const struct models *m, fuse_req_t req)
{
	return (struct model_reader){
		.process = (uint64_t)direct_io_process_id(m->reads->direct_io,
							  req),
		.now_ms = loop_now_ms(m->reads->env->loop),
	};
}

void models_note_open(struct models *m, fuse_req_t req, const struct attr *file)
{
	uint64_t dir;
	char *name = names_copy_name(&m->reads->view->names, file->id, &dir);

	if (name)
		model_loads_note_open(
			&m->policy, models_reader(m, req), dir, name,
			(struct model_file){ file->id, file->length });
	free(name);
}

void models_note_read(struct models *m, fuse_req_t req, uint64_t id,
		      uint64_t from, uint64_t to)
{
	model_loads_note_read(&m->policy, models_reader(m, req), id, from, to);
}
