/*
 * bare: a minimal block server and its client, the baseline for the benchmark
 * `serving`.
 *
 *	bare FILE NAME BLOCK CONNECTIONS DEPTH MILLISECONDS
 *
 * A child process keeps FILE open and runs one epoll loop on loopback.  A
 * request is an offset; the reply is that offset followed by the block, sent
 * with sendfile.  The server does no lookups and no checks.  The parent keeps
 * DEPTH random requests in flight on each connection, and verifies every page
 * against the pattern for the file NAME (bench.h).  It prints one JSON object
 * like reader.c, plus the child's CPU time as `server_cpu`.
 */
#include <arpa/inet.h>
#include <fcntl.h>
#include <inttypes.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <sys/sendfile.h>
#include <sys/wait.h>
#include <unistd.h>

#include "bench.h"

enum { MOST = 64 }; /* limit on connections, and on requests per connection */

static size_t block, connections, depth;
static uint64_t blocks, asked, answered;

static void must(bool ok, const char *what)
{
	if (ok)
		return;
	fprintf(stderr, "bare: %s failed\n", what);
	exit(1);
}

static void add_socket(int poller, int fd)
{
	struct epoll_event e = { .events = EPOLLIN, .data.fd = fd };
	const int on = 1;

	must(!setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on)) &&
		     !epoll_ctl(poller, EPOLL_CTL_ADD, fd, &e),
	     "a connection");
}

/* Blocking sockets are cheapest, and safe because the client keeps reading. */
[[noreturn]] static void serve(int listener, int file)
{
	const int poller = epoll_create1(0);
	struct epoll_event ready[MOST];
	off_t at[MOST];

	for (size_t i = 0; i < connections; i++)
		add_socket(poller, accept(listener, NULL, NULL));
	for (;;) {
		const int n = epoll_wait(poller, ready, MOST, -1);

		for (int i = 0; i < n; i++) {
			const int fd = ready[i].data.fd;
			const ssize_t got = recv(fd, at, sizeof(at), 0);

			if (got <= 0)
				_exit(0);
			must((size_t)got % sizeof(*at) == 0, "recv");
			for (size_t k = 0; k < (size_t)got / sizeof(*at); k++)
				must(send(fd, &at[k], sizeof(*at), MSG_MORE) ==
						     sizeof(*at) &&
					     sendfile(fd, file, &at[k],
						      block) == (ssize_t)block,
				     "send");
		}
	}
}

static void ask(int fd, size_t n)
{
	off_t at[MOST] = { 0 };

	for (size_t i = 0; i < n; i++)
		at[i] = (off_t)(bench_mix(asked++) % blocks * block);
	must(send(fd, at, n * sizeof(*at), 0) > 0, "send");
}

/* Receives the replies that have started to arrive, and returns their number.
 * Each request in flight has its own buffer, as in remote.c. */
static size_t take(int fd, char *buffers, uint64_t seed)
{
	size_t n = 0;
	ssize_t got;
	uint64_t at;

	for (; (got = recv(fd, &at, sizeof(at), MSG_DONTWAIT)) > 0; n++) {
		char *buf = buffers +
			    (answered + n) % (connections * depth) * block;

		if ((size_t)got < sizeof(at))
			recv(fd, (char *)&at + got, sizeof(at) - (size_t)got,
			     MSG_WAITALL);
		must(recv(fd, buf, block, MSG_WAITALL) == (ssize_t)block &&
			     !bench_wrong(seed, buf, block, at),
		     "a read");
	}
	must(got < 0, "the server");
	answered += n;
	return n;
}

static void read_until(const struct sockaddr_in *server, uint64_t seed,
		       uint64_t end_ns)
{
	const int poller = epoll_create1(0);
	char *buffers = bench_buffer(connections * depth * block);
	struct epoll_event ready;
	int fd = -1;

	for (size_t i = 0; i < connections; i++) {
		fd = socket(AF_INET, SOCK_STREAM, 0);
		must(!connect(fd, (const void *)server, sizeof(*server)),
		     "connect");
		add_socket(poller, fd);
		ask(fd, depth);
	}
	while (answered < asked) {
		if (epoll_wait(poller, &ready, 1, -1) != 1)
			continue;
		const size_t n = take(ready.data.fd, buffers, seed);

		if (n && bench_now_ns() < end_ns)
			ask(ready.data.fd, n);
	}
	close(fd); /* That ends the server. */
	free(buffers);
}

int main(int argc, char **argv)
{
	struct sockaddr_in at = {
		.sin_family = AF_INET,
		.sin_addr.s_addr = htonl(INADDR_LOOPBACK),
	};
	const int listener = socket(AF_INET, SOCK_STREAM, 0);
	const uint64_t start_ns = bench_now_ns();
	socklen_t len = sizeof(at);
	struct rusage used;
	pid_t child;
	int file;

	must(argc == 7, "reading the arguments");
	file = open(argv[1], O_RDONLY);
	block = strtoul(argv[3], NULL, 10);
	connections = strtoul(argv[4], NULL, 10);
	depth = strtoul(argv[5], NULL, 10);
	must(file >= 0 && block && connections <= MOST && depth <= MOST,
	     "reading the arguments");
	blocks = (uint64_t)lseek(file, 0, SEEK_END) / block;
	must(!bind(listener, (void *)&at, len) && !listen(listener, MOST) &&
		     !getsockname(listener, (void *)&at, &len),
	     "listen");
	child = fork();
	must(child >= 0, "fork");
	if (child == 0)
		serve(listener, file);
	read_until(&at, bench_seed(argv[2]),
		   start_ns + strtoull(argv[6], NULL, 10) * 1000000);
	must(wait4(child, NULL, 0, &used) == child, "wait");
	printf("{\"operations\": %" PRIu64 ", \"bytes\": %" PRIu64
	       ", \"seconds\": %f, \"cpu\": %f, \"server_cpu\": %f}\n",
	       answered, answered * block,
	       (double)(bench_now_ns() - start_ns) / 1e9,
	       (double)clock() / CLOCKS_PER_SEC,
	       (double)(used.ru_utime.tv_sec + used.ru_stime.tv_sec) +
		       (double)(used.ru_utime.tv_usec + used.ru_stime.tv_usec) /
			       1e6);
	return 0;
}
