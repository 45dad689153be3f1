/* Tests what a worker lets clients and users do. */

#include "tickets_fixture.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "serve_fixture.h"

#define SIZE  (10 * KIB)
#define DRAFT UINT64_C(0x123456789abcdef1)

#define SHOWS(...)                                              \
	((schema_u64_array){ (const uint64_t[]){ __VA_ARGS__ }, \
			     sizeof((uint64_t[]){ __VA_ARGS__ }) / 8 })

static int read_with(uint64_t id, uint64_t ticket)
{
	const struct read_request req = { .id = id, .tickets = SHOWS(ticket) };
	struct read_reply reply;

	return CALL(read, &req, &reply);
}

static struct draft_write_request first_write(const struct principal *p,
					      uint64_t draft, uint64_t ino)
{
	static uint64_t tickets[2];

	tickets[0] = ticket_for(p, TICKET_WRITE, ino);
	return (struct draft_write_request){ .draft = draft,
					     .ino = ino,
					     .first = 1,
					     .seal = true,
					     .tickets = { tickets, 1 } };
}

static void a_ticket_is_for_one_file_and_right(void **)
{
	put_file(1, SIZE);
	assert_int_equal(read_with(1, ticket_for(&alice, TICKET_READ, 1)), 0);
	assert_int_equal(read_with(1, 0), ERR_NO_TICKET);
	assert_int_equal(read_with(1, ticket_for(&alice, TICKET_READ, 2)),
			 ERR_NO_TICKET);
	assert_int_equal(read_with(1, ticket_for(&alice, TICKET_WRITE, 1)),
			 ERR_NO_TICKET);
}

static void a_ticket_is_for_one_principal(void **)
{
	const uint64_t ticket = ticket_for(&alice, TICKET_READ, 1);
	struct principal others[10], renewed = alice;
	const schema_bytes path = { "/a", 2 };
	const uint32_t group = 7;

	for (size_t i = 0; i < ARRAY_SIZE(others); i++)
		others[i] = alice;
	others[0].role = PRINCIPAL_USER;
	others[1].identity++;
	others[2].token++;
	others[3].paths = (schema_bytes_array){ &path, 1 };
	others[4].read_only = true;
	others[5].has_uid = false;
	others[6].uid++;
	others[7].gid++;
	others[8].groups = (schema_u32_array){ &group, 1 };
	others[9].user++;
	for (size_t i = 0; i < ARRAY_SIZE(others); i++) {
		act_as(&others[i]);
		assert_int_equal(read_with(1, ticket), ERR_NO_TICKET);
	}
	renewed.users_change++;
	act_as(&renewed);
	assert_int_equal(read_with(1, ticket), 0);
	act_as(&alice);
	f.cluster[1] = 1; /* restored from a backup */
	assert_int_not_equal(ticket_for(&alice, TICKET_READ, 1), ticket);
}

static void without_a_ticket_nothing_is_shown(void **)
{
	struct fetch_ahead_reply ahead;
	struct explain_reply explained;
	struct open_reply opened;

	put_file(1, SIZE); /* and there is no file 2 */
	for (uint64_t id = 1; id <= 2; id++) {
		const struct fetch_ahead_request fetch = { .id = id,
							   .len = SIZE };

		assert_int_equal(
			CALL(open, &(struct open_request){ .id = id }, &opened),
			ERR_NO_TICKET);
		assert_int_equal(CALL(explain,
				      &(struct explain_request){ .id = id },
				      &explained),
				 ERR_NO_TICKET);
		assert_int_equal(CALL(fetch_ahead, &fetch, &ahead),
				 ERR_NO_TICKET);
		assert_int_equal(read_file(id), ERR_NO_TICKET);
	}
	assert_int_equal(f.files_asked, 0);
}

static void an_empty_request_does_nothing(void **)
{
	static const uint64_t request[256];
	uint64_t reply[256];
	int code;

	for (unsigned i = 0; i < rpc_n_worker_methods; i++) {
		const struct rpc_method *m = &rpc_worker_methods[i];

		if (!m->name || i == WORKER_CALL_known_set ||
		    i == WORKER_CALL_release || i == WORKER_CALL_stale ||
		    i == WORKER_CALL_draft_use)
			continue;
		code = call_worker(0, m, request, reply, m->reply_size);
		if (i == WORKER_CALL_draft_read || i == WORKER_CALL_draft_edits)
			assert_int_equal(code, -ENODATA);
		else if (code != ERR_NO_TICKET && code != -EACCES)
			fail_msg("%s has returned %d", m->name, code);
	}
}

