/* An OpenSSL provider with all algorithms of the default provider, except those
 * whose first name is in $WITHOUT_ALGORITHMS, separated by spaces. */

#include <openssl/core_dispatch.h>
#include <openssl/crypto.h>
#include <openssl/provider.h>
#include <stdlib.h>
#include <string.h>

enum { ALGORITHMS_MAX = 512 };

static OSSL_PROVIDER *full;
static OSSL_ALGORITHM offered[OSSL_OP__HIGHEST + 1][ALGORITHMS_MAX];

static bool is_withheld(const char *names)
{
	const char *at = getenv("WITHOUT_ALGORITHMS");

	for (size_t len; at && *at; at += len + (at[len] == ' ')) {
		len = strcspn(at, " ");
		if (len == strcspn(names, ":") && strncmp(at, names, len) == 0)
			return true;
	}
	return false;
}

static const OSSL_ALGORITHM *query(void *context, int operation, int *no_cache)
{
	(void)context;
	*no_cache = 0;
	return offered[operation];
}

static int capabilities(void *context, const char *name, OSSL_CALLBACK *each,
			void *arg)
{
	(void)context;
	return OSSL_PROVIDER_get_capabilities(full, name, each, arg);
}

int OSSL_provider_init(const OSSL_CORE_HANDLE *handle, const OSSL_DISPATCH *in,
		       const OSSL_DISPATCH **out, void **context)
{
	static const OSSL_DISPATCH functions[] = {
		{ OSSL_FUNC_PROVIDER_QUERY_OPERATION, (void (*)(void))query },
		{ OSSL_FUNC_PROVIDER_GET_CAPABILITIES,
		  (void (*)(void))capabilities },
		{ 0, NULL },
	};
	const OSSL_ALGORITHM *a;
	int no_cache;

	(void)handle;
	(void)in;
	full = OSSL_PROVIDER_load(OSSL_LIB_CTX_new(), "default");
	for (int op = 1; op <= OSSL_OP__HIGHEST; op++) {
		a = OSSL_PROVIDER_query_operation(full, op, &no_cache);
		for (size_t n = 0; a && a->algorithm_names; a++)
			if (!is_withheld(a->algorithm_names))
				offered[op][n++] = *a;
	}
	*out = functions;
	*context = OSSL_PROVIDER_get0_provider_ctx(full);
	return 1;
}
