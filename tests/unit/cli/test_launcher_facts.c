/* Tests what `acached run` learns from each launcher. */

#include "lib/test.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/run/meeting/launcher_command.h"
#include "cli/run/meeting/launcher_facts.h"

#define OPEN_MPI \
	"OMPI_COMM_WORLD_RANK=1 OMPI_COMM_WORLD_SIZE=4 PMIX_NAMESPACE=7 "
#define SKYPILOT \
	"SKYPILOT_NODE_RANK=1 SKYPILOT_NODE_IPS=a\nb\nc\n SKYPILOT_TASK_ID=t "
#define KUBEFLOW \
	"PET_NODE_RANK=1 PET_NNODES=2 PET_MASTER_ADDR=a PET_MASTER_PORT=5 "
#define LIGHTNING "NODE_RANK=1 MASTER_ADDR=a MASTER_PORT=5 "
#define JAX "JAX_PROCESS_ID=1 JAX_NUM_PROCESSES=2 JAX_COORDINATOR_ADDRESS=a:5 "
#define TPU "TPU_WORKER_ID=1 TPU_WORKER_HOSTNAMES=a,b,c "
#define ONE_TPU "TPU_WORKER_ID=0 TPU_WORKER_HOSTNAMES=localhost "
#define SLICES                                         \
	"MEGASCALE_NUM_SLICES=2 MEGASCALE_SLICE_ID=1 " \
	"MEGASCALE_COORDINATOR_ADDRESS=m:8 "
#define SAGEMAKER \
	"SM_HOSTS=[\"a\",\"b\"] SM_CURRENT_HOST=b TRAINING_JOB_NAME=j "
#define SLURM                                                    \
	"SLURM_STEP_ID=0 SLURM_STEP_NUM_NODES=2 SLURM_PROCID=0 " \
	"SLURM_STEP_NUM_TASKS=2 "

/* `line` has variables, and then a command.  Without `tasks`, this finds the
 * innermost launcher. */
static enum ranks_outside find(struct launcher_facts *f, const char *line,
			       unsigned tasks)
{
	char *copy = mem_str(line), *rest = copy, *word, *command[16] = { 0 };
	char *variables[16] = { 0 }, **saved = environ;
	enum ranks_outside outside = OUTSIDE_NONE;
	unsigned n = 0, n_variables = 0;

	environ = variables;
	while ((word = strsep(&rest, " ")))
		if (!n && strchr(word, '='))
			variables[n_variables++] = word;
		else
			command[n++] = word;
	if (tasks)
		outside = facts_find_outside(f, command, tasks);
	else
		facts_find(f, command);
	environ = saved;
	free(copy);
	return outside;
}

/* `want` is "RANK/SIZE HOST JOB". */
static void assert_facts(const char *line, const char *want)
{
	struct launcher_facts f;
	char got[1024];

	find(&f, line, 0);
	snprintf(got, sizeof(got), "%s/%s %s %s", f.rank, f.size, f.host,
		 f.job);
	assert_string_equal(got, want);
}

static void each_launcher_is_understood(void **)
{
	assert_facts("RANK=1 true", "/  ");
	assert_facts(OPEN_MPI, "1/4  7");
	assert_facts("PMI_RANK=1 PMI_SIZE=2 MASTER_ADDR=a", "1/2 a ");
	assert_facts(SKYPILOT, "1/3 a t");
	assert_facts(KUBEFLOW "RANK=1 WORLD_SIZE=16", "1/2 a .5");
	assert_facts("RANK=1 WORLD_SIZE=2 MASTER_ADDR=a MASTER_PORT=5",
		     "1/2 a .5");
	assert_facts("JOB_COMPLETION_INDEX=3", "3/  ");
}

