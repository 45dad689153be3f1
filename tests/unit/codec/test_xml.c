/*
 * Tests the XML reader: element callbacks, and rejection of invalid documents.
 */
#include "lib/test.h"

#include <errno.h>
#include <string.h>

#include "codec/text.h"
#include "codec/xml.h"

static void note(void *owner, const struct xml_element *e)
{
	const char *id = xml_attribute(e, "id");

	assert_int_equal(strlen(e->text), e->len);
	text_addf(owner, "%s[%s]=%s;", e->path, id ? id : "-", e->text);
}

static void elements_are_reported_at_their_end(void **)
{
	static const char doc[] = "<D:a x='' id='1'> <b> x&amp;y </b>\n"
				  "<c id='2'/> </D:a>";
	struct text seen = { 0 };
	struct err err;

	assert_int_equal(xml_read(doc, strlen(doc), note, &seen, &err), 0);
	assert_string_equal(seen.at, "a/b[-]= x&y ;a/c[2]=;a[1]=;");
	text_close(&seen);
}

#define EIGHT "<a><a><a><a><a><a><a><a>"

static void bad_documents_are_refused(void **)
{
	static const char *const table[][2] = {
		{ "", "line 1" },
		{ "<a>\n<b>", "line 2" },
		{ "<a></b>", "line 1" },
		{ "<!DOCTYPE a [<!ENTITY e 'x'>]><a>&e;</a>", "DOCTYPE" },
		{ EIGHT EIGHT EIGHT EIGHT "<a/>", "too deeply" },
	};
	struct text seen = { 0 };
	struct err err;
	size_t i;

	for (i = 0; i < ARRAY_SIZE(table); i++) {
		assert_int_equal(xml_read(table[i][0], strlen(table[i][0]),
					  note, &seen, &err),
				 -EBADMSG);
		assert_non_null(strstr(err.msg, table[i][1]));
	}
	assert_null(seen.at);
}

TEST_MAIN(TEST(elements_are_reported_at_their_end),
	  TEST(bad_documents_are_refused))
