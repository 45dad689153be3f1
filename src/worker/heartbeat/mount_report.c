/* Implements mount_report.h. */

#include "worker/heartbeat/mount_report.h"

#include <stdlib.h>

#include "base/mem.h"

/* Files to check for one heartbeat, and to ask for in one heartbeat of all
 * workers together. */
#define CHECKED_MAX      16384
#define CLUSTER_ASKS_MAX 262144

static void mount_report_add_file(void *report, uint64_t file,
				  enum store_change)
{
	struct mount_report *r = report;

	if (r->n_files == r->capacity) {
		r->capacity = r->capacity ? 2 * r->capacity : 1024;
		r->files = mem_resize(r->files, r->capacity, sizeof(*r->files));
	}
	r->files[r->n_files++] = file;
}

void mount_report_registered(struct mount_report *r, struct worker_env *env)
{
	mount_counts_resend(&env->mount_counts);
	mount_report_close(r);
	if (store_mount_bytes(env->store, 0))
		store_list_files(env->store, mount_report_add_file, r);
}

/* Removes files that need no question from the end of the list. */
static void mount_report_choose_files(struct mount_report *r,
				      struct worker_env *env)
{
	const size_t max = CLUSTER_ASKS_MAX / (env->cluster->set.live.n + 1);
	struct store_file_state st;

	r->n_asked = 0;
	for (int i = 0;
	     i < CHECKED_MAX && r->n_asked < max && r->n_asked < r->n_files;
	     i++) {
		uint64_t *file = &r->files[r->n_files - 1 - r->n_asked];

		if (store_file_state(env->store, *file, &st) || st.mount)
			*file = r->files[--r->n_files];
		else
			r->n_asked++;
	}
}

void mount_report_build(struct mount_report *r, struct worker_env *env,
			struct heartbeat_request *req)
{
	struct store_mount *mounts;
	const size_t n = store_list_mounts(env->store, &mounts);

	for (size_t i = 0; i < n; i++)
		mount_counts_set_cached(&env->mount_counts, mounts[i].id,
					mounts[i].bytes);
	free(mounts);
	req->mount_samples = mount_counts_take(&env->mount_counts, &r->samples);
	mount_report_choose_files(r, env);
	if (r->n_asked)
		req->unknown_mounts =
			(schema_u64_array){ r->files + r->n_files - r->n_asked,
					    r->n_asked };
}

void mount_report_answered(struct mount_report *r, struct worker_env *env,
			   const struct heartbeat_reply *reply)
{
	if (!reply) {
		mount_counts_resend(&env->mount_counts);
		return;
	}
	/* After a registration the report begins anew. */
	if (reply->register_again || reply->file_mounts.n != r->n_asked) {
		mount_report_close(r);
		return;
	}
	r->n_files -= r->n_asked;
	for (size_t i = 0; i < r->n_asked; i++)
		store_set_mount(env->store, r->files[r->n_files + i],
				reply->file_mounts.at[i]);
	if (!r->n_files)
		mount_report_close(r);
}

void mount_report_close(struct mount_report *r)
{
	free(r->files);
	r->files = NULL;
	r->n_files = r->capacity = r->n_asked = 0;
}