static void each_platform_is_understood(void **)
{
	assert_facts(JAX, "1/2 a .5");
	assert_facts("PROCESS_ID=1 NUM_PROCESSES=2 COORDINATOR_ADDRESS=a:5",
		     "1/2 a .5");
	assert_facts("PROCESS_ID=1 NUM_PROCESSES=2", "/  ");
	assert_facts(TPU, "1/3 a .0");
	assert_facts(TPU SLICES, "4/6 m .8");
	assert_facts(ONE_TPU SLICES, "1/2 m .8");
	assert_facts(ONE_TPU "JOB_COMPLETION_INDEX=3", "3/1  ");
	assert_facts("TPU_WORKER_ID=0 TPU_WORKER_HOSTNAMES=", "/  ");
	assert_facts(SAGEMAKER, "1/2 a j");
	assert_facts("SM_HOSTS=[\"a\",\"b\"]", "/2 a ");
	assert_facts("SM_HOSTS=[1,2] SM_CURRENT_HOST=b", "/  ");
	assert_facts("SM_HOSTS=a,b SM_CURRENT_HOST=b", "/  ");
}

static void the_innermost_launcher_counts(void **)
{
	assert_facts(SAGEMAKER OPEN_MPI, "1/4  7");
	assert_facts(TPU JAX, "1/2 a .5");
	assert_facts(SKYPILOT OPEN_MPI, "1/4  7");
	assert_facts(SLURM OPEN_MPI, "1/4  7");
	assert_facts(SLURM "PMI_RANK=1 PMI_SIZE=8 MPI_LOCALNRANKS=4", "1/8  ");
	assert_facts(SLURM "PMI_RANK=0 PMI_SIZE=2", "0/2  .0..");
	assert_facts(KUBEFLOW "TORCHELASTIC_RUN_ID=r RANK=9 WORLD_SIZE=16",
		     "9/16  r.");
}

static void torchrun_has_many_spellings(void **)
{
	assert_facts("torchrun --standalone t.py --nnodes 2", "/1  ");
	assert_facts("torchrun --nnodes 2 -m t --node-rank 1", "0/2  .");
	assert_facts("uv run /bin/torchrun --nnode=2:2 --node_rank 1 "
		     "--master-addr a t",
		     "1/2 a .");
	assert_facts(
		"python -m torch.distributed.run --nnodes 1:4 --rdzv_backend "
		"c10d --rdzv-endpoint [::1]:5 --rdzv-id=r t",
		"/1:4 ::1 r.5");
	assert_facts(KUBEFLOW "torchrun --nnodes=3 t", "1/3 a .5");
}

static void accelerate_has_options_and_a_file(void **)
{
	static const char *const files[] = {
		"# num_machines: 9\nmachine_rank: 2\nmain_process_ip: 'a' # "
		"b\r\n"
		"main_process_port: null\nnum_machines: 3\n",
		"{\"machine_rank\": 2, \"main_process_ip\": \"a\",\n"
		"\"num_machines\": 3}",
	};
	char line[128];

	assert_facts("accelerate launch t.py --num_machines 2", "/1  ");
	assert_facts("accelerate launch --multi_gpu t --num_machines 2",
		     "/1  ");
	assert_facts("accelerate env --num_machines 2", "/  ");
	assert_facts(
		"uv run /bin/accelerate launch --use_fsdp --num-machines=2 "
		"--machine_rank 1 --main_process_ip a t",
		"1/2 a .29500");
	assert_facts("python -m accelerate.commands.launch --num_machines 2 "
		     "--main_process_port 5 -m t",
		     "0/2  .5");
	for (size_t i = 0; i < ARRAY_SIZE(files); i++) {
		const int fd = memfd_create("config", MFD_CLOEXEC);

		dprintf(fd, "%s", files[i]);
		snprintf(line, sizeof(line),
			 "accelerate launch --config_file /proc/self/fd/%d %s",
			 fd, i ? "--machine_rank 1 t" : "t");
		assert_facts(line, i ? "1/3 a .29500" : "2/3 a .29500");
		close(fd);
	}
}

