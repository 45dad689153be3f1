#include "lib/test.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fuse/session/errors.h"
#include "lib/committed.h"

static const struct row {
	int code, number;
	const char *name, *cause;
} rows[] = {
#define ERROR_ROW(code, number, cause) { code, number, #number, cause },
	FUSE_ERRORS(ERROR_ROW)
#undef ERROR_ROW
};

static void each_cause_has_its_errno(void **)
{
	size_t i;

	for (i = 0; i < ARRAY_SIZE(rows); i++) {
		assert_int_equal(fuse_errno(rows[i].code), rows[i].number);
		assert_true(rows[i].number > 0);
	}
}

/* A code of the protocol that nobody thought of would be a silent EIO. */
static void each_code_of_ours_has_a_row(void **)
{
	static const int codes[] = {
#define ERR_CODE(name, wire, number, text) ERR_##name,
		ERR_MAP(ERR_CODE)
#undef ERR_CODE
	};
	size_t i, k;

	for (i = 0; i < ARRAY_SIZE(codes); i++) {
		for (k = 0; k < ARRAY_SIZE(rows); k++)
			if (rows[k].code == codes[i])
				break;
		assert_true(k < ARRAY_SIZE(rows));
	}
}

static void what_nobody_thought_of_is_eio(void **)
{
	assert_int_equal(fuse_errno(-EUSERS), EIO);
	assert_int_equal(fuse_errno(0), EIO);
	assert_int_equal(fuse_errno(7), EIO);
}

/* Whether an earlier row has the errno of row `i`, and its cause if `cause`. */
static bool is_repeated(size_t i, bool cause)
{
	size_t k;

	for (k = 0; k < i; k++)
		if (rows[k].number == rows[i].number &&
		    (!cause || strcmp(rows[k].cause, rows[i].cause) == 0))
			return true;
	return false;
}

/* acached-errors(7) has each errno with its causes; `make doc` writes it. */
static void the_document_says_the_same(void **)
{
	size_t i, k, size;
	char *text;
	FILE *f = open_memstream(&text, &size);

	for (i = 0; i < ARRAY_SIZE(rows); i++) {
		if (is_repeated(i, false))
			continue;
		fprintf(f, ".TP\n.B %s\n", rows[i].name);
		committed_print_roff(f, rows[i].cause);
		for (k = i + 1; k < ARRAY_SIZE(rows); k++) {
			if (rows[k].number != rows[i].number ||
			    is_repeated(k, true))
				continue;
			fputs(".br\n", f);
			committed_print_roff(f, rows[k].cause);
		}
	}
	fclose(f);
	committed_compare_part("doc/man/acached-errors.7", text);
	free(text);
}

TEST_MAIN(TEST(each_cause_has_its_errno), TEST(each_code_of_ours_has_a_row),
	  TEST(what_nobody_thought_of_is_eio), TEST(the_document_says_the_same))