static void a_client_cannot_act_as_a_worker(void **)
{
	const uint64_t ticket = ticket_for(&alice, TICKET_READ, 1);
	const struct read_request chain = { .id = 1,
					    .asker = 2,
					    .tickets = SHOWS(ticket) };
	const struct read_request copy = { .id = 1,
					   .copy_for = 2,
					   .tickets = SHOWS(ticket) };
	const struct read_request sent = { .id = 1,
					   .sent = true,
					   .tickets = SHOWS(ticket) };
	const struct fetch_ahead_request stream = { .id = 1,
						    .window = MIB,
						    .tickets = SHOWS(ticket) };
	struct fetch_ahead_reply ahead;
	struct read_reply reply;

	assert_int_equal(CALL(read, &chain, &reply), -EACCES);
	assert_int_equal(CALL(read, &copy, &reply), -EACCES);
	assert_int_equal(CALL(read, &sent, &reply), -EACCES);
	assert_int_equal(CALL(fetch_ahead, &stream, &ahead), -EACCES);
	f.identity.role = RPC_WORKER;
	act_as(&alice);
	assert_int_equal(read_with(1, ticket), -EACCES);
}

static void a_worker_without_keys_accepts_none(void **)
{
	const uint64_t ticket = ticket_for(&alice, TICKET_READ, 1);

	set_ticket_keys("");
	assert_int_equal(read_with(1, ticket), -ESHUTDOWN);
	assert_int_equal(read_with(1, 0), -ESHUTDOWN);
}

static void a_ticket_ends_with_its_key(void **)
{
	const uint64_t old = ticket_for(&alice, TICKET_READ, 1);

	assert_int_equal(read_with(1, old), 0);
	set_ticket_keys("ba");
	assert_int_equal(read_with(1, old), 0);
	set_ticket_keys("b");
	assert_int_equal(read_with(1, old), ERR_NO_TICKET);
	assert_int_equal(read_with(1, ticket_for(&alice, TICKET_READ, 1)), 0);
}

static void reports_skip_foreign_files(void **)
{
	const uint64_t own = ticket_for(&alice, TICKET_READ, 2);
	const struct release_request release = { .opened = SHOWS(4),
						 .in_use = SHOWS(1, 2),
						 .tickets =
							 SHOWS(0, own, own) };
	const struct stale_request stale = { .in_use = SHOWS(3) };
	const struct fetcher *fetcher = &f.nodes[0].worker->fetcher;
	struct release_reply released;
	struct stale_reply listed;

	assert_int_equal(CALL(release, &release, &released), 0);
	assert_int_equal(released.tickets.n, 1);
	assert_int_equal(CALL(stale, &stale, &listed), 0);
	assert_int_equal(listed.tickets.n, 1);
	assert_int_equal(fetcher->in_use.by_file.used, 1);
	assert_non_null(map_get(&fetcher->in_use.by_file, 2));
	for (size_t i = 0; i < IN_USE_OPENS; i++)
		assert_int_equal(fetcher->in_use.opens[i].file, 0);
}

static void a_report_of_use_needs_a_ticket(void **)
{
	const uint64_t own = ticket_for(&alice, TICKET_READ, 2);
	const struct loads *loads = &f.nodes[0].worker->loads;
	struct release_reply reply;

	for (uint64_t id = 1; id <= 2; id++) {
		const struct release_request req = { .used = SHOWS(id),
						     .tickets = SHOWS(own) };

		assert_int_equal(CALL(release, &req, &reply), 0);
		assert_int_equal(throttle_has_readers(loads), id == 2);
	}
}

static void a_huge_report_is_refused(void **)
{
	static const uint64_t ids[500000];
	const struct release_request req = { .in_use = { ids,
							 ARRAY_SIZE(ids) } };
	struct release_reply reply;

	assert_int_equal(CALL(release, &req, &reply), -E2BIG);
}