static void lightning_has_variables_and_a_command(void **)
{
	assert_facts(LIGHTNING "WORLD_SIZE=2 t", "1/2 a .5");
	assert_facts(LIGHTNING "WORLD_SIZE=16 t fit --trainer.num_nodes 2",
		     "1/2 a .5");
	assert_facts(LIGHTNING "t trainer.num_nodes=4", "1/4 a .5");
	assert_facts(LIGHTNING "t", "1/ a .5");
	assert_facts(LIGHTNING "WORLD_SIZE=16 LOCAL_RANK=3 t", "/16 a .5");
	assert_facts(LIGHTNING "WORLD_SIZE=16 RANK=9 t", "9/16 a .5");
	assert_facts(
		"fabric run t --num-nodes 2 --node_rank=1 --main-address a",
		"1/2 a .29400");
}

static void deepspeed_has_options_and_hosts(void **)
{
	static const struct {
		const char *options, *want;
		bool uses_ssh;
	} rows[] = {
		{ "--no_ssh --node_rank=1 --master_addr a t", "1/3 a .29500",
		  false },
		{ "--num_nodes 2 --no_ssh t --node_rank 1", "/2  .29500",
		  false },
		{ "--num_nodes 9 --no_ssh_check t --no_ssh", "/3  .29500",
		  true },
		{ "-i a@ab:0,1 --master_port 5 t", "/2  .5", true },
		{ "--exclude ab@b:0 t", "/2  .29500", true },
		{ "--include b t", "/  ", false },
		{ "--num_nodes 1 t", "/  ", false },
	};
	const int fd = memfd_create("hosts", MFD_CLOEXEC);
	struct launcher_facts f;
	char line[128];

	dprintf(fd, "# c slots=8\na slots=8\n\n ab slots=8\r\nb slots=8");
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		snprintf(line, sizeof(line), "deepspeed %s /proc/self/fd/%d %s",
			 i % 2 ? "-H" : "--hostfile", fd, rows[i].options);
		assert_facts(line, rows[i].want);
		find(&f, line, 0);
		assert_int_equal(f.ignores_rank, rows[i].uses_ssh);
	}
	assert_facts("t --strategy deepspeed --num_nodes 2", "/  ");
	close(fd);
}

#define ACCELERATE "accelerate launch --num_machines 2 "

static void some_ranks_are_ignored(void **)
{
	static const struct {
		const char *line;
		bool is_ignored;
	} rows[] = {
		{ "torchrun --nnodes 2 --node_rank 1 t", false },
		{ "torchrun --nnodes 2 --rdzv-backend etcd t", true },
		{ KUBEFLOW "PET_RDZV_BACKEND=c10d torchrun t", true },
		{ ACCELERATE "--multi_gpu t", false },
		{ ACCELERATE "--rdzv_backend c10d t", true },
		{ ACCELERATE "--cpu t", true },
		{ ACCELERATE "--use_deepspeed t", true },
		{ ACCELERATE "--use_deepspeed --deepspeed_multinode_launcher "
			     "nossh t",
		  false },
		{ "RANK=0 WORLD_SIZE=2 t", false },
		{ "RANK=0 WORLD_SIZE=2 " ACCELERATE "t", false },
		{ "RANK=0 WORLD_SIZE=2 " ACCELERATE "--machine_rank 1 t",
		  true },
		{ "RANK=0 WORLD_SIZE=2 " ACCELERATE "--rdzv_backend c10d t",
		  true },
		{ SKYPILOT "torchrun --nnodes 3 --rdzv_backend c10d t", false },
	};
	struct launcher_facts f;

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		find(&f, rows[i].line, 0);
		if (f.ignores_rank != rows[i].is_ignored)
			fail_msg("%s", rows[i].line);
	}
}

static bool has_ranks(const char *script)
{
	char *command[] = { mem_str(script), NULL };
	const bool has = launcher_command_guess(command);

	free(*command);
	return has;
}

