/* Implements key_guess.h. */
#include "ufs/http/key_guess.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/mem.h"
#include "base/utf8.h"

enum {
	MAX_CHARACTERS = 1024,
	PRECISION = 6, /* characters from the first difference on */
};

/* A character is its UTF-8 bytes as a big-endian number, which keeps their
 * order. */
struct characters {
	uint32_t at[MAX_CHARACTERS];
	size_t n;
};

/* Returns 0 at the end of the string, or at an invalid byte. */
static uint32_t character_take(const char **s)
{
	uint32_t c = 0;

	for (size_t n = **s ? utf8_length(*s, strnlen(*s, 4)) : 0; n; n--)
		c = c << 8 | (uint8_t)*(*s)++;
	return c;
}

static void characters_read(struct characters *out, const char *s)
{
	while (out->n < MAX_CHARACTERS &&
	       (out->at[out->n] = character_take(&s)))
		out->n++;
}

static void characters_write(const struct characters *key, struct text *out)
{
	for (size_t i = 0; i < key->n; i++)
		for (int shift = 24; shift >= 0; shift -= 8)
			if (key->at[i] >> shift)
				text_addn(
					out,
					&(char){ (char)(key->at[i] >> shift) },
					1);
}

/* The number of smaller digits. */
static size_t digit_value(const struct characters *digits, uint32_t c)
{
	size_t low = 0, high = digits->n;

	while (low < high) {
		const size_t middle = (low + high) / 2;

		if (digits->at[middle] < c)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

static bool is_digit(const struct characters *digits, uint32_t c)
{
	const size_t i = digit_value(digits, c);

	return i < digits->n && digits->at[i] == c;
}

static void digits_add(struct characters *digits, uint32_t c)
{
	size_t i;

	if (c < ' ' || c == '/' || digits->n == MAX_CHARACTERS ||
	    is_digit(digits, c))
		return;
	i = digit_value(digits, c);
	memmove(digits->at + i + 1, digits->at + i,
		(digits->n++ - i) * sizeof(c));
	digits->at[i] = c;
}

static void digits_learn(struct characters *digits, const char *a,
			 const char *b)
{
	size_t i = 0;

	while (a[i] && a[i] == b[i])
		i++;
	while (i && (a[i] & 0xc0) == 0x80)
		i--;
	a += i;
	b += i;
	digits_add(digits, character_take(&a));
	digits_add(digits, character_take(&b));
}

/* Adds `times` its distance from `from` to `key`.  An overflow gives the
 * greatest number, after which the next series of keys begins. */
static void key_advance(struct characters *key, const struct characters *from,
			const struct characters *digits, long times)
{
	const long base = (long)digits->n;
	size_t same = 0;
	long carry = 0;

	while (same < key->n && key->at[same] == from->at[same])
		same++;
	key->n = MIN(key->n, same + PRECISION);
	for (size_t i = key->n; i-- > 0;) {
		const long value = (long)digit_value(digits, key->at[i]);
		const long old = (long)digit_value(digits, from->at[i]);
		const long sum = value + times * (value - old) + carry;
		const long digit = (sum % base + base) % base;

		if (!is_digit(digits, key->at[i]))
			continue;
		key->at[i] = digits->at[digit];
		carry = (sum - digit) / base;
	}
	for (size_t i = 0; carry > 0 && i < key->n; i++)
		if (is_digit(digits, key->at[i]))
			key->at[i] = digits->at[base - 1];
}

char *key_guess(const struct keys_listing *page, const char *from, size_t top,
		unsigned pages)
{
	struct characters digits = { 0 }, start = { 0 }, key = { 0 };
	const char *last = keys_listing_last(page);
	struct text guess = { 0 };

	if (strlen(from) < top || strlen(last) <= top)
		return NULL;
	digits_learn(&digits, from, last);
	for (size_t i = 1; i < page->n_objects; i++)
		digits_learn(&digits, page->objects[i - 1].key,
			     page->objects[i].key);
	for (size_t i = 1; i < page->n_prefixes; i++)
		digits_learn(&digits, page->prefixes[i - 1], page->prefixes[i]);
	if (digits.n < 2)
		return NULL;
	characters_read(&start, from + top);
	characters_read(&key, last + top);
	key_advance(&key, &start, &digits, pages);
	text_addn(&guess, last, top);
	characters_write(&key, &guess);
	if (strcmp(guess.at, last) <= 0) {
		text_close(&guess);
		return NULL;
	}
	return guess.at;
}