/* Opening /proc/self/fd/N again checks the file's mode. */
static void a_grant_is_read_only(void **)
{
	const struct open_request req = {
		.id = 1,
		.grant = true,
		.tickets = SHOWS(ticket_for(&alice, TICKET_READ, 1)),
	};
	struct draft_test_call a = { 0 };
	struct stat st;

	put_file(1, SIZE);
	act_as(&principal_admin);
	assert_int_equal(read_file(1), SIZE);
	act_as(&alice);
	rpc_call(f.nodes[0].client, RPC_WORKER_METHOD(open), &a.pending, &req,
		 on_draft_reply);
	run(100);
	assert_true(a.calls == 1 && !a.code && a.pending.fd >= 0);
	assert_int_equal(fcntl(a.pending.fd, F_GETFL) & O_ACCMODE, O_RDONLY);
	assert_int_equal(fstat(a.pending.fd, &st), 0);
	assert_int_equal(st.st_mode & 077, 0);
	close(a.pending.fd);
}

static void a_draft_needs_tickets(void **)
{
	struct draft_write_request req = first_write(&alice, DRAFT, 1);
	const uint64_t may_write = req.tickets.at[0];

	put_file(1, SIZE);
	put_file(2, SIZE);
	req.ino = 2;
	assert_int_equal(write_part(0, req, 1, 0, 1), ERR_NO_TICKET);
	req.ino = req.base = 1;
	req.base_length = SIZE;
	assert_int_equal(write_part(0, req, 1, 0, 1), ERR_NO_TICKET);
	req.tickets = SHOWS(may_write, ticket_for(&alice, TICKET_READ, 1));
	req.base = 2;
	assert_int_equal(write_part(0, req, 1, 0, 1), ERR_NO_TICKET);
	req.base = 1;
	assert_int_equal(write_part(0, req, 1, 0, 1), 0);
	assert_int_equal(read_draft(0, DRAFT, 1, 1, 0, SIZE), SIZE);
}

static void a_draft_is_only_for_its_writer(void **)
{
	const struct draft_copy_request copy = {
		.ino = 1,
		.from = { DRAFT, 1, { first_worker, 1 } },
		.tickets = SHOWS(ticket_for(&bob, TICKET_WRITE, 1)),
	};
	struct draft_edits_reply edits;
	struct draft_copy_reply copied;
	struct draft_write_request req;
	struct draft_state st;

	put_file(1, SIZE);
	assert_int_equal(
		write_part(0, first_write(&alice, DRAFT, 1), 1, 0, SIZE), 0);
	act_as(&bob);
	req = first_write(&bob, DRAFT, 1);
	req.first = 2;
	assert_int_equal(write_part(0, req, 1, 0, 1), -EACCES);
	assert_int_equal(read_draft(0, DRAFT, 1, 1, 0, SIZE), -EACCES);
	assert_int_equal(CALL(draft_edits,
			      &(struct draft_edits_request){ .draft = DRAFT },
			      &edits),
			 -EACCES);
	assert_int_equal(CALL(draft_copy, &copy, &copied), -EACCES);
	report_draft_use(0, DRAFT, false);
	assert_true(drafts_get(&f.nodes[0].worker->drafts, DRAFT, &st));
	assert_true(st.open);

	act_as(&alice);
	assert_int_equal(read_draft(0, DRAFT, 1, 1, 0, SIZE), SIZE);
	report_draft_use(0, DRAFT, false);
	assert_true(drafts_get(&f.nodes[0].worker->drafts, DRAFT, &st));
	assert_false(st.open);
}

/* The worker would call each of them in turn, even after a cancellation. */
static void a_copy_names_few_sources(void **)
{
	static const uint32_t workers[DURABLE_MAX + 1];
	const struct draft_copy_request copy = {
		.ino = 1,
		.from = { DRAFT, 1, { workers, ARRAY_SIZE(workers) } },
		.tickets = SHOWS(ticket_for(&alice, TICKET_WRITE, 1)),
	};
	struct draft_copy_reply copied;

	assert_int_equal(CALL(draft_copy, &copy, &copied), -EINVAL);
}

