/*
 * load: measures the throughput and latency of metadata operations, for the
 * benchmark `masters`.
 *
 *	load acached|etcd ADDRESSES KEY CASE CLIENTS MS FIRST END
 *	load fdatasync FILE MS
 *
 * CASE is make, create, stat, list, rename, delete or empty.  Files are
 * numbered and spread over 64 directories.  The files from FIRST up to, but not
 * including, END are used: in order, or at random for read-only operations.
 * The run ends when they are used up or after MS milliseconds.
 *
 * `fdatasync` repeatedly writes and syncs 4 KiB in a preallocated file, which
 * shows the disk's limit for a single synchronous writer.
 *
 * Prints one JSON object: operations, seconds, CPU seconds of this process, and
 * the median and 99th percentile latency in microseconds.  If an operation
 * fails, prints a message and exits with status 1.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/resource.h>
#include <unistd.h>

#include "bench.h"
#include "load.h"

enum {
	DIRECTORIES = 64,
	CLIENTS_MAX = 1024,
	NAME_MAX_LEN = 64,
	FILE_BYTES = 16 << 20,
};

static const struct load_system *const systems[] = { &load_acached,
						     &load_etcd };
/* Indexed by enum load_what. */
static const char *const cases[] = { "make",   "create", "stat", "list",
				     "rename", "delete", "empty" };

static const struct load_system *sys;
static enum load_what what;
static uint64_t first, end, next; /* numbers of files */
static uint64_t began_ns, until_ns;
static uint64_t begun_ns[CLIENTS_MAX]; /* start of each client's operation */
static unsigned busy;                  /* clients with an operation in flight */
static bool connecting;                /* warm-up: operations are not timed */

static uint64_t *times; /* ns, of each operation */
static size_t n_times, capacity;

static void fail(const char *text, const char *why)
{
	fprintf(stderr, "load: %s: %s\n", text, why);
	exit(1);
}

static void add_time(uint64_t ns)
{
	if (n_times == capacity) {
		capacity = capacity ? 2 * capacity : 1 << 16;
		times = realloc(times, capacity * sizeof(*times));
		if (!times)
			fail("memory", strerror(errno));
	}
	times[n_times++] = ns;
}

static int by_value(const void *a, const void *b)
{
	uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

	return (x > y) - (x < y);
}

static double seconds(struct timeval t)
{
	return (double)t.tv_sec + (double)t.tv_usec / 1e6;
}

static void report(void)
{
	const double wall = (double)(bench_now_ns() - began_ns) / 1e9;
	struct rusage used;

	if (!n_times)
		fail("nothing was done", "no files, or no time");
	getrusage(RUSAGE_SELF, &used);
	qsort(times, n_times, sizeof(*times), by_value);
	printf("{\"operations\": %zu, \"seconds\": %.6f, \"cpu\": %.6f, "
	       "\"p50_us\": %.2f, \"p99_us\": %.2f}\n",
	       n_times, wall, seconds(used.ru_utime) + seconds(used.ru_stime),
	       (double)times[n_times / 2] / 1e3,
	       (double)times[n_times * 99 / 100] / 1e3);
}

/* Builds the path for file `number`.  `kind` is 'f' for the file, 'r' for its
 * name after the rename, or 'd' for its directory. */
static void name_of(char name[NAME_MAX_LEN], char kind, uint64_t number)
{
	int n = snprintf(name, NAME_MAX_LEN, "/bench-%02u",
			 (unsigned)(number % DIRECTORIES));

	if (kind != 'd')
		snprintf(name + n, NAME_MAX_LEN - (size_t)n, "/%c%010ju.bin",
			 kind, (uintmax_t)number);
}

static bool is_over(void)
{
	return next == end || bench_now_ns() >= until_ns;
}

static void begin(unsigned client)
{
	/* The kind of path that each operation takes; see name_of(). */
	static const char kinds[] = { 'd', 'f', 'f', 'd', 'f', 'r', 'd' };
	const bool anywhere = what == LOAD_STAT || what == LOAD_LIST;
	char path[NAME_MAX_LEN], to[NAME_MAX_LEN];
	const struct load_operation o = { what, path, to };
	uint64_t number = next;

	if (anywhere)
		number = first + bench_mix(n_times + busy) % (end - first);
	else
		next++;
	name_of(path, kinds[what], number);
	name_of(to, 'r', number);
	busy++;
	begun_ns[client] = bench_now_ns();
	sys->begin(client, &o);
}

void load_done(unsigned client, const char *error)
{
	if (error)
		fail(connecting ? "connect" : cases[what], error);
	busy--;
	if (connecting)
		return;
	add_time(bench_now_ns() - begun_ns[client]);
	if (!is_over())
		begin(client);
}

static void connect_all(unsigned clients)
{
	const struct load_operation o = { LOAD_LIST, "/", NULL };

	connecting = true;
	for (busy = 0; busy < clients; busy++)
		sys->begin(busy, &o);
	while (busy)
		sys->poll();
	connecting = false;
}

static void run(unsigned clients, uint64_t ms)
{
	connect_all(clients);
	began_ns = bench_now_ns();
	until_ns = began_ns + ms * 1000000;
	for (unsigned i = 0; i < clients && !is_over(); i++)
		begin(i);
	while (busy)
		sys->poll();
	report();
}

static void sync_alone(const char *path, uint64_t ms)
{
	static char bytes[1 << 20];
	int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);

	if (fd < 0)
		fail(path, strerror(errno));
	for (off_t at = 0; at < FILE_BYTES; at += sizeof(bytes))
		if (pwrite(fd, bytes, sizeof(bytes), at) != sizeof(bytes))
			fail(path, strerror(errno));
	if (fsync(fd))
		fail(path, strerror(errno));
	began_ns = bench_now_ns();
	while (bench_now_ns() < began_ns + ms * 1000000) {
		const off_t at = (off_t)(n_times * BENCH_PAGE % FILE_BYTES);
		uint64_t ns = bench_now_ns();

		if (pwrite(fd, bytes, BENCH_PAGE, at) != BENCH_PAGE ||
		    fdatasync(fd))
			fail(path, strerror(errno));
		add_time(bench_now_ns() - ns);
	}
	report();
	close(fd);
	unlink(path);
}

static uint64_t number_of(const char *word)
{
	return strtoull(word, NULL, 10);
}

static int usage(void)
{
	fputs("usage: load acached|etcd ADDRESSES KEY CASE CLIENTS MS FIRST "
	      "END\n       load fdatasync FILE MS\n",
	      stderr);
	return 2;
}

int main(int argc, char **argv)
{
	unsigned clients, i;

	if (argc == 4 && !strcmp(argv[1], "fdatasync")) {
		sync_alone(argv[2], number_of(argv[3]));
		return 0;
	}
	if (argc != 9)
		return usage();
	for (i = 0; i < sizeof(systems) / sizeof(*systems); i++)
		if (!strcmp(argv[1], systems[i]->name))
			sys = systems[i];
	for (i = 0; i < sizeof(cases) / sizeof(*cases); i++)
		if (!strcmp(argv[4], cases[i]))
			break;
	what = (enum load_what)i;
	clients = (unsigned)number_of(argv[5]);
	first = next = number_of(argv[7]);
	end = number_of(argv[8]);
	if (!sys || i == sizeof(cases) / sizeof(*cases) || !clients ||
	    clients > CLIENTS_MAX || first >= end)
		return usage();
	sys->open(argv[2], argv[3], clients);
	run(clients, number_of(argv[6]));
	sys->close();
	return 0;
}
