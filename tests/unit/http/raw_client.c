/* A minimal blocking HTTP client for the server's tests; see raw_client.h. */

#include "raw_client.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/socket.h>
#include <unistd.h>

static char pattern[2 * RAW_PERIOD];
static uint16_t port;

void raw_init(const char *address)
{
	unsigned i, x = 1;

	port = (uint16_t)atoi(strrchr(address, ':') + 1);
	for (i = 0; i < RAW_PERIOD; i++) {
		x = x * 1103515245 + 12345;
		pattern[i] = pattern[i + RAW_PERIOD] = (char)(x >> 16);
	}
}

const char *raw_pattern(uint64_t at)
{
	return pattern + at % RAW_PERIOD;
}

bool raw_matches_pattern(uint64_t at, const char *data, size_t len)
{
	while (len) {
		size_t n = len < RAW_PERIOD ? len : RAW_PERIOD;

		if (memcmp(data, raw_pattern(at), n) != 0)
			return false;
		at += n;
		data += n;
		len -= n;
	}
	return true;
}

/* The socket has no timeout: a call with one fails with EINTR after the thread
 * was stopped.  The tests have their own watchdog. */
static int dial(void)
{
	struct sockaddr_in sa = { .sin_family = AF_INET };
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

	sa.sin_port = htons(port);
	sa.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
	if (fd < 0 || connect(fd, (struct sockaddr *)&sa, sizeof(sa)))
		abort();
	return fd;
}

void raw_send(FILE *c, const char *data, size_t len)
{
	ssize_t n;

	while (len && (n = write(fileno(c), data, len)) > 0) {
		data += n;
		len -= (size_t)n;
	}
}

void raw_send_text(FILE *c, const char *text)
{
	raw_send(c, text, strlen(text));
}

FILE *raw_request(const char *request)
{
	FILE *c = fdopen(dial(), "r+e");

	if (!c)
		abort();
	raw_send_text(c, request);
	return c;
}

bool raw_read_body(FILE *c, struct raw_reply *r, uint64_t from, uint64_t len)
{
	char buf[32 << 10];

	while (len) {
		size_t want = len < sizeof(buf) ? (size_t)len : sizeof(buf);
		size_t n = fread(buf, 1, want, c);

		if (!r->len)
			memcpy(r->start, buf,
			       n < sizeof(r->start) ? n : sizeof(r->start) - 1);
		r->right =
			r->right && raw_matches_pattern(from + r->len, buf, n);
		r->len += n;
		len -= n;
		if (n < want)
			return false;
	}
	return true;
}

struct raw_reply raw_read_reply(FILE *c, uint64_t from, bool has_body)
{
	struct raw_reply r = { .right = true };
	uint64_t len = UINT64_MAX;
	bool chunked = false;
	char line[256];

	if (!fgets(line, sizeof(line), c))
		return r;
	r.status = atoi(line + strlen("HTTP/1.1 "));
	while (fgets(line, sizeof(line), c) && strcmp(line, "\r\n") != 0) {
		strncat(r.head, line, sizeof(r.head) - strlen(r.head) - 1);
		if (strncasecmp(line, "Content-Length:", 15) == 0)
			len = strtoull(line + 15, NULL, 10);
		chunked |=
			strcasecmp(line, "Transfer-Encoding: chunked\r\n") == 0;
	}
	if (!has_body || r.status == 204)
		return r;
	if (!chunked) {
		r.whole = raw_read_body(c, &r, from, len);
		if (len == UINT64_MAX)
			r.whole = !ferror(c);
		return r;
	}
	while (fgets(line, sizeof(line), c)) {
		len = strtoull(line, NULL, 16);
		if (!raw_read_body(c, &r, from, len) ||
		    !fgets(line, sizeof(line), c))
			break;
		if (!len) {
			r.whole = true;
			break;
		}
	}
	return r;
}

struct raw_reply raw_get(const char *request, uint64_t from)
{
	FILE *c = raw_request(request);
	struct raw_reply r = raw_read_reply(c, from, true);

	fclose(c);
	return r;
}
