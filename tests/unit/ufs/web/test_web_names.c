/* Tests the parsers for index pages, PROPFIND responses and lists of URLs. */
#include "lib/test.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "ufs/web/web_names.h"

#define URL "http://h/a%20b/"

typedef int (*reader_fn)(struct web_names *names, const char *document,
			 const char *url, struct err *err);

static int index_read(struct web_names *names, const char *document,
		      const char *url, struct err *err)
{
	return web_index_read(names, document, url, "Other,,Index of", err);
}

static int urls_read(struct web_names *names, const char *document,
		     const char *url, struct err *err)
{
	return web_urls_read(names, document, strlen(document), url, err);
}

/* Also parses every prefix of the document, to let sanitizers find overruns. */
static void assert_names(reader_fn reader, const char *document,
			 const char *wanted)
{
	struct web_names names = { 0 };
	struct text seen = { 0 };
	struct err err;
	char *part;
	size_t i;

	assert_int_equal(reader(&names, document, URL, &err), 0);
	for (i = 0; i < names.n; i++) {
		text_add(&seen, names.at[i].name);
		if (names.at[i].kind == WEB_FILE)
			text_addf(&seen, ":%d", (int)names.at[i].attrs.size);
		if (names.at[i].url)
			text_addf(&seen, "=%s", names.at[i].url);
		text_add(&seen, names.at[i].kind == WEB_DIRECTORY ? "/;" : ";");
	}
	assert_string_equal(seen.at, wanted);
	for (i = 0; document[i]; i++) {
		web_names_close(&names);
		part = mem_strn(document, i);
		reader(&names, part, URL, &err);
		free(part);
	}
	web_names_close(&names);
	text_close(&seen);
}

static void assert_refused(reader_fn reader, const char *document,
			   const char *words)
{
	struct web_names names = { 0 };
	struct err err;

	assert_true(reader(&names, document, URL, &err) < 0);
	assert_non_null(strstr(err.msg, words));
	web_names_close(&names);
}

static void only_links_into_the_directory_count(void **)
{
	assert_names(index_read,
		     "<TITLE>Index of /</TITLE><a href=\"../\"><a href=/>"
		     "<a href='?C=N'><a href=#top><a href=''><a href=mailto:x>"
		     "<a href=http://other/a%20b/x><a href=//other/x>"
		     "<a href=x/y><a href=x%2Fy><a href=x%00><a href=%2e%2e>"
		     "<!-- <a href=x> --><script>'<a href=x>'</script>"
		     "<A title='>' b HREF = \"1&amp;&#39;&#x41;&#0;\">"
		     "<a href=./2:/?C=N><a href=/a%20b/3#x>"
		     "<a href=http://h/a%20b/4%/></body>",
		     "1&'A&;2:/;3;4%/;");
	assert_refused(index_read, "", "title of a directory index");
	assert_refused(index_read, "<title>Login</title>Index of</html>",
		       "title of a directory index");
	assert_refused(index_read, "<title>Index of</title><a href=a>",
		       "is truncated");
}

#define DATE "Thu, 01 Jan 2015 00:00:00 GMT"
#define ROW(name, rest) \
	"{\"name\":\"" name "\",\"mtime\":\"" DATE "\",\"type\":" rest "}"

static void nginx_json_has_sizes(void **)
{
	assert_names(index_read, "[" ROW("f", "\"file\",\"size\":7") "]",
		     "f:7;");
	assert_names(index_read, "[" ROW("f", "\"file\",\"size\":-1") "]",
		     "f;");
	assert_refused(index_read, "[" ROW("a/b", "\"file\"") "]", "JSON");
	assert_refused(index_read, "[1]", "JSON");
	assert_refused(index_read, "[", "JSON");
}

#define DAV(href, prop)                                                     \
	"<multistatus><response><href>" href "</href><propstat><prop>" prop \
	"</prop></propstat></response></multistatus>"
#define LENGTH(n) "<getcontentlength>" n "</getcontentlength>"

