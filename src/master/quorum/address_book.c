/* Keeps the announced addresses of the masters in memory and in a file
 * (address_book.h). */
#include "master/quorum/address_book.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/err.h"
#include "base/mem.h"
#include "runtime/system/io.h"

#define LOG_MODULE "raft"
#include "runtime/report/log.h"

#define ADDRESS_MAX 299 /* release 0.2.0 reads no more of an address */

static struct address_book_entry *address_book_find(
	const struct address_book *b, raft_id id)
{
	size_t i;

	for (i = 0; i < b->n; i++)
		if (b->entries[i].id == id)
			return &b->entries[i];
	return NULL;
}

static struct address_book_entry *address_book_add(struct address_book *b,
						   raft_id id)
{
	b->entries = mem_resize(b->entries, b->n + 1, sizeof(*b->entries));
	b->entries[b->n] = (struct address_book_entry){ .id = id };
	return &b->entries[b->n++];
}

/* A member's first line has its address, and a second one its list. */
void address_book_open(struct address_book *b)
{
	FILE *f = b->file ? fopen(b->file, "re") : NULL;
	struct address_book_entry *e;
	char text[4096];
	raft_id id;

	if (!f)
		return;
	while (fscanf(f, "%16llx %4095s", &id, text) == 2) {
		e = address_book_find(b, id);
		if (e) {
			free(e->addresses);
			e->addresses = mem_str(text);
		} else {
			e = address_book_add(b, id);
			e->address = mem_str(text);
			e->addresses = mem_str("");
		}
	}
	fclose(f);
}

void address_book_close(struct address_book *b)
{
	size_t i;

	assert(!b->saving);
	for (i = 0; i < b->n; i++) {
		free(b->entries[i].address);
		free(b->entries[i].addresses);
	}
	free(b->entries);
}

const struct address_book_entry *address_book_get(const struct address_book *b,
						  raft_id id)
{
	return address_book_find(b, id);
}

/* Whether the file can hold the text as one word. */
static bool is_word(schema_str text)
{
	size_t i;

	for (i = 0; i < text.len; i++)
		if ((unsigned char)text.ptr[i] <= ' ')
			return false;
	return true;
}

static bool is_same_text(const char *known, schema_str text)
{
	const schema_str old = { known, strlen(known) };

	return schema_str_same(&old, &text);
}

bool address_book_set(struct address_book *b, raft_id id, schema_str address,
		      schema_str addresses)
{
	struct address_book_entry *e = address_book_find(b, id);

	if (e && is_same_text(e->address, address) &&
	    is_same_text(e->addresses, addresses))
		return false;
	if (!address.len || address.len > ADDRESS_MAX || !is_word(address) ||
	    !is_word(addresses))
		return false;
	if (!e)
		e = address_book_add(b, id);
	else if (!is_same_text(e->address, address))
		log_info("a master has a new address",
			 "member=%016llx old=%s new=%.*s", id, e->address,
			 (int)address.len, address.ptr);
	free(e->address);
	free(e->addresses);
	e->address = mem_strn(address.ptr, address.len);
	e->addresses = addresses.len ? mem_strn(addresses.ptr, addresses.len)
				     : mem_str("");
	b->dirty = true;
	address_book_save(b);
	return true;
}

/* ---- saving ---- */

/* The lists come last, because release 0.2.0 ignores a member's second line,
 * but may stop reading at a long one. */
static char *address_book_text(const struct address_book *b)
{
	const struct address_book_entry *e = b->entries;
	char *text = NULL;
	size_t i, len;
	FILE *f = open_memstream(&text, &len);

	if (!f)
		abort(); /* out of memory */
	for (i = 0; i < b->n; i++)
		fprintf(f, "%016llx %s\n", e[i].id, e[i].address);
	for (i = 0; i < b->n; i++)
		if (*e[i].addresses)
			fprintf(f, "%016llx %s\n", e[i].id, e[i].addresses);
	if (fclose(f) != 0)
		abort();
	return text;
}

/* Runs on a pool thread. */
static ssize_t address_book_write(struct task *t)
{
	const struct address_book *b =
		container_of(t, struct address_book, task);
	char *fresh = mem_printf("%s.new", b->file);
	int rv = io_make_file(AT_FDCWD, fresh, b->saving, strlen(b->saving));

	if (!rv && rename(fresh, b->file) < 0)
		rv = -errno;
	if (!rv)
		rv = io_sync_directory_of(b->file);
	free(fresh);
	return rv;
}

static void address_book_written(struct task *t)
{
	struct address_book *b = container_of(t, struct address_book, task);

	free(b->saving);
	b->saving = NULL;
	if (t->status && !b->failing)
		log_warn("cannot save the masters' addresses",
			 "file=%s error=\"%s\"", b->file,
			 err_text((int)t->status));
	b->failing = t->status != 0;
	if (b->failing)
		b->dirty = true;
	else
		address_book_save(b);
}

void address_book_save(struct address_book *b)
{
	if (!b->file || !b->dirty || b->saving)
		return;
	b->dirty = false;
	b->saving = address_book_text(b);
	workpool_submit(b->pool, b->loop, &b->task, address_book_write,
			address_book_written);
}

bool address_book_is_saving(const struct address_book *b)
{
	return b->saving != NULL;
}