static void a_draft_keeps_its_file_after_a_restart(void **)
{
	struct draft_write_request req = first_write(&alice, DRAFT, 1);

	put_file(1, SIZE);
	assert_int_equal(write_part(0, req, 1, 0, KIB), 0);
	node_restart(0);
	node_trust(0);
	req = first_write(&alice, DRAFT, 2);
	req.first = 2;
	assert_int_equal(write_part(0, req, 1, KIB, KIB), -EACCES);
	req = first_write(&alice, DRAFT, 1);
	req.first = 2;
	assert_int_equal(write_part(0, req, 1, KIB, KIB), 0);
	assert_int_equal(read_draft(0, DRAFT, 2, 1, 0, SIZE), 2 * KIB);
}

static void the_master_names_the_base_draft(void **)
{
	struct draft_write_request req = first_write(&alice, DRAFT, 1);
	const uint64_t may_write = req.tickets.at[0];

	act_as(&principal_admin);
	write_unpersisted(0, 1, SIZE, false);
	write_unpersisted(0, 2, SIZE, false);
	act_as(&alice);
	req.base_length = SIZE;
	req.base_staged = f.files[2].staged;
	assert_int_equal(write_part(0, req, 1, 0, 1), -ESTALE);

	req.base = 1;
	req.tickets = SHOWS(may_write, ticket_for(&alice, TICKET_READ, 1));
	assert_int_equal(write_part(0, req, 1, 0, 1), 0);
	assert_int_equal(read_draft(0, req.draft, 1, 1, 0, SIZE), SIZE);

	req.draft++;
	req.base_staged.draft = DRAFT_OF_BASE;
	assert_int_equal(write_part(0, req, 1, 0, 1), 0);
	assert_int_equal(read_draft(0, req.draft, 1, 1, 0, SIZE), SIZE);
	assert_int_equal(in_store(1), 0); /* shared, and not fetched */
}

/* An administrator's errors can reach others too, as the reason for a stall. */
static void an_error_names_no_path_or_draft(void **)
{
	const struct read_request req = {
		.id = 1,
		.len = SIZE,
		.tickets = SHOWS(ticket_for(&alice, TICKET_READ, 1)),
	};
	struct draft_test_call a = { 0 };

	put_file(1, SIZE);
	/* The draft is shorter than the version. */
	assert_int_equal(
		write_part(0, first_write(&alice, DRAFT, 1), 1, 0, KIB), 0);
	f.files[1].staged = (struct staged){ DRAFT, 1, { first_worker, 1 } };
	rpc_call(f.nodes[0].client, RPC_WORKER_METHOD(read), &a.pending, &req,
		 on_draft_reply);
	run(60000);
	assert_true(a.calls == 1 && a.code);
	assert_null(strstr(a.pending.err.msg, "file-1"));
	assert_null(strstr(a.pending.err.msg, "draft"));
	act_as(&principal_admin);
	rpc_call(f.nodes[0].client, RPC_WORKER_METHOD(read), &a.pending, &req,
		 on_draft_reply);
	run(60000);
	assert_non_null(strstr(a.pending.err.msg, "file-1"));
	assert_non_null(strstr(a.pending.err.msg, "draft 1234************"));
}

#define GUARD_TEST(name) \
	cmocka_unit_test_setup_teardown(name, tickets_setup, tickets_teardown)

TEST_MAIN(GUARD_TEST(a_ticket_is_for_one_file_and_right),
	  GUARD_TEST(a_ticket_is_for_one_principal),
	  GUARD_TEST(without_a_ticket_nothing_is_shown),
	  GUARD_TEST(an_empty_request_does_nothing),
	  GUARD_TEST(a_client_cannot_act_as_a_worker),
	  GUARD_TEST(a_worker_without_keys_accepts_none),
	  GUARD_TEST(a_ticket_ends_with_its_key),
	  GUARD_TEST(reports_skip_foreign_files),
	  GUARD_TEST(a_report_of_use_needs_a_ticket),
	  GUARD_TEST(a_huge_report_is_refused),
	  GUARD_TEST(a_grant_is_read_only), GUARD_TEST(a_draft_needs_tickets),
	  GUARD_TEST(a_draft_is_only_for_its_writer),
	  GUARD_TEST(a_copy_names_few_sources),
	  GUARD_TEST(a_draft_keeps_its_file_after_a_restart),
	  GUARD_TEST(the_master_names_the_base_draft),
	  GUARD_TEST(an_error_names_no_path_or_draft))