static void scripts_show_further_nodes(void **)
{
	assert_true(has_ranks("cd x; torchrun \\\n --nnodes 12 t"));
	assert_true(has_ranks("N=16\ntorchrun --nnodes=\"$N\" t"));
	assert_false(has_ranks("N=1\ntorchrun --nnodes=$N t"));
	assert_false(has_ranks("torchrun --nnodes=${N:-1} t"));
	assert_false(has_ranks("torchrun --nnodes=1 t # or --nnodes=2"));
	assert_true(has_ranks("accelerate launch --num_machines $N t"));
	assert_false(has_ranks("accelerate launch --num_machines=1 t"));
	assert_true(has_ranks("fabric run --num-nodes=2 t"));
	assert_true(has_ranks("export NODE_RANK=$1 WORLD_SIZE=4\npython t"));
	assert_false(has_ranks("NODE_RANK=0 WORLD_SIZE=1 python t"));
	assert_true(has_ranks("deepspeed --num_nodes 2 t"));
	assert_false(has_ranks("deepspeed --num_nodes 1 t"));
	assert_true(
		has_ranks("cd x && ray start --block \\\n --address=$HEAD"));
	assert_true(has_ranks("if $H; then ray start --head\n"
			      "else /bin/ray  start --address a:1; fi"));
	assert_false(has_ranks("ray start --head; ray job submit --address a"));
	assert_false(has_ranks("# ray start --address a:1\nray start --head"));
	assert_false(has_ranks("xray start --address a:1"));
}

static void only_known_launchers_show_ranks_outside(void **)
{
	static const struct {
		const char *line;
		unsigned tasks;
		enum ranks_outside want;
	} rows[] = {
		{ "t", 1, OUTSIDE_NONE },
		{ OPEN_MPI "t", 1, OUTSIDE_SHOWN },
		{ OPEN_MPI "t", 4, OUTSIDE_NONE },
		{ SLURM OPEN_MPI "t", 2, OUTSIDE_SHOWN },
		{ SLURM "RANK=0 WORLD_SIZE=16 t", 2, OUTSIDE_NONE },
		{ SLURM "torchrun --nnodes 2 t", 2, OUTSIDE_NONE },
		{ SLURM "torchrun --nnodes 3 t", 2, OUTSIDE_SHOWN },
		{ "PMI_RANK=0 PMI_SIZE=2 t", 1, OUTSIDE_SHOWN },
		{ "PMI_RANK=0 PMI_SIZE=1 torchrun --nnodes 2 t", 1,
		  OUTSIDE_SHOWN },
		{ SKYPILOT "PMI_RANK=0 PMI_SIZE=1 t", 1, OUTSIDE_SHOWN },
		{ KUBEFLOW "t", 1, OUTSIDE_SHOWN },
		{ "PET_NNODES=1 RANK=0 WORLD_SIZE=8 t", 1, OUTSIDE_NONE },
		{ "RANK=0 WORLD_SIZE=2 t", 1, OUTSIDE_SHOWN },
		{ "RANK=0 WORLD_SIZE=1 t", 1, OUTSIDE_NONE },
		{ "torchrun --nnodes 1:4 t", 1, OUTSIDE_SHOWN },
		{ "torchrun --nnodes 1:1 --nproc-per-node 8 t", 1,
		  OUTSIDE_NONE },
		{ "accelerate launch --num_machines 2 t", 1, OUTSIDE_SHOWN },
		{ "fabric run --num-nodes 2 t", 1, OUTSIDE_SHOWN },
		{ "NODE_RANK=0 t", 1, OUTSIDE_NONE },
		{ "NODE_RANK=1 t", 1, OUTSIDE_SHOWN },
		{ "NODE_RANK=0 WORLD_SIZE=8 t", 1, OUTSIDE_GUESSED },
		{ "NODE_RANK=1 WORLD_SIZE=8 t", 1, OUTSIDE_SHOWN },
		{ "NODE_RANK=0 LOCAL_RANK=0 WORLD_SIZE=8 t", 1, OUTSIDE_SHOWN },
		{ "NODE_RANK=0 t --trainer.num_nodes=2", 1, OUTSIDE_SHOWN },
		{ "deepspeed --no_ssh --num_nodes 2 t", 1, OUTSIDE_SHOWN },
		{ "deepspeed --num_nodes 2 t", 1, OUTSIDE_GUESSED },
		{ "tune run --nnodes=1:4 t", 1, OUTSIDE_GUESSED },
		{ "tune run --nnodes 1 t", 1, OUTSIDE_NONE },
		{ "t trainer.num_nodes=2", 1, OUTSIDE_GUESSED },
		{ "/bin/srun t", 1, OUTSIDE_SHOWN },
		{ "SLURM_JOB_NUM_NODES=1 SLURM_NODEID=0 srun t", 1,
		  OUTSIDE_NONE },
		{ "mpirun --mca a b -n 2 -H a:1,b:1 t", 1, OUTSIDE_SHOWN },
		{ "mpiexec.hydra -hosts a,b t", 1, OUTSIDE_SHOWN },
		{ "mpirun -H a,a t", 1, OUTSIDE_NONE },
		{ "mpirun -n 2 t --hosts a,b", 1, OUTSIDE_NONE },
		{ JAX "t", 1, OUTSIDE_SHOWN },
		{ JAX "t", 2, OUTSIDE_NONE },
		{ "JAX_PROCESS_ID=0 JAX_NUM_PROCESSES=1 t", 1, OUTSIDE_NONE },
		{ TPU "t", 1, OUTSIDE_SHOWN },
		{ TPU JAX "t", 2, OUTSIDE_SHOWN },
		{ ONE_TPU "t", 1, OUTSIDE_NONE },
		{ ONE_TPU SLICES "t", 1, OUTSIDE_SHOWN },
		{ SAGEMAKER "t", 1, OUTSIDE_SHOWN },
		{ SAGEMAKER OPEN_MPI "t", 4, OUTSIDE_NONE },
		{ "SM_HOSTS=[\"a\"] SM_CURRENT_HOST=a t", 1, OUTSIDE_NONE },
		{ "ray start --block --address a:1", 1, OUTSIDE_GUESSED },
		{ "uv run ray start --address=a:1", 1, OUTSIDE_GUESSED },
		{ "ray start --address a:1", 2, OUTSIDE_NONE },
		{ "ray start --head --node-ip-address a", 1, OUTSIDE_NONE },
		{ "ray job submit --address a", 1, OUTSIDE_NONE },
		{ "KUBERAY_GEN_RAY_START_CMD=ray\tstart\t--address=a t", 1,
		  OUTSIDE_GUESSED },
	};
	struct launcher_facts f;

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		if (find(&f, rows[i].line, rows[i].tasks) != rows[i].want)
			fail_msg("%s", rows[i].line);
}

