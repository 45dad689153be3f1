/* acached admin doctor: the checks of cli/doctor/doctor.h, a line each. */

#include <string.h>

#include "cli/doctor/doctor.h"
#include "cli/job_choice.h"
#include "cli/text.h"
#include "runtime/loop/timeout.h"

/* A cluster that does not answer at once is a finding. */
#define WAIT_MS timeout_scaled(3000)

static const struct check {
	const char *name;
	void (*look)(struct cli *cli, struct finding *f);
} checks[] = {
	{ "kernel", doctor_kernel },
	{ "fuse", doctor_fuse },
	{ "fusermount", doctor_fusermount },
	{ "descriptors", doctor_descriptors },
	{ "memory", doctor_memory },
	{ "clock", doctor_clock },
	{ "config", doctor_config },
	{ "key", doctor_key },
	{ "token", doctor_token },
	{ "ports", doctor_ports },
	{ "state", doctor_state },
	{ "cache", doctor_cache },
	{ "mountpoints", doctor_mountpoints },
	{ "csi", doctor_csi },
	{ "cluster", doctor_cluster },
	{ "replicas", doctor_replicas },
	{ "storage", doctor_storage },
	{ "misses", doctor_misses },
	{ "unmounted", doctor_unmounted },
	{ "upgrade", doctor_upgrade },
	{ "passthrough", doctor_passthrough },
	{ "api", doctor_api },
};

static const char *const levels[] = { "ok", "warning", "problem" };

static bool needs_leader(const struct check *c)
{
	return c->look == doctor_upgrade || c->look == doctor_misses ||
	       c->look == doctor_replicas || c->look == doctor_unmounted;
}

static json_t *to_json(const char *check, const struct finding *f)
{
	return json_pack("{s:s, s:s, s:o, s:s}", "check", check, "level",
			 levels[f->level], "found",
			 text_json(f->what, strlen(f->what)), "mend",
			 f->fix ? f->fix : "");
}

static void print(struct cli *cli, const char *check, const struct finding *f)
{
	fprintf(cli->out, "%-8s %-12s %s%s%s\n", levels[f->level], check,
		TEXT_PATH(f->what), f->fix ? "; " : "", f->fix ? f->fix : "");
	fflush(cli->out); /* the next may take a while */
}

/* Prints the finding, or adds it to `all`.  Returns whether it is a problem. */
static bool show(struct cli *cli, json_t *all, const char *check,
		 const struct finding *f)
{
	if (all)
		json_array_append_new(all, to_json(check, f));
	else
		print(cli, check, f);
	return f->level == BAD;
}

/* Shows one finding per reason, and returns the number of problems. */
static unsigned show_health(struct cli *cli, json_t *all,
			    const struct finding *cluster)
{
	struct finding f = { 0 };
	unsigned bad = 0;

	for (size_t i = 0; doctor_health(cluster, i, &f); i++) {
		bad += show(cli, all, "health", &f);
		if (all)
			json_object_set(
				json_array_get(all, json_array_size(all) - 1),
				"health", cluster->health);
	}
	return bad;
}

int cmd_doctor(struct cli *cli, int argc, char **argv)
{
	const int status = job_choose(cli, argc ? argv[0] : NULL);
	json_t *all;
	struct finding f;
	bool has_leader = false;
	unsigned bad = 0;
	size_t i;

	/* The host is checked even if the job is ambiguous. */
	if (status && argc)
		return status;
	all = cli->json ? json_array() : NULL;
	cli->wait_ms = WAIT_MS;
	for (i = 0; i < ARRAY_SIZE(checks); i++) {
		f = (struct finding){ 0 };
		if (status && (checks[i].look == doctor_cluster ||
			       checks[i].look == doctor_storage))
			FOUND(&f, WARN,
			      "choose one with `acached admin doctor FOLDER`",
			      "not checked, because you have several mounts or "
			      "jobs");
		else if (has_leader || !needs_leader(&checks[i]))
			checks[i].look(cli, &f);
		has_leader |= f.leader_answered;
		bad += show_health(cli, all, &f);
		json_decref(f.health);
		if (f.what[0])
			bad += show(cli, all, checks[i].name, &f);
	}
	if (all)
		cli_print_json(cli, all);
	return bad ? CLI_FAILED : CLI_DONE;
}
