/*
 * What relay.c and the S3 endpoint (s3/) share: a listening socket, and the
 * control file through which a benchmark sets the delays and reads the counts
 * (`Counted` in lib/world.py).
 */
#pragma once

#include <arpa/inet.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <unistd.h>

#include "bench.h"

enum { GET, HEAD, LIST, PUT, OTHER, KINDS };

/* How the S3 endpoint behaves beyond its constant latency.  0 turns a field
 * off.  A spread is the most that is added at random, for each request. */
struct model {
	uint64_t latency_spread_us;
	uint64_t listed_name_us; /* more latency for each name in a listing */
	uint64_t tail_every;     /* One response in so many is late, */
	uint64_t tail_us;        /* by this much. */
	uint64_t rate;           /* bytes per second of one connection */
	uint64_t rate_spread;
	uint64_t link; /* bytes per second of all bodies in both directions */
	uint64_t discards; /* Uploads are not kept, and read back as zeros. */
	uint64_t most_in_flight; /* Further requests get 503 SlowDown. */
	uint64_t sigma_ppm;      /* of a log-normal factor of the latency */
	uint64_t other_ppm;      /* This share of the responses has */
	uint64_t other_us;       /* this latency instead. */
};

struct control {
	uint64_t latency_us; /* may change at any time */
	struct {
		uint64_t requests;
		uint64_t bytes; /* in the bodies of the responses */
	} kinds[KINDS];

	/* Only the S3 endpoint has the rest. */
	struct model model; /* may change at any time */
	uint64_t in_flight; /* requests whose response is not complete */
	uint64_t uploaded;  /* bytes in the bodies of requests */
	/* The start of the first PUT with a body since this was set to 0, and
	 * the end of the last one. */
	uint64_t first_upload_ns;
	uint64_t last_upload_ns;
};

[[noreturn]] static inline void fail(const char *what)
{
	perror(what);
	exit(1);
}

static inline struct control *control_map(const char *path)
{
	int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
	void *page;

	if (fd < 0 || ftruncate(fd, BENCH_PAGE))
		fail(path);
	page = mmap(NULL, BENCH_PAGE, PROT_READ | PROT_WRITE, MAP_SHARED, fd,
		    0);
	if (page == MAP_FAILED)
		fail(path);
	close(fd);
	return page;
}

/* Listens on a free port of 127.0.0.1, and prints that port. */
static inline int listen_on_loopback(void)
{
	struct sockaddr_in a = { .sin_family = AF_INET };
	socklen_t size = sizeof(a);
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);

	a.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
	if (fd < 0 || bind(fd, (struct sockaddr *)&a, sizeof(a)) ||
	    listen(fd, 4096) || getsockname(fd, (struct sockaddr *)&a, &size))
		fail("listen");
	printf("%d\n", ntohs(a.sin_port));
	fflush(stdout);
	return fd;
}