static void a_file_of_hosts_shows_ranks_outside(void **)
{
	const int fd = memfd_create("hosts", MFD_CLOEXEC);
	char mpirun[64], unknown[64];
	struct launcher_facts f;

	snprintf(mpirun, sizeof(mpirun), "mpirun -f /proc/self/fd/%d t", fd);
	snprintf(unknown, sizeof(unknown), "t --hostfile=/proc/self/fd/%d", fd);
	dprintf(fd, "a slots=8\n# b slots=8\n\na\n");
	assert_int_equal(find(&f, mpirun, 1), OUTSIDE_NONE);
	assert_int_equal(find(&f, unknown, 1), OUTSIDE_NONE);
	dprintf(fd, "b slots=8\n");
	assert_int_equal(find(&f, mpirun, 1), OUTSIDE_SHOWN);
	assert_int_equal(find(&f, unknown, 1), OUTSIDE_GUESSED);
	close(fd);
}

static void mpirun_has_a_default_file_of_hosts(void **)
{
	static const char *const variables[] = {
		"OMPI_MCA_orte_default_hostfile",
		"PRTE_MCA_prte_default_hostfile", "HYDRA_HOST_FILE",
		"I_MPI_HYDRA_HOST_FILE"
	};
	static const struct {
		const char *command;
		enum ranks_outside want;
	} rows[] = {
		{ "mpirun t", OUTSIDE_SHOWN },
		{ "mpirun -n 2 t -H a", OUTSIDE_SHOWN },
		{ "mpirun -H a t", OUTSIDE_NONE },
		{ "sh run.sh", OUTSIDE_GUESSED },
		{ "PMI_RANK=0 PMI_SIZE=1 t", OUTSIDE_NONE },
	};
	const int fd = memfd_create("hosts", MFD_CLOEXEC);
	struct launcher_facts f;
	char line[128];

	for (unsigned hosts = 1; hosts <= 2; hosts++) {
		dprintf(fd, "node-%u slots=1\n", hosts);
		for (size_t i = 0; i < ARRAY_SIZE(variables); i++)
			for (size_t k = 0; k < ARRAY_SIZE(rows); k++) {
				snprintf(line, sizeof(line),
					 "%s=/proc/self/fd/%d %s", variables[i],
					 fd, rows[k].command);
				if (find(&f, line, 1) !=
				    (hosts > 1 ? rows[k].want : OUTSIDE_NONE))
					fail_msg("%s", line);
			}
	}
	snprintf(line, sizeof(line),
		 "mpirun --mca orte_default_hostfile /proc/self/fd/%d t", fd);
	assert_int_equal(find(&f, line, 1), OUTSIDE_SHOWN);
	close(fd);
}

