/*
 * bare_tls: a minimal TLS block server and its client, the baseline for the
 * benchmark `tls`.
 *
 *	bare_tls FILE NAME BLOCK DEPTH MILLISECONDS
 *
 * A child process answers each offset that it receives with pread() and
 * SSL_write(), on one blocking loopback connection.  The parent keeps DEPTH
 * random requests in flight, and verifies every page against the pattern for
 * the file NAME (bench.h).  The cipher is acached's.  The output is bare.c's.
 */
#include <arpa/inet.h>
#include <fcntl.h>
#include <inttypes.h>
#include <netinet/tcp.h>
#include <openssl/ssl.h>
#include <stdio.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "bench.h"
#include "security/credential.h"

static size_t block;
static uint64_t blocks;

static void must(bool ok, const char *what)
{
	if (ok)
		return;
	fprintf(stderr, "bare_tls: %s failed\n", what);
	exit(1);
}

static SSL *start_tls(int fd, bool server)
{
	static const uint8_t key[SECRET_KEY_LEN];
	static struct credential *credential;
	const int on = 1;
	SSL *ssl = NULL;

	must(!setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on)) &&
		     !credential_from_key(&credential, key, NULL, NULL, NULL) &&
		     !credential_start_tls(credential, server, &ssl, NULL) &&
		     SSL_set_fd(ssl, fd),
	     "starting TLS");
	SSL_set_read_ahead(ssl, 1);
	must(SSL_do_handshake(ssl) == 1, "the handshake");
	return ssl;
}

[[noreturn]] static void serve(int listener, int file)
{
	SSL *ssl = start_tls(accept(listener, NULL, NULL), true);
	char *buf = bench_buffer(block);
	off_t at;

	while (SSL_read(ssl, &at, sizeof(at)) == sizeof(at))
		must(pread(file, buf, block, at) == (ssize_t)block &&
			     SSL_write(ssl, buf, (int)block) == (int)block,
		     "sending");
	_exit(0);
}

static uint64_t offset_of(uint64_t request)
{
	return bench_mix(request) % blocks * block;
}

static void ask(SSL *ssl, uint64_t request)
{
	const off_t at = (off_t)offset_of(request);

	must(SSL_write(ssl, &at, sizeof(at)) == sizeof(at), "a request");
}

/* Returns the number of reads.  Each one in flight has its own buffer, as in
 * remote.c. */
static uint64_t read_until(SSL *ssl, uint64_t seed, size_t depth,
			   uint64_t end_ns)
{
	char *buffers = bench_buffer(depth * block);
	uint64_t asked = 0;
	size_t n;

	while (asked < depth)
		ask(ssl, asked++);
	for (uint64_t answered = 0; answered < asked; answered++) {
		char *buf = buffers + answered % depth * block;

		for (size_t got = 0; got < block; got += n)
			must(SSL_read_ex(ssl, buf + got, block - got, &n),
			     "a read");
		must(!bench_wrong(seed, buf, block, offset_of(answered)),
		     "verifying");
		if (bench_now_ns() < end_ns)
			ask(ssl, asked++);
	}
	free(buffers);
	return asked;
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
	uint64_t reads;
	pid_t child;
	int file, fd;
	SSL *ssl;

	must(argc == 6, "reading the arguments");
	file = open(argv[1], O_RDONLY);
	block = strtoul(argv[3], NULL, 10);
	must(file >= 0 && block, "reading the arguments");
	blocks = (uint64_t)lseek(file, 0, SEEK_END) / block;
	must(!bind(listener, (void *)&at, len) && !listen(listener, 1) &&
		     !getsockname(listener, (void *)&at, &len),
	     "listen");
	child = fork();
	must(child >= 0, "fork");
	if (child == 0)
		serve(listener, file);
	fd = socket(AF_INET, SOCK_STREAM, 0);
	must(!connect(fd, (const void *)&at, len), "connect");
	ssl = start_tls(fd, false);
	reads = read_until(ssl, bench_seed(argv[2]), strtoul(argv[4], NULL, 10),
			   start_ns + strtoull(argv[5], NULL, 10) * 1000000);
	SSL_free(ssl);
	close(fd); /* That ends the server. */
	must(wait4(child, NULL, 0, &used) == child, "wait");
	printf("{\"operations\": %" PRIu64 ", \"bytes\": %" PRIu64
	       ", \"seconds\": %f, \"cpu\": %f, \"server_cpu\": %f}\n",
	       reads, reads * block, (double)(bench_now_ns() - start_ns) / 1e9,
	       (double)clock() / CLOCKS_PER_SEC,
	       (double)(used.ru_utime.tv_sec + used.ru_stime.tv_sec) +
		       (double)(used.ru_utime.tv_usec + used.ru_stime.tv_usec) /
			       1e6);
	return 0;
}
