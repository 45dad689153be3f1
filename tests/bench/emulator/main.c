/*
 * usage: emulator DIRECTORY KEY-FILE MASTER...
 *
 * Runs the commands of command_run(), one from each line of standard input.
 * When a command has finished, it prints a line with a number.  It exits at the
 * end of its input, and after any error.
 */

#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "emulator.h"
#include "rpc/transport.h"
#include "runtime/loop/loop_uv.h"
#include "runtime/loop/timeout.h"
#include "runtime/loop/watch.h"

#define LOG_MODULE "worker"
#include "runtime/report/log.h"

struct emulator emulator;

static unsigned holds;
static uint64_t count;

enum { TICK_MS = 100 };
static uint64_t tick_ms, longest_stall_ms;

static void on_tick(struct timer *t)
{
	const uint64_t now_ms = loop_now_ms(emulator.loop);

	if (tick_ms && now_ms - tick_ms > longest_stall_ms)
		longest_stall_ms = now_ms - tick_ms;
	tick_ms = now_ms;
	loop_timer_start(emulator.loop, t, TICK_MS, on_tick);
}

/* The longest time without a timer, and so without a heartbeat, since the last
 * call. */
static uint64_t take_longest_stall_ms(void)
{
	const uint64_t ms = longest_stall_ms;

	longest_stall_ms = 0;
	return ms;
}

void command_hold(void)
{
	holds++;
}

void command_release(void)
{
	if (--holds)
		return;
	printf("%" PRIu64 "\n", count);
	fflush(stdout);
	count = 0;
}

void command_count(uint64_t n)
{
	count += n;
}

void emulator_check(int code, const struct err *err)
{
	if (code >= 0)
		return;
	fprintf(stderr, "emulator: %s\n", err ? err->msg : err_text(code));
	_exit(1);
}

char *node_make_dir(unsigned node, const char *role)
{
	char *dir = mem_printf("%s/%s%u", emulator.dir, role, node);

	if (mkdir(dir, 0700) && errno != EEXIST)
		emulator_check(-errno, NULL);
	return dir;
}

struct login *node_login(enum login_use use, const char *dir)
{
	const struct login_options o = {
		.use = use,
		.key_file = emulator.key_file,
		.dir = dir,
		.mountpoint = use == LOGIN_FOR_MOUNTPOINT ? dir : NULL,
	};
	struct login *login;
	struct err err;

	emulator_check(login_open(&login, &o, NULL, &err), &err);
	return login;
}

void node_host_name(unsigned node, char out[32])
{
	snprintf(out, 32, "node%04u", node);
}

/* `range` is FIRST or FIRST-LAST.  The processes take the nodes in turn. */
static void command_each_node(void (*fn)(unsigned node), const char *range,
			      unsigned share, unsigned shares)
{
	char *end;
	const unsigned first = (unsigned)strtoul(range, &end, 10);
	const unsigned last =
		*end ? (unsigned)strtoul(end + 1, NULL, 10) : first;

	for (unsigned node = first; node <= last; node++)
		if (node % shares == share)
			fn(node);
}

/* A line has the command, its argument, this process's number, and the number
 * of processes. */
static void command_run(const char *line)
{
	char name[16] = "", word[256] = "";
	unsigned share = 0, shares = 1;

	/* NOLINTNEXTLINE(cert-err34-c): only the benchmark sends commands. */
	sscanf(line, "%15s %255s %u %u", name, word, &share, &shares);
	if (!strcmp(name, "start"))
		command_each_node(workers_start, word, share, shares);
	else if (!strcmp(name, "stop"))
		command_each_node(workers_stop, word, share, shares);
	else if (!strcmp(name, "kill"))
		command_each_node(workers_kill, word, share, shares);
	else if (!strcmp(name, "place"))
		place_files(word, share, shares);
	else if (!strcmp(name, "adopt"))
		workers_adopt();
	else if (!strcmp(name, "fills"))
		command_count(disk_count_fills());
	else if (!strcmp(name, "pause") || !strcmp(name, "resume"))
		storage_pause(!strcmp(name, "pause"));
	else if (!strcmp(name, "in-flight"))
		command_count(storage_count_in_flight());
	else if (!strcmp(name, "mount"))
		command_each_node(mountpoints_start, word, share, shares);
	else if (!strcmp(name, "list"))
		mountpoints_list(word);
	else if (!strcmp(name, "shuffle"))
		mountpoints_shuffle(word);
	else if (!strcmp(name, "slow-timeouts"))
		timeout_set_scale(TIMEOUT_SCALE_MAX);
	else if (!strcmp(name, "invalidations"))
		command_count(mountpoints_count_invalidations());
	else if (!strcmp(name, "stall"))
		command_count(take_longest_stall_ms());
	else if (!strcmp(name, "settled"))
		mountpoints_ask_settled();
	else
		emulator_check(-EINVAL, NULL);
}

/* The next line is sent only after the answer, so none stays in the buffer. */
static void on_input(void *, int, unsigned)
{
	char line[512];

	if (!fgets(line, sizeof(line), stdin))
		_exit(0);
	command_hold();
	command_run(line);
	command_release();
}

int main(int argc, char **argv)
{
	struct rlimit files;
	struct timer tick;

	if (argc < 4) {
		fputs("usage: emulator DIRECTORY KEY-FILE MASTER...\n", stderr);
		return 2;
	}
	if (!getrlimit(RLIMIT_NOFILE, &files)) {
		files.rlim_cur = files.rlim_max;
		setrlimit(RLIMIT_NOFILE, &files);
	}
	signal(SIGPIPE, SIG_IGN);
	log_set_level(LOG_LEVEL_WARN);
	emulator = (struct emulator){
		.loop = loop_uv_new(),
		.dir = argv[1],
		.key_file = argv[2],
		.masters = (const char *const *)argv + 3,
	};
	transport_real_init(emulator.loop);
	watch_set(watch_new(emulator.loop, STDIN_FILENO, on_input, NULL),
		  WATCH_READ);
	list_init(&tick.link);
	on_tick(&tick);
	loop_uv_run(emulator.loop);
	return 0;
}