enum encoding { UTF8_MARK, UTF16, CR_ONLY, ENCODINGS };

static void write_encoded(const char *path, const char *text, enum encoding e)
{
	FILE *file = fopen(path, "we");

	assert_non_null(file);
	fputs(e == UTF8_MARK ? "\xef\xbb\xbf"
	      : e == UTF16   ? "\xff\xfe"
			     : "",
	      file);
	for (; *text; text++) {
		fputc(e == CR_ONLY && *text == '\n' ? '\r' : *text, file);
		if (e == UTF16)
			fputc(0, file);
	}
	assert_int_equal(fclose(file), 0);
}

static void files_may_have_any_encoding(void **)
{
	/* The file's directory or name goes between `before` and `after`. */
	static const struct {
		const char *text, *before, *after;
		enum ranks_outside want;
	} rows[] = {
		{ "num_machines: 2\n", "accelerate launch --config_file ",
		  "/resourceconfig.json t", OUTSIDE_SHOWN },
		{ "a slots=1\nb slots=1\n", "deepspeed -i a@b -H ",
		  "/resourceconfig.json t", OUTSIDE_SHOWN },
		{ "a\nb\n", "mpirun -f ", "/resourceconfig.json t",
		  OUTSIDE_SHOWN },
		{ "a\na\n", "mpirun -f ", "/resourceconfig.json t",
		  OUTSIDE_NONE },
		{ "#!/bin/sh\ntorchrun --nnodes 2 t\n", "",
		  "/resourceconfig.json", OUTSIDE_GUESSED },
		{ "{\"current_host\": \"b\",\n\"hosts\": [\"a\", \"b\"]}",
		  "SM_INPUT_CONFIG_DIR=", " t", OUTSIDE_SHOWN },
	};
	char dir[] = "/tmp/test_launcher_facts.XXXXXX", path[64], line[128];
	struct launcher_facts f;

	assert_non_null(mkdtemp(dir));
	snprintf(path, sizeof(path), "%s/resourceconfig.json", dir);
	for (enum encoding e = 0; e < ENCODINGS; e++)
		for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
			write_encoded(path, rows[i].text, e);
			snprintf(line, sizeof(line), "%s%s%s", rows[i].before,
				 dir, rows[i].after);
			if (find(&f, line, 1) != rows[i].want)
				fail_msg("encoding %d: %s", (int)e, line);
		}
	assert_facts(line, "1/2 a ");
	assert_int_equal(unlink(path), 0);
	assert_int_equal(rmdir(dir), 0);
}

TEST_MAIN(TEST(each_launcher_is_understood), TEST(each_platform_is_understood),
	  TEST(mpirun_has_a_default_file_of_hosts),
	  TEST(files_may_have_any_encoding),
	  TEST(the_innermost_launcher_counts),
	  TEST(accelerate_has_options_and_a_file),
	  TEST(lightning_has_variables_and_a_command),
	  TEST(deepspeed_has_options_and_hosts), TEST(some_ranks_are_ignored),
	  TEST(torchrun_has_many_spellings), TEST(scripts_show_further_nodes),
	  TEST(only_known_launchers_show_ranks_outside),
	  TEST(a_file_of_hosts_shows_ranks_outside))
