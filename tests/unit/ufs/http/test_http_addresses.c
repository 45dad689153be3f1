#include "lib/test.h"

#include <netdb.h>
#include <sched.h>
#include <stdatomic.h>

#include "runtime/network/resolver.h"
#include "ufs/http/http_addresses.h"

#define URL "https://storage.test:9000/key"

/* Address N is 127.0.0.N, and a set of addresses has bit N for it. */
enum { CURLS = 1 << 9, PORT = 9000 };

static struct loop loop;
static struct http_addresses *all;
static uint64_t time_ms;
static unsigned timeout_ms; /* of the last attempt */
static atomic_bool dns_hangs;
static atomic_uint dns; /* the name's addresses; 0: the lookup fails */

int getaddrinfo(const char *, const char *, const struct addrinfo *,
		struct addrinfo **res)
{
	static thread_local struct addrinfo list[8];
	static thread_local union ip_address at[8];

	while (dns_hangs)
		sched_yield();
	*res = NULL;
	for (unsigned i = 0; i < 8; i++) {
		at[i].v4.sin_family = AF_INET;
		at[i].v4.sin_addr.s_addr = htonl(0x7f000000 + i);
		list[i] = (struct addrinfo){ .ai_addr = &at[i].any,
					     .ai_next = *res };
		if (dns & 1u << i)
			*res = &list[i];
	}
	return *res ? 0 : EAI_AGAIN;
}

void freeaddrinfo(struct addrinfo *)
{
}

static uint64_t get_time(const struct loop *)
{
	return time_ms;
}

static void wake(struct loop *)
{
}

static int setup(void **)
{
	static const struct loop_ops ops = { .now_ms = get_time,
					     .clock_us = get_time,
					     .wake = wake };

	loop_init(&loop, &ops);
	all = http_addresses_new(&loop);
	return 0;
}

static int teardown(void **)
{
	http_addresses_free(all);
	loop_close(&loop);
	return 0;
}

static void start_lookup(unsigned addresses)
{
	dns_hangs = true;
	dns = addresses;
	time_ms += 1000;
	http_addresses_refresh(all, URL);
}

static void end_lookup(void)
{
	dns_hangs = false;
	while (!loop_has_posted(&loop))
		sched_yield();
}

static void look_up(unsigned addresses)
{
	start_lookup(addresses);
	end_lookup();
	loop_turn(&loop);
}

static unsigned attempt(struct http_dial *dial)
{
	union ip_address ip = { .v4 = { .sin_family = AF_INET,
					.sin_port = PORT,
					.sin_addr.s_addr =
						htonl(0x7f000009) } };

	timeout_ms = http_addresses_choose(all, URL, dial, &ip.any);
	assert_int_equal(ip.v4.sin_port, PORT);
	return 1u << (ntohl(ip.v4.sin_addr.s_addr) & 0xff);
}

static unsigned first_choices(void)
{
	unsigned set = 0;

	for (int i = 0; i < 8; i++)
		set |= attempt(&(struct http_dial){ 0 });
	return set;
}

static void only_the_current_answer_is_used(void **)
{
	look_up(0x0f);
	assert_int_equal(first_choices(), 0x0f);
	start_lookup(0xf0);
	assert_int_equal(first_choices(), CURLS);
	end_lookup();
	assert_int_equal(first_choices(), 0xf0);
	look_up(0);
	assert_int_equal(first_choices(), CURLS);
}

static void a_failed_address_is_avoided_for_a_while(void **)
{
	struct http_dial dial = { 0 };
	unsigned failed;

	look_up(0x0f);
	failed = attempt(&dial);
	assert_int_not_equal(attempt(&dial), failed);
	look_up(0xff);
	assert_int_equal(first_choices(), 0xff & ~failed);
	time_ms += 30000;
	assert_int_equal(first_choices(), 0xff);
}

static void all_addresses_are_tried_after_an_outage(void **)
{
	look_up(0x06);
	for (int i = 0; i < 2; i++) {
		struct http_dial dial = { 0 };
		const unsigned first = attempt(&dial);

		assert_int_equal(first | attempt(&dial), 0x06);
		http_addresses_fail(all, &dial);
	}
	assert_int_equal(first_choices(), 0x06);
}

static void a_slow_network_gets_longer_attempts(void **)
{
	struct http_dial dial = { 0 };

	look_up(0xff);
	for (int i = 0; i < 8; i++) {
		attempt(&dial);
		assert_true(timeout_ms <= 1000);
	}
	http_addresses_fail(all, &dial);
	attempt(&(struct http_dial){ 0 });
	assert_true(timeout_ms >= 2500);
}

static void freeing_leaves_no_task_on_the_loop(void **)
{
	start_lookup(0x0f);
	end_lookup();
	http_addresses_free(all);
	assert_false(loop_has_posted(&loop));
	all = http_addresses_new(&loop);
}

TEST_MAIN(TEST_WITH(only_the_current_answer_is_used),
	  TEST_WITH(a_failed_address_is_avoided_for_a_while),
	  TEST_WITH(all_addresses_are_tried_after_an_outage),
	  TEST_WITH(a_slow_network_gets_longer_attempts),
	  TEST_WITH(freeing_leaves_no_task_on_the_loop))
