/*
 * Tests how ListBuckets handles a failed lookup of a mount.  The mounts are /a,
 * /b and /c, and only the lookup of /b can fail.
 */
#include "lib/test.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/request/users.h"
#include "api/s3/gateway.h"
#include "api/s3/routes.h"
#include "lib/sim.h"

/* -EACCES from the permission check, as opposed to the master or a storage. */
enum { DENIED = 1 };

static struct fixture {
	int code; /* of the lookup of /b, or DENIED */
	void *owned[32];
	size_t n_owned;
	unsigned status;
	char body[1024];
} f;

void *__wrap_api_request_own(struct api_request *req, void *memory);
void __wrap_api_request_run(struct api_request *req,
			    struct client_operation operation,
			    api_reply_fn done);
void __wrap_api_respond(struct api_request *req, unsigned status,
			const char *type, char *body, size_t len);
void __wrap_files_find(struct api_request *req, const struct files_query *query,
		       files_found_fn done);
void __wrap_files_list(struct api_request *req, const struct attr *dir,
		       const char *after, uint32_t limit, files_list_fn done);
const char *__wrap_users_owner_name(struct users *users, uint32_t uid);

void *__wrap_api_request_own(struct api_request *, void *memory)
{
	assert_true(f.n_owned < ARRAY_SIZE(f.owned));
	return f.owned[f.n_owned++] = memory;
}

void __wrap_api_request_run(struct api_request *req, struct client_operation,
			    api_reply_fn done)
{
	static const struct mount_info mounts[] = {
		{ .id = 1, .path = { "/a", 2 } },
		{ .id = 2, .path = { "/b", 2 } },
		{ .id = 3, .path = { "/c", 2 } },
	};
	const struct mounts_reply reply = {
		.mounts = { mounts, ARRAY_SIZE(mounts) },
	};

	done(req, 0, &reply);
}

void __wrap_api_respond(struct api_request *, unsigned status, const char *,
			char *body, size_t len)
{
	assert_int_equal(f.status, 0);
	f.status = status;
	snprintf(f.body, sizeof(f.body), "%.*s", (int)len, body);
	free(body);
}

void __wrap_files_find(struct api_request *req, const struct files_query *query,
		       files_found_fn done)
{
	static const struct files_found found;
	int code = strcmp(query->path, "/b") == 0 ? f.code : 0;

	if (code == DENIED) {
		req->denial.path = "/b";
		code = -EACCES;
	}
	if (code)
		err_set(&req->err, code, "the lookup of /b failed");
	done(req, code, &found);
}

void __wrap_files_list(struct api_request *req, const struct attr *,
		       const char *, uint32_t, files_list_fn done)
{
	done(req, 0, &(struct list_reply){ 0 });
}

const char *__wrap_users_owner_name(struct users *, uint32_t)
{
	return "ann";
}

/* Returns the status of the response. */
static unsigned list_buckets(int code)
{
	static const struct http_pair no_arguments[] = { { 0 } };
	static const struct user ann = { .name = "ann", .uid = 1000 };
	struct api api = { .loop = sim_new() };
	struct s3_gateway gateway = { .api = &api };
	struct s3_request s = {
		.base = { .api = &api, .user = &ann },
		.gateway = &gateway,
		.at = { .bucket = "", .key = "" },
	};

	s.base.head.method = "GET";
	s.base.head.arguments = no_arguments;
	f = (struct fixture){ .code = code };
	s3_list_buckets(&s);

	s.close(&s);
	while (f.n_owned)
		free(f.owned[--f.n_owned]);
	s3_mounts_update(&gateway, &(struct mounts_reply){ 0 });
	free(gateway.mounts);
	sim_free(api.loop);
	return f.status;
}

static void all_mounts_are_listed(void **)
{
	assert_int_equal(list_buckets(0), 200);
	assert_non_null(strstr(f.body, "<Name>b</Name>"));
}

static void assert_hidden_by(int code)
{
	assert_int_equal(list_buckets(code), 200);
	assert_non_null(strstr(f.body, "<Name>a</Name>"));
	assert_null(strstr(f.body, "<Name>b</Name>"));
	assert_non_null(strstr(f.body, "<Name>c</Name>"));
}

static void a_mount_that_the_user_may_not_enter_is_hidden(void **)
{
	assert_hidden_by(DENIED);
}

static void a_mount_that_is_gone_or_has_an_unusable_path_is_hidden(void **)
{
	assert_hidden_by(-ENOENT);
	assert_hidden_by(-ENOTDIR);
	assert_hidden_by(-ELOOP);
	assert_hidden_by(-EINVAL);
	assert_hidden_by(-ENAMETOOLONG);
}

/* The message names no path, because the user's access to it is unknown. */
static void any_other_error_fails_the_request(void **)
{
	assert_int_equal(list_buckets(-ETIMEDOUT), 503);
	assert_non_null(strstr(f.body, err_text(-ETIMEDOUT)));
	assert_null(strstr(f.body, "/b"));
	assert_int_equal(list_buckets(-ESTALE), 503);
	assert_int_equal(list_buckets(-EIO), 500);
	assert_int_equal(list_buckets(-EACCES), 403);
}

TEST_MAIN(TEST(all_mounts_are_listed),
	  TEST(a_mount_that_the_user_may_not_enter_is_hidden),
	  TEST(a_mount_that_is_gone_or_has_an_unusable_path_is_hidden),
	  TEST(any_other_error_fails_the_request))
