/* Implements launcher_facts.h. */
#include "cli/run/meeting/launcher_facts.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/run/meeting/launcher.h"
#include "cli/run/meeting/slurm.h"
#include "cli/run/meeting/torchrun.h"
#include "cli/run/processes.h"
#include "runtime/network/address.h"

#define FACT(field, ...) snprintf(field, sizeof(field), __VA_ARGS__)

/* Returns false, and changes nothing, unless both variables are set. */
static bool facts_take(struct launcher_facts *f, const char *name,
		       const char *rank, const char *size)
{
	if (!*launcher_variable(rank) || !*launcher_variable(size))
		return false;
	f->name = name;
	FACT(f->rank, "%s", launcher_variable(rank));
	FACT(f->size, "%s", launcher_variable(size));
	return true;
}

/* TORCHELASTIC_RESTART_COUNT is left out, since each node has its own. */
static bool facts_of_pytorch(struct launcher_facts *f, const char *name)
{
	if (!facts_take(f, name, "RANK", "WORLD_SIZE"))
		return false;
	FACT(f->job, "%s.%s", launcher_variable("TORCHELASTIC_RUN_ID"),
	     launcher_variable("MASTER_PORT"));
	return true;
}

/* Before Open MPI 5, a job's ID has only 16 random bits. */
static bool facts_of_open_mpi(struct launcher_facts *f)
{
	const char *id = getenv("PMIX_NAMESPACE");

	if (!facts_take(f, "Open MPI", "OMPI_COMM_WORLD_RANK",
			"OMPI_COMM_WORLD_SIZE"))
		return false;
	FACT(f->job, "%s%s",
	     id ? id : launcher_variable("OMPI_MCA_ess_base_jobid"),
	     launcher_variable("OMPI_MCA_orte_precondition_transports"));
	f->job_is_global = *f->job;
	return true;
}

/* No variable names a job of MPICH, but the proxy on each node has the address
 * of mpiexec in its arguments.  srun may set the PMI variables too. */
static bool facts_of_mpich(struct launcher_facts *f)
{
	static const char flag[] = "--control-port";
	char path[32], text[4096];
	const char *at = NULL;

	if ((!getenv("MPI_LOCALNRANKS") && slurm_in_step()) ||
	    !facts_take(f, "MPICH", "PMI_RANK", "PMI_SIZE"))
		return false;
	for (pid_t pid = getppid(); pid > 0 && !at;
	     pid = processes_parent(pid)) {
		snprintf(path, sizeof(path), "/proc/%d/cmdline", (int)pid);
		launcher_read(path, text, sizeof(text));
		if (strstr(text, "hydra_pmi_proxy"))
			at = memmem(text, sizeof(text) - 1, flag, sizeof(flag));
	}
	FACT(f->job, "%.300s", at ? at + sizeof(flag) : "");
	f->job_is_global = at;
	return true;
}

static bool facts_of_slurm(struct launcher_facts *f)
{
	if (!slurm_in_step())
		return false;
	f->name = "Slurm";
	f->is_slurm = f->job_is_global = true;
	FACT(f->rank, "%s", launcher_variable("SLURM_PROCID"));
	FACT(f->size, "%s", launcher_variable("SLURM_STEP_NUM_TASKS"));
	slurm_step_name(f->job, sizeof(f->job));
	launcher_host(getenv("SLURM_STEP_NODELIST"), 0, f->host,
		      sizeof(f->host));
	return true;
}

/* Older releases lack SKYPILOT_NUM_NODES. */
static bool facts_of_skypilot(struct launcher_facts *f)
{
	const char *ips = launcher_variable("SKYPILOT_NODE_IPS");
	unsigned n = 0;
	char ip[256];

	if (!*launcher_variable("SKYPILOT_NODE_RANK"))
		return false;
	for (int len; sscanf(ips, "%255s%n", n ? ip : f->host, &len) == 1;
	     ips += len)
		n++;
	f->name = "SkyPilot";
	FACT(f->rank, "%s", launcher_variable("SKYPILOT_NODE_RANK"));
	FACT(f->size, "%s", launcher_variable("SKYPILOT_NUM_NODES"));
	if (!*f->size && n)
		FACT(f->size, "%u", n);
	FACT(f->job, "%s", launcher_variable("SKYPILOT_TASK_ID"));
	f->job_is_global = *f->job;
	return true;
}

static void facts_take_endpoint(struct launcher_facts *f, char *const *args)
{
	const char *endpoint = torchrun_option(args, "rdzv-endpoint", "");
	const char *id = torchrun_option(args, "rdzv-id", "");
	struct address a;

	if (*endpoint && !address_parse(&a, endpoint, NULL)) {
		FACT(f->host, "%s", a.host);
		FACT(f->job, "%s.%d", id, a.port);
		return;
	}
	FACT(f->host, "%s", torchrun_option(args, "master-addr", ""));
	FACT(f->job, "%s.%s", id,
	     torchrun_option(args, "master-port",
			     launcher_variable("MASTER_PORT")));
}

/* Each node has one task, whose command may be torchrun.  Kubeflow sets that
 * program's variables.  Its WORLD_SIZE counts processes, and its RANK pods. */
static bool facts_of_torchrun_node(struct launcher_facts *f, char *const *args)
{
	const char *size = torchrun_option(args, "nnodes", NULL);
	const bool is_static =
		strcmp(torchrun_option(args, "rdzv-backend", "static"),
		       "static") == 0;
	unsigned min, max;

	if (!size)
		return false;
	f->name = args ? "torchrun" : "Kubeflow";
	f->host_has_any_rank = !is_static;
	FACT(f->size, "%s", size);
	if (sscanf(size, "%u:%u", &min, &max) == 2 && min == max)
		FACT(f->size, "%u", min);
	FACT(f->rank, "%s",
	     torchrun_option(args, "node-rank",
			     args && is_static ? "0"
					       : launcher_variable("RANK")));
	facts_take_endpoint(f, args);
	return true;
}

static bool facts_of_any(struct launcher_facts *f, char *const *args)
{
	/* A step of one task may be a part of another launcher's job. */
	const bool is_single =
		strcmp(launcher_variable("SLURM_STEP_TASKS_PER_NODE"), "1") ==
		0;

	if (getenv("TORCHELASTIC_RUN_ID") && facts_of_pytorch(f, "torchrun"))
		return true;
	f->is_mpi = facts_of_open_mpi(f) || facts_of_mpich(f);
	return f->is_mpi || (!is_single && facts_of_slurm(f)) ||
	       facts_of_skypilot(f) || facts_of_torchrun_node(f, args) ||
	       facts_of_pytorch(f, "the environment (RANK, WORLD_SIZE)") ||
	       facts_of_slurm(f);
}

void facts_find(struct launcher_facts *f, char *const *command)
{
	char *const *args = torchrun_arguments(command);

	*f = (struct launcher_facts){ 0 };
	if (!facts_of_any(f, args) && args) {
		f->name = "torchrun";
		FACT(f->size, "1");
	}
	if (!*f->rank) /* an indexed Job of Kubernetes */
		FACT(f->rank, "%s", launcher_variable("JOB_COMPLETION_INDEX"));
	if (!*f->host)
		FACT(f->host, "%s", launcher_variable("MASTER_ADDR"));
}
