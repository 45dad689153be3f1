/*
 * Fuzzes the requests of the WebHDFS gateway, the S3 gateway and the web UI.
 * They arrive through the real HTTP server on loopback, and are served by a
 * simulated cluster without workers.  Every request must end, and no cookie,
 * token or Authorization header that the fuzzer invents may be accepted.
 *
 * The first byte selects the service: H (WebHDFS), S (S3) or W (web UI).  After
 * it come the lines "METHOD TARGET" and "HEADER: VALUE", an empty line, and the
 * body.  Valid credentials are added, unless the letter is in lower case.
 */

#include <arpa/inet.h>
#include <assert.h>
#include <ctype.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "lib/sim_quorum.h"

#include "api/files/files.h"
#include "api/request/attempts.h"
#include "api/request/users.h"
#include "codec/text.h"
#include "fuzz/fuzz.h"
#include "fuzz/scratch.h"
#include "lib/sim.h"
#include "runtime/loop/loop_uv.h"
#include "runtime/report/log.h"
#include "runtime/secrets/secret.h"

#define SECRET "0123456789abcdef"
#define BASIC  "Ym9iOjAxMjM0NTY3ODlhYmNkZWY=" /* "bob:" SECRET */

enum { TURNS = 40, LAST_TURNS = 100000 };

static const uint8_t key[SECRET_KEY_LEN] = "the key of the cluster";

static struct listener {
	char letter;
	const struct api_service *service;
	struct http *http;
	void *state;
} listeners[] = { { .letter = 'H', .service = &webhdfs_service },
		  { .letter = 'S', .service = &s3_service },
		  { .letter = 'W', .service = &web_service } };

static struct fixture {
	struct loop *http_loop;
	struct sim_net *net;
	struct sim_quorum masters;
	struct config config;
	struct role_env env;
	struct rpc_identity identity;
	struct api api;
	struct task wake;
	bool wake_posted, call_done;
} f;

/* fuzz_s3_request.c covers signatures.  Here every signature is correct. */
bool __wrap_s3_signature_verify(void);

bool __wrap_s3_signature_verify(void)
{
	return true;
}

/* ---- the cluster ---- */

static void on_reply(struct cluster_call *, int, const void *)
{
	f.call_done = true;
}

static void command(struct client_operation operation)
{
	struct cluster_call call = { 0 };

	f.call_done = false;
	client_run(f.api.client, &call, operation, on_reply);
	while (!f.call_done)
		sim_run(f.api.loop, 1);
}

static void add_user(void)
{
	uint8_t purpose[SECRET_KEY_LEN], sealed[16 + SECRET_OVERHEAD];
	const struct user_info bob = { .name = { "bob", 3 },
				       .rights = USER_ALL_RIGHTS,
				       .access_key = { "BOBSKEY", 7 },
				       .sealed = { sealed, sizeof(sealed) } };

	secret_derive(key, USER_SEAL_PURPOSE, purpose);
	secret_seal(purpose, "bob", SECRET, strlen(SECRET), sealed);
	command(client_set_user(USER_ADD,
				USER_GIVEN_UID | USER_GIVEN_GID |
					USER_GIVEN_RIGHTS | USER_GIVEN_KEYS,
				&bob));
}

/* Creates the entries that the seeds use, unless they exist. */
static void make_files(void)
{
	command(client_create(&(struct client_create){
		.at = { 1, "dir" }, .mode = S_IFDIR | 0755 }));
	command(client_create(&(struct client_create){
		.at = { 1, "dir/f" }, .mode = S_IFREG | 0644 }));
}

static void on_request(void *owner, struct http_exchange *ex)
{
	const struct listener *l = owner;

	l->service->serve(l->state, ex);
}

static void start_listener(struct listener *l)
{
	const struct http_route routes[] = {
		{ l->service->route, on_request, l }, { 0 }
	};
	struct err err;

	if (http_start(&l->http, f.http_loop, "127.0.0.1:0", routes, &err))
		abort();
	l->state = l->service->open(&f.api, l->http, &err);
	assert(l->state);
}

