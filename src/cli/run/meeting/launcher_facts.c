/* Implements launcher_facts.h. */
#include "cli/run/meeting/launcher_facts.h"

#include <ctype.h>
#include <fnmatch.h>
#include <jansson.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/run/meeting/launcher.h"
#include "cli/run/meeting/launcher_command.h"
#include "cli/run/meeting/slurm.h"
#include "cli/run/processes.h"
#include "runtime/network/address.h"

#define FACT(field, ...) snprintf(field, sizeof(field), __VA_ARGS__)

/* ---- launchers that start each rank ---- */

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

static bool facts_of_torchrun_worker(struct launcher_facts *f)
{
	return getenv("TORCHELASTIC_RUN_ID") && facts_of_pytorch(f, "torchrun");
}

static bool facts_of_environment(struct launcher_facts *f)
{
	return facts_of_pytorch(f, "the environment (RANK, WORLD_SIZE)");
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
		launcher_read_proc(path, text, sizeof(text));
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

/* ---- platforms that start one task on each node ---- */

/* A job of one node gives no rank or host, since it may be an element of an
 * indexed Job.  `first` is HOST or HOST:PORT.  A negative `rank` is unknown. */
static bool facts_take_node(struct launcher_facts *f, const char *name,
			    long rank, long nodes, const char *first)
{
	struct address a;

	if (nodes < 1)
		return false;
	f->name = name;
	FACT(f->size, "%ld", nodes);
	if (nodes == 1)
		return true;
	f->yields_to_options = true;
	if (rank >= 0)
		FACT(f->rank, "%ld", rank);
	if (*first && !address_parse(&a, first, nullptr)) {
		FACT(f->host, "%s", a.host);
		FACT(f->job, ".%d", a.port == ADDRESS_NO_PORT ? 0 : a.port);
	}
	return true;
}

/* Returns -1 unless the variable holds a small number. */
static long facts_number(const char *variable)
{
	const char *text = launcher_variable(variable);
	char *end;
	const long n = strtol(text, &end, 10);

	return isdigit((unsigned char)*text) && !*end && n <= INT_MAX ? n : -1;
}

/* Kubeflow Trainer sets these variables.  Its predecessor, the Training
 * Operator, gives them no prefix. */
static bool facts_of_jax(struct launcher_facts *f)
{
	if (*launcher_variable("JAX_PROCESS_ID"))
		return facts_take_node(
			f, "JAX", facts_number("JAX_PROCESS_ID"),
			facts_number("JAX_NUM_PROCESSES"),
			launcher_variable("JAX_COORDINATOR_ADDRESS"));
	return *launcher_variable("PROCESS_ID") &&
	       *launcher_variable("COORDINATOR_ADDRESS") &&
	       facts_take_node(f, "JAX", facts_number("PROCESS_ID"),
			       facts_number("NUM_PROCESSES"),
			       launcher_variable("COORDINATOR_ADDRESS"));
}

/* The TPU variables describe one slice.  A job may have several equal ones. */
static bool facts_of_tpu(struct launcher_facts *f)
{
	const char *list = launcher_variable("TPU_WORKER_HOSTNAMES");
	const long slices = facts_number("MEGASCALE_NUM_SLICES");
	const long slice = facts_number("MEGASCALE_SLICE_ID");
	const long worker = facts_number("TPU_WORKER_ID");
	char first[sizeof(f->host)] = "";
	long hosts = 0;

	for (char *host; (host = address_list_next(&list)); free(host))
		if (hosts++ == 0)
			FACT(first, "%s", host);
	if (slices < 2)
		return facts_take_node(f, "the TPU slice", worker, hosts,
				       first);
	hosts = hosts ? hosts : 1;
	return facts_take_node(
		f, "the TPU slice",
		worker < 0 || slice < 0 ? -1 : slice * hosts + worker,
		slices * hosts,
		launcher_variable("MEGASCALE_COORDINATOR_ADDRESS"));
}

/* SageMaker writes this file for every training job.  The variables SM_* exist
 * only below its training toolkit.  Returns NULL if there is no such job. */
static json_t *facts_sagemaker_resources(void)
{
	constexpr size_t size = 1 << 20;
	const char *dir = getenv("SM_INPUT_CONFIG_DIR");
	json_t *hosts = json_loads(launcher_variable("SM_HOSTS"), 0, nullptr);

	if (hosts)
		return json_pack("{s:o, s:s*}", "hosts", hosts, "current_host",
				 getenv("SM_CURRENT_HOST"));

	char *path = mem_printf("%s/resourceconfig.json",
				dir ? dir : "/opt/ml/input/config");
	char *text = mem_alloc(size);

	launcher_read(path, text, size);

	json_t *resources = json_loads(text, 0, nullptr);

	free(text);
	free(path);
	return resources;
}

static bool facts_of_sagemaker(struct launcher_facts *f)
{
	json_t *resources = facts_sagemaker_resources();
	const json_t *hosts = json_object_get(resources, "hosts");
	const json_t *own = json_object_get(resources, "current_host");
	const char *first = json_string_value(json_array_get(hosts, 0));
	const long nodes = (long)json_array_size(hosts);
	long rank = nodes - 1;

	while (rank >= 0 &&
	       !json_equal(json_array_get(hosts, (size_t)rank), own))
		rank--;

	const bool found =
		first && facts_take_node(f, "SageMaker", rank, nodes, first);

	/* Every job has the same host names. */
	if (found && nodes > 1)
		FACT(f->job, "%s", launcher_variable("TRAINING_JOB_NAME"));
	json_decref(resources);
	return found;
}

/* ---- launchers that are the job's command ---- */

static void facts_take_endpoint(struct launcher_facts *f,
				struct launcher_command *c)
{
	const char *endpoint = launcher_command_option(c, "rdzv-endpoint", "");
	const char *id = launcher_command_option(c, "rdzv-id", "");
	struct address a;

	if (*endpoint && !address_parse(&a, endpoint, NULL)) {
		FACT(f->host, "%s", a.host);
		FACT(f->job, "%s.%d", id, a.port);
		return;
	}
	FACT(f->host, "%s", launcher_command_option(c, "master-addr", ""));
	FACT(f->job, "%s.%s", id,
	     launcher_command_option(c, "master-port",
				     launcher_variable("MASTER_PORT")));
}

/* Each node has one task, whose command may be torchrun.  Kubeflow sets that
 * program's variables.  Its WORLD_SIZE counts processes, and its RANK pods. */
static bool facts_of_torchrun_node(struct launcher_facts *f,
				   struct launcher_command *c)
{
	const char *size = launcher_command_option(c, "nnodes", NULL);
	const bool is_static =
		strcmp(launcher_command_option(c, "rdzv-backend", "static"),
		       "static") == 0;
	unsigned min, max;

	if (!size)
		return false;
	f->name = c->args ? "torchrun" : "Kubeflow";
	f->ignores_rank = !is_static;
	FACT(f->size, "%s", size);
	if (sscanf(size, "%u:%u", &min, &max) == 2 && min == max)
		FACT(f->size, "%u", min);
	FACT(f->rank, "%s",
	     launcher_command_option(
		     c, "node-rank",
		     c->args && is_static ? "0" : launcher_variable("RANK")));
	facts_take_endpoint(f, c);
	return true;
}

/* Returns how `accelerate launch` starts DeepSpeed, or NULL if it does not.
 * "standard" is through torchrun. */
static const char *facts_accelerate_deepspeed(struct launcher_command *c)
{
	const char *type = launcher_command_option(c, "distributed-type", "");

	if (launcher_command_has(c, "multi-gpu") ||
	    launcher_command_has(c, "use-fsdp") ||
	    launcher_command_has(c, "use-megatron-lm") ||
	    launcher_command_has(c, "cpu"))
		type = "";
	if (!launcher_command_has(c, "use-deepspeed") &&
	    strcmp(type, "DEEPSPEED") != 0)
		return NULL;
	return launcher_command_option(c, "deepspeed-multinode-launcher",
				       "pdsh");
}

static bool facts_accelerate_uses_ssh(struct launcher_command *c)
{
	const char *how = facts_accelerate_deepspeed(c);

	return how && strcmp(how, "standard") != 0 && strcmp(how, "nossh") != 0;
}

/* It passes --machine_rank only to torchrun, and to DeepSpeed without ssh.  On
 * CPUs, the script takes its rank from the environment. */
static bool facts_accelerate_ignores_rank(struct launcher_command *c)
{
	return strcmp(launcher_command_option(c, "rdzv-backend", "static"),
		      "static") != 0 ||
	       launcher_command_has(c, "cpu") ||
	       strcmp(launcher_command_option(c, "distributed-type", ""),
		      "MULTI_CPU") == 0 ||
	       facts_accelerate_uses_ssh(c);
}

/* Each machine has one task, whose command is `accelerate launch`. */
static bool facts_of_accelerate(struct launcher_facts *f, char *const *command)
{
	struct launcher_command c =
		launcher_command_find(PROGRAM_ACCELERATE, command);

	if (strcmp(launcher_command_option(&c, "num-machines", "1"), "1") == 0)
		return false;
	f->name = "Accelerate";
	f->yields_to_options = true;
	f->ignores_rank = facts_accelerate_ignores_rank(&c);
	FACT(f->size, "%s", launcher_command_option(&c, "num-machines", ""));
	FACT(f->rank, "%s", launcher_command_option(&c, "machine-rank", "0"));
	FACT(f->host, "%s", launcher_command_option(&c, "main-process-ip", ""));
	FACT(f->job, ".%s",
	     launcher_command_option(&c, "main-process-port", "29500"));
	return true;
}

static bool facts_of_fabric(struct launcher_facts *f, char *const *command)
{
	struct launcher_command c =
		launcher_command_find(PROGRAM_FABRIC, command);

	if (strcmp(launcher_command_option(&c, "num-nodes", "1"), "1") == 0)
		return false;
	f->name = "Lightning";
	f->yields_to_options = true;
	FACT(f->size, "%s", launcher_command_option(&c, "num-nodes", ""));
	FACT(f->rank, "%s", launcher_command_option(&c, "node-rank", "0"));
	FACT(f->host, "%s", launcher_command_option(&c, "main-address", ""));
	FACT(f->job, ".%s", launcher_command_option(&c, "main-port", "29400"));
	return true;
}

/* Each node has one task, whose command is `deepspeed --no_ssh`.  Without that
 * option, DeepSpeed ignores --node_rank. */
static bool facts_of_deepspeed(struct launcher_facts *f, char *const *command)
{
	struct launcher_command c =
		launcher_command_find(PROGRAM_DEEPSPEED, command);
	const bool uses_ssh = !launcher_command_has(&c, "no-ssh");
	long nodes, hosts;

	if (!c.args)
		return false;
	nodes = strtol(launcher_command_option(&c, "num-nodes", ""), NULL, 10);
	hosts = launcher_command_count_hosts(&c);
	if (nodes <= 0 || (hosts && hosts < nodes))
		nodes = hosts;
	/* Other programs have the word as an argument, but no host file. */
	if (nodes < 2 || (!hosts && uses_ssh))
		return false;
	f->name = "DeepSpeed";
	f->ignores_rank = uses_ssh;
	f->yields_to_options = true;
	FACT(f->size, "%ld", nodes);
	FACT(f->rank, "%s", launcher_command_option(&c, "node-rank", ""));
	FACT(f->host, "%s", launcher_command_option(&c, "master-addr", ""));
	FACT(f->job, ".%s",
	     launcher_command_option(&c, "master-port", "29500"));
	return true;
}

/* These programs replace RANK, so it counts only if they agree with it. */
static bool facts_of_command_or_environment(struct launcher_facts *f,
					    char *const *command)
{
	struct launcher_facts inner = { 0 };
	const bool has_inner = facts_of_accelerate(&inner, command) ||
			       facts_of_fabric(&inner, command) ||
			       facts_of_deepspeed(&inner, command);

	if (!facts_of_environment(f)) {
		*f = inner;
		return has_inner;
	}
	f->ignores_rank = has_inner && (inner.ignores_rank ||
					strcmp(inner.rank, f->rank) != 0);
	return true;
}

/* Finds an argument such as --trainer.num_nodes=2, or returns NULL. */
static const char *facts_num_nodes(char *const *command)
{
	for (; command && *command; command++) {
		const char *equals = strchr(*command, '=');
		const char *value = equals ? equals + 1 : command[1];

		if (fnmatch("?(--|+)?(*([a-z_]).)num[-_]nodes?(=*)", *command,
			    FNM_EXTMATCH) == 0 &&
		    value && isdigit((unsigned char)*value))
			return value;
	}
	return NULL;
}

/* Without a scheduler, Lightning starts a node's further processes itself.  It
 * ignores WORLD_SIZE, so users count either nodes or processes there.  With
 * LOCAL_RANK, each process is a task, and nothing gives its global rank. */
static bool facts_of_lightning(struct launcher_facts *f, char *const *command)
{
	const char *nodes = facts_num_nodes(command);

	if (!*launcher_variable("NODE_RANK") ||
	    (!nodes && !*launcher_variable("WORLD_SIZE") && slurm_in_step()))
		return false;
	f->name = "the environment (NODE_RANK)";
	f->yields_to_options = true;
	FACT(f->size, "%s", launcher_variable("WORLD_SIZE"));
	FACT(f->job, ".%s", launcher_variable("MASTER_PORT"));
	if (*launcher_variable("LOCAL_RANK") && *f->size)
		return true;
	FACT(f->rank, "%s", launcher_variable("NODE_RANK"));
	if (nodes)
		FACT(f->size, "%s", nodes);
	else
		f->size_advice = "If WORLD_SIZE counts processes, give the "
				 "number of nodes with --size";
	return true;
}

static bool facts_of_any(struct launcher_facts *f, char *const *command)
{
	struct launcher_command torchrun =
		launcher_command_find(PROGRAM_TORCHRUN, command);
	/* A step of one task may be a part of another launcher's job. */
	const bool is_single =
		strcmp(launcher_variable("SLURM_STEP_TASKS_PER_NODE"), "1") ==
		0;

	return facts_of_torchrun_worker(f) || facts_of_open_mpi(f) ||
	       facts_of_mpich(f) || (!is_single && facts_of_slurm(f)) ||
	       facts_of_skypilot(f) || facts_of_torchrun_node(f, &torchrun) ||
	       facts_of_command_or_environment(f, command) ||
	       facts_of_lightning(f, command) || facts_of_jax(f) ||
	       facts_of_tpu(f) || facts_of_sagemaker(f) || facts_of_slurm(f);
}

/* Each of these programs defaults to one node. */
static void facts_of_single_node(struct launcher_facts *f, char *const *command)
{
	if (launcher_command_find(PROGRAM_TORCHRUN, command).args)
		f->name = "torchrun";
	else if (launcher_command_find(PROGRAM_ACCELERATE, command).args)
		f->name = "Accelerate";
	else if (launcher_command_find(PROGRAM_FABRIC, command).args)
		f->name = "Lightning";
	if (f->name)
		FACT(f->size, "1");
}

void facts_find(struct launcher_facts *f, char *const *command)
{
	*f = (struct launcher_facts){ 0 };
	if (!facts_of_any(f, command))
		facts_of_single_node(f, command);
	if (!*f->rank) /* an indexed Job of Kubernetes */
		FACT(f->rank, "%s", launcher_variable("JOB_COMPLETION_INDEX"));
	if (!*f->host)
		FACT(f->host, "%s", launcher_variable("MASTER_ADDR"));
}

/* ---- ranks outside the cluster ---- */

bool facts_show_ssh_mode(char *const *command)
{
	struct launcher_command c =
		launcher_command_find(PROGRAM_ACCELERATE, command);
	struct launcher_facts f = { 0 };

	if (facts_of_accelerate(&f, command))
		return facts_accelerate_uses_ssh(&c);
	return facts_of_deepspeed(&f, command) && f.ignores_rank;
}

/* Whether the job in *f has more than `tasks`, or may grow beyond that.  If
 * not, this clears *f for the next launcher. */
static bool facts_exceed(struct launcher_facts *f, unsigned tasks)
{
	const char *max = strchr(f->size, ':');

	if (*f->size ? strtol(max ? max + 1 : f->size, NULL, 10) > tasks
		     : strtol(f->rank, NULL, 10) >= tasks)
		return true;
	*f = (struct launcher_facts){ 0 };
	return false;
}

/* Each rank or node of these launchers needs a task. */
static bool facts_of_larger_job(struct launcher_facts *f, char *const *command,
				unsigned tasks)
{
	struct launcher_command torchrun =
		launcher_command_find(PROGRAM_TORCHRUN, command);

	return (facts_of_torchrun_worker(f) && facts_exceed(f, tasks)) ||
	       (facts_of_open_mpi(f) && facts_exceed(f, tasks)) ||
	       (facts_of_mpich(f) && facts_exceed(f, tasks)) ||
	       (facts_of_skypilot(f) && facts_exceed(f, tasks)) ||
	       (facts_of_torchrun_node(f, &torchrun) &&
		facts_exceed(f, tasks)) ||
	       (facts_of_accelerate(f, command) && facts_exceed(f, tasks)) ||
	       (facts_of_fabric(f, command) && facts_exceed(f, tasks)) ||
	       (facts_of_deepspeed(f, command) && facts_exceed(f, tasks)) ||
	       (facts_of_jax(f) && facts_exceed(f, tasks)) ||
	       (facts_of_tpu(f) && facts_exceed(f, tasks)) ||
	       (facts_of_sagemaker(f) && facts_exceed(f, tasks));
}

/* WORLD_SIZE may count the processes that one task will start, so torchrun's
 * count of nodes outranks it. */
static enum ranks_outside facts_of_larger_world(struct launcher_facts *f,
						char *const *command)
{
	struct launcher_command torchrun =
		launcher_command_find(PROGRAM_TORCHRUN, command);

	if (launcher_command_option(&torchrun, "nnodes", NULL))
		return OUTSIDE_NONE;
	if (facts_of_environment(f) && facts_exceed(f, 1))
		return OUTSIDE_SHOWN;
	if (!facts_of_lightning(f, command) || !facts_exceed(f, 1))
		return OUTSIDE_NONE;
	return f->size_advice && strtol(f->rank, NULL, 10) <= 0
		       ? OUTSIDE_GUESSED
		       : OUTSIDE_SHOWN;
}

static bool facts_of_remote_start(struct launcher_facts *f,
				  char *const *command)
{
	if (command && *command && !strcmp(basename(*command), "srun") &&
	    !slurm_is_only_node())
		f->name = "srun";
	else if (launcher_command_names_hosts(
			 launcher_command_find(PROGRAM_MPIRUN, command).args))
		f->name = "mpirun";
	f->starts_remotely = f->name;
	return f->name;
}

enum ranks_outside facts_find_outside(struct launcher_facts *f,
				      char *const *command, unsigned tasks)
{
	enum ranks_outside found;

	*f = (struct launcher_facts){ 0 };
	if (facts_of_larger_job(f, command, tasks))
		found = OUTSIDE_SHOWN;
	else if (tasks > 1)
		return OUTSIDE_NONE;
	else if (facts_of_remote_start(f, command))
		return OUTSIDE_SHOWN;
	else
		found = facts_of_larger_world(f, command);
	if (!*f->host)
		FACT(f->host, "%s", launcher_variable("MASTER_ADDR"));
	if (found == OUTSIDE_NONE)
		f->name = launcher_command_guess(command);
	return found == OUTSIDE_NONE && f->name ? OUTSIDE_GUESSED : found;
}