static void propfind_responses_are_parsed(void **)
{
	assert_names(
		web_dav_read,
		DAV("/a%20b/", "<resourcetype><collection/></resourcetype>"),
		"/;");
	assert_names(web_dav_read,
		     DAV(" http://i/a b/\x01\xff\n", LENGTH(" 7 ") LENGTH("")),
		     "\x01\xff:7;");
	assert_names(web_dav_read, DAV("/a b/f", LENGTH("-1")), "f;");
	assert_names(web_dav_read,
		     DAV("/a b/f", LENGTH("99999999999999999999")), "f;");
	assert_refused(web_dav_read, DAV("/a b/..", ""), "other paths");
	assert_refused(web_dav_read, DAV("/a bc", ""), "other paths");
	assert_refused(web_dav_read, DAV("", ""), "other paths");
	assert_refused(web_dav_read, "<html/>", "no entries");
	assert_refused(web_dav_read, "<multistatus>", "not valid XML");
}

static void urls_are_named_without_their_secrets(void **)
{
	assert_names(
		urls_read,
		"\xef\xbb\xbf# c\n\n ./\xc3\xbc \r\n/x  p q\nhttps://u:p@i/y?s",
		"i/y=https://u:p@i/y?s;p q=http://h/x;\xc3\xbc=" URL "%C3%BC;");
	assert_refused(urls_read, "", "no URL");
	assert_refused(urls_read, "a\nfile:///b", "line 2");
	assert_refused(urls_read, "<html>", "line 1");
	assert_refused(urls_read, "../a", "relative path");
	assert_refused(urls_read, "a /b", "relative path");
	assert_refused(urls_read, "a?1\na?2", "lines 1 and 2");
	assert_refused(urls_read, "a\na.b\na/b", "lines 1 and 3");
}

static void comments_are_told_from_paths(void **)
{
	static const char *const lines[][2] = {
		{ "u # the first", "u" },
		{ "u\t; see v.jpg", "u" },
		{ "u #the first", "#the first" },
		{ "u Vol.2 # 3.jpg", "Vol.2 # 3.jpg" },
		{ "u a #1.jpg #first", "a #1.jpg #first" },
		{ "u '90s rockin'", "'90s rockin'" },
		{ "u #1", "#1" },
		{ "u #1 cat.jpg", "#1 cat.jpg" },
		{ "u a # b.jpg", "a # b.jpg" },
		{ "u a#b;c", "a#b;c" },
		{ "u 'n' roll", "'n' roll" },
		{ "u ./a", "a" },
		{ "u\t\ta 1\t", "a 1" },
		{ "u\t\"a\tb\"\t# c\td", "a\tb" },
		{ "u \"Heroes\" 2.jpg", "\"Heroes\" 2.jpg" },
		{ "\"u\"\t\"a.b # c\" # d", "a.b # c" },
		{ "; a\r\xc2\xa0u\xc2\xa0\r", "u" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(lines); i++) {
		char *wanted = mem_printf("%s=%su;", lines[i][1], URL);

		assert_names(urls_read, lines[i][0], wanted);
		free(wanted);
	}
}

static void a_third_column_is_refused(void **)
{
	static const char *const lists[] = {
		"a\tb\nu\tcat.jpg\t1",          "a\nu cat 1.jpg\t1\tx",
		"a\n\"u\"\t\"cat.jpg\"\t\"1\"", "a\nu \"cat.jpg\" 17",
		"a\nu \"cat.jpg\" \"a cat\"",   "a\nu\tcat.jpg\t# a cat",
	};

	for (size_t i = 0; i < ARRAY_SIZE(lists); i++)
		assert_refused(urls_read, lists[i],
			       "line 2 has a third column");
}

TEST_MAIN(TEST(comments_are_told_from_paths), TEST(a_third_column_is_refused),
	  TEST(only_links_into_the_directory_count), TEST(nginx_json_has_sizes),
	  TEST(propfind_responses_are_parsed),
	  TEST(urls_are_named_without_their_secrets))