static void start(void)
{
	static const char *const sets[] = { "api.webhdfs-auth=secret", NULL };
	static const char *masters[2];
	struct client_options o = { .masters = masters, .wait_ms = 100 };
	struct err err;

	if (f.net)
		return;
	signal(SIGPIPE, SIG_IGN);
	log_set_level(LOG_LEVEL_NONE);
	if (config_load(&f.config, "/dev/null", sets, &err) ||
	    workpool_new(&f.api.pool, "disk", 0))
		abort();
	f.http_loop = loop_uv_new();
	f.api.loop = sim_new();
	f.net = sim_net_new(1);
	sim_net_join(f.net, f.api.loop);
	sim_quorum_init(&f.masters, 1, f.api.loop, f.net, key);
	masters[0] = mem_str(sim_address(1));
	f.env = (struct role_env){ .config = &f.config,
				   .state_dir = scratch_dir(),
				   .dir = scratch_dir(),
				   .masters = masters };
	f.identity = (struct rpc_identity){ .role = RPC_CLIENT, .key = key };
	o.identity = f.identity;
	f.api.env = &f.env;
	f.api.identity = &f.identity;
	f.api.client = client_new(f.api.loop, &o);
	add_user();
	make_files();
	f.api.attempts = attempts_new(1);
	f.api.users = users_new(&f.api);
	f.api.files = files_new(&f.api);
	for (size_t i = 0; i < ARRAY_SIZE(listeners); i++)
		start_listener(&listeners[i]);
}

/* ---- one request ---- */

static void add_credentials(struct text *out, char letter)
{
	const time_t now = time(NULL);
	char date[20];

	strftime(date, sizeof(date), "%Y%m%dT%H%M%SZ", gmtime(&now));
	if (letter == 'S')
		text_addf(out,
			  "x-amz-date: %s\r\nx-amz-content-sha256: "
			  "UNSIGNED-PAYLOAD\r\nAuthorization: AWS4-HMAC-SHA256 "
			  "Credential=BOBSKEY/%.8s/r/s3/aws4_request, "
			  "SignedHeaders=host;x-amz-acl;x-amz-content-sha256;"
			  "x-amz-copy-source;x-amz-date;x-amz-meta-a;"
			  "x-amz-tagging, Signature=%064d\r\n",
			  date, date, 0);
	else if (isupper(letter))
		text_add(out, "Authorization: Basic " BASIC "\r\n");
}

static void build_request(struct text *out, const char *input, size_t size)
{
	const char *end = input + size, *at = input + 1, *line_end;

	for (bool first = true; at < end; first = false) {
		line_end = memchr(at, '\n', (size_t)(end - at)) ?: end;
		if (line_end == at) {
			at++;
			break;
		}
		text_addn(out, at, (size_t)(line_end - at));
		text_add(out, first ? " HTTP/1.1\r\n" : "\r\n");
		at = line_end + (line_end < end);
	}
	add_credentials(out, input[0]);
	text_addf(out,
		  "Host: localhost\r\nConnection: close\r\n"
		  "Content-Length: %td\r\n\r\n",
		  end - at);
	text_addn(out, at, (size_t)(end - at));
}

/* Each connection has a loopback address of its own, so that the failed logins
 * of earlier inputs do not throttle it. */
static int connect_to(const struct listener *l)
{
	static uint32_t n;
	const struct linger reset = { .l_onoff = 1 };
	const char *port = strrchr(http_address(l->http), ':') + 1;
	const struct sockaddr_in from = {
		.sin_family = AF_INET,
		.sin_addr.s_addr = htonl(INADDR_LOOPBACK + n++ % 0xfffff),
	};
	const struct sockaddr_in to = {
		.sin_family = AF_INET,
		.sin_port = htons((uint16_t)strtoul(port, NULL, 10)),
		.sin_addr.s_addr = htonl(INADDR_LOOPBACK),
	};
	const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

	if (setsockopt(fd, SOL_SOCKET, SO_LINGER, &reset, sizeof(reset)) ||
	    bind(fd, (const struct sockaddr *)&from, sizeof(from)) ||
	    connect(fd, (const struct sockaddr *)&to, sizeof(to)))
		abort();
	return fd;
}

static void on_wake(struct task *)
{
	f.wake_posted = false;
}

/* Runs both loops.  The posted task keeps the real one from waiting. */
static void turn(uint64_t ms)
{
	f.wake_posted = true;
	loop_post(f.http_loop, &f.wake, on_wake);
	while (f.wake_posted)
		loop_uv_run_once(f.http_loop);
	sim_run(f.api.loop, ms);
}

