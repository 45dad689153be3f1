/*
 * remote: a benchmark client that reads like a remote host, through src/client
 * over TCP and without short-circuit reads.
 *
 *	remote MASTER KEY-FILE LIST BLOCK CLIENTS DEPTH MILLISECONDS check|drop
 *
 * LIST has one path per line, relative to the root.  Each client keeps DEPTH
 * reads of random blocks of random files in flight.  With `check`, every page
 * is verified (bench.h).  With `drop`, the kernel discards the bytes without
 * copying them, which leaves the CPUs to the worker; that needs
 * worker.encrypt-contents=off.  Prints one JSON object like reader.c.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/socket.h>

#include "base/mem.h"
#include "bench.h"
#include "client/operations.h"
#include "rpc/transport.h"
#include "runtime/loop/loop_uv.h"
#include "security/credential.h"

struct file {
	uint64_t id, length, seed;
};

struct slot {
	struct client_read read;
	struct client *client;
	const struct file *file;
};

static struct loop *loop;
static struct file *files;
static size_t n_files, block, n_slots, waiting;
static char *buffers;
static bool drops;
static uint64_t end_ns, begun, bytes;

ssize_t __real_socket_receive(int sock, bool local, void *to, size_t len,
			      int *fd);
ssize_t __wrap_socket_receive(int sock, bool local, void *to, size_t len,
			      int *fd);

ssize_t __wrap_socket_receive(int sock, bool local, void *to, size_t len,
			      int *fd)
{
	if (!drops || (uintptr_t)to - (uintptr_t)buffers >= n_slots * block)
		return __real_socket_receive(sock, local, to, len, fd);
	*fd = -1;
	return recv(sock, to, len, MSG_TRUNC);
}

void __real_read_request_encode(const struct read_request *req,
				msgpack_packer *out);
void __wrap_read_request_encode(const struct read_request *req,
				msgpack_packer *out);

/* A client that discards the bytes lets the worker verify the checksums. */
void __wrap_read_request_encode(const struct read_request *req,
				msgpack_packer *out)
{
	struct read_request own = *req;

	own.checks &= !drops;
	__real_read_request_encode(&own, out);
}

[[noreturn]] static void die(const char *why)
{
	fprintf(stderr, "remote: %s\n", why);
	exit(1);
}

static void on_stat(struct cluster_call *call, int code, const void *reply)
{
	const struct stat_reply *r = reply;

	if (code)
		die(call->err.msg);
	files[n_files].id = r->attr.id;
	files[n_files++].length = r->attr.length;
	loop_uv_stop(loop);
}

static void find_files(struct client *c, const char *list)
{
	FILE *names = fopen(list, "re");
	struct cluster_call call;
	char path[512] = "/";

	if (!names)
		die(strerror(errno));
	while (fgets(path + 1, sizeof(path) - 1, names)) {
		path[strcspn(path, "\n")] = '\0';
		files = mem_resize(files, n_files + 1, sizeof(*files));
		files[n_files].seed = bench_seed(path + 1);
		client_run(c, &call, client_stat(path, false), on_stat);
		loop_uv_run(loop);
	}
	fclose(names);
	if (!n_files)
		die("the list is empty");
}

static void on_read(struct client_read *read, ssize_t n);

static void begin_read(struct slot *s)
{
	const uint64_t draw = bench_mix(begun++);

	s->file = &files[draw % n_files];
	s->read.id = s->file->id;
	s->read.length = s->file->length;
	s->read.offset = bench_mix(draw) % (s->file->length / block) * block;
	s->read.len = block;
	client_read(s->client, &s->read, on_read);
}

static void on_read(struct client_read *read, ssize_t n)
{
	struct slot *s = container_of(read, struct slot, read);

	if (n != (ssize_t)block)
		die(n < 0 ? read->err.msg : "a read is short");
	if (!drops &&
	    bench_wrong(s->file->seed, read->buf, block, read->offset))
		die("a page is wrong");
	bytes += block;
	if (bench_now_ns() < end_ns)
		begin_read(s);
	else if (--waiting == 0)
		loop_uv_stop(loop);
}

int main(int argc, char **argv)
{
	static uint8_t key[SECRET_KEY_LEN];
	static struct slot *slots;
	const char *masters[2] = { NULL };
	struct client_options options = {
		.masters = masters,
		.identity = { .role = RPC_CLIENT, .key = key },
		.host = "another host",
	};
	uint64_t start_ns;
	struct err err;
	size_t depth;
	clock_t cpu;

	if (argc != 9)
		die("see remote.c for the arguments");
	masters[0] = argv[1];
	if (secret_key_load(key, argv[2], false, &err) ||
	    credential_from_key(&options.identity.credential, key, NULL, NULL,
				&err))
		die(err.msg);
	block = strtoul(argv[4], NULL, 10);
	depth = strtoul(argv[6], NULL, 10);
	waiting = n_slots = strtoul(argv[5], NULL, 10) * depth;
	drops = strcmp(argv[8], "drop") == 0;
	loop = loop_uv_new();
	transport_real_init(loop);
	slots = mem_array(n_slots, sizeof(*slots));
	buffers = bench_buffer(n_slots * block);
	for (size_t i = 0; i < n_slots; i++) {
		slots[i].client = i % depth ? slots[i - 1].client
					    : client_new(loop, &options);
		slots[i].read.buf = buffers + i * block;
	}
	find_files(slots[0].client, argv[3]);
	cpu = clock();
	start_ns = bench_now_ns();
	end_ns = start_ns + strtoull(argv[7], NULL, 10) * 1000000;
	for (size_t i = 0; i < n_slots; i++)
		begin_read(&slots[i]);
	loop_uv_run(loop);
	printf("{\"operations\": %" PRIu64 ", \"bytes\": %" PRIu64
	       ", \"seconds\": %f, \"cpu\": %f}\n",
	       begun, bytes, (double)(bench_now_ns() - start_ns) / 1e9,
	       (double)(clock() - cpu) / CLOCKS_PER_SEC);
	return 0;
}