/* Returns the status, or 0 if there was no response within `turns`. */
static unsigned exchange(const struct listener *l, const char *input,
			 size_t size, unsigned turns)
{
	const int fd = connect_to(l);
	struct text request = { 0 };
	char buf[16 << 10];
	unsigned status = 0;
	ssize_t n = -1;

	build_request(&request, input, size);
	send(fd, request.at, request.len, MSG_DONTWAIT);
	text_close(&request);
	for (unsigned i = 0; n != 0 && i < turns; i++) {
		turn(i < TURNS / 2 ? 1 : 20);
		n = recv(fd, buf, sizeof(buf) - 1, MSG_DONTWAIT);
		buf[n > 0 ? n : 0] = '\0';
		if (!status && strncmp(buf, "HTTP/1.", 7) == 0 && n > 9)
			status = (unsigned)strtoul(buf + 9, NULL, 10);
	}
	close(fd);
	turn(0);
	for (unsigned i = 0; f.api.active_requests; i++) {
		assert(i < LAST_TURNS);
		turn(100);
	}
	return status;
}

static unsigned try_request(const char *input, size_t size, unsigned turns)
{
	start();
	for (size_t i = 0; size && i < ARRAY_SIZE(listeners); i++)
		if (listeners[i].letter == toupper((unsigned char)input[0]))
			return exchange(&listeners[i], input, size, turns);
	return 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static unsigned n;
	const unsigned status = try_request((const char *)data, size, TURNS);

	if (size && data[0] == 'h')
		assert(status < 200 || status >= 400);
	if (++n % 64 == 0)
		make_files();
	return 0;
}

/* ---- seeds ---- */

#define HDFS "/webhdfs/v1/dir"

static const struct {
	const char *name;
	unsigned status;
	const char *input;
} seeds[] = {
	{ "cookie", 401,
	  "hGET " HDFS "?op=OPEN\nCookie: a=b; "
	  "hadoop.auth=\"u=bob&p=bob&t=secret&e=9999999999999&s=AA\"" },
	{ "token", 403,
	  "hGET " HDFS
	  "?op=OPEN&delegation=CwADYm9iAAABAgEAIAAAAAAAAAAAAAAAAAAA"
	  "AAAAAAAAAAAAAAAAAAAAAAAAAAA" },
	{ "basic", 401, "hOPTIONS " HDFS "\nAuthorization: Basic Ym9iOng=" },
	{ "list", 200, "HGET " HDFS "?op=LISTSTATUS_BATCH&startAfter=a" },
	{ "open", 200,
	  "HGET " HDFS "/f?op=OPEN&offset=0&length=1&noredirect=true" },
	{ "mkdirs", 200, "HPUT " HDFS "/%C3%A9?op=MKDIRS&permission=750" },
	{ "rename", 200, "HPUT " HDFS "/f?op=RENAME&destination=/dir/g" },
	{ "acl", 200,
	  "HPUT " HDFS "?op=MODIFYACLENTRIES&aclspec=default:user:7:r-x" },
	{ "xattr", 200,
	  "HPUT " HDFS "?op=SETXATTR&xattr.name=user.a&xattr.value=0x61"
	  "&flag=CREATE,REPLACE" },
	{ "times", 200, "HPUT " HDFS "?op=SETTIMES&modificationtime=1" },
	{ "page", 200, "WGET /files?path=/dir&limit=9&after=a" },
	{ "form", 403, "WPOST /do/pin\n\npath=%2Fdir&token=00" },
	{ "json", 200,
	  "WPOST /api/v1/unpin\nContent-Type: application/json\n\n"
	  "{\"path\":\"/dir\"}" },
	{ "s3-list", 200, "SGET /dir?list-type=2&delimiter=/&max-keys=1" },
	{ "s3-delete", 200,
	  "SPOST "
	  "/dir?delete\n\n<Delete><Object><Key>x</Key></Object></Delete>" },
	{ "s3-tags", 200,
	  "SPUT /dir/f?tagging\n\n<Tagging><TagSet><Tag><Key>a</Key>"
	  "<Value>b</Value></Tag></TagSet></Tagging>" },
};

void fuzz_seeds(fuzz_seed_fn give)
{
	unsigned status;

	/* Shows that each seed reaches the code that it is meant for. */
	start();
	for (size_t i = 0; i < ARRAY_SIZE(seeds); i++) {
		make_files();
		status = try_request(seeds[i].input, strlen(seeds[i].input),
				     LAST_TURNS);
		if (status != seeds[i].status) {
			fprintf(stderr, "%s: status %u\n", seeds[i].name,
				status);
			abort();
		}
	}
	for (size_t i = 0; i < ARRAY_SIZE(seeds); i++)
		give(seeds[i].name, (const uint8_t *)seeds[i].input,
		     strlen(seeds[i].input));
}
