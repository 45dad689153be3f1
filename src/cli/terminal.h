/* What a command shows at a terminal, and hears from it. */

#pragma once

#include <stdbool.h>
#include <stdio.h>

#include "runtime/loop.h"

/* Columns of the terminal that `f` is; 0: it is none. */
unsigned terminal_columns(FILE *f);

/* Shows lines in place of all that the terminal showed: of each as much as fits
 * into its width, and as many as fit into its height. */
void terminal_show(FILE *f, const char *lines);

/* Whether somebody sees `f` and types our standard input. */
bool terminal_can_ask(FILE *f);
/* Shows a sentence, and asks whether to go on. */
bool terminal_agrees(FILE *f, const char *sentence);

/*
 * The keys of the terminal that standard input is, as they are pressed and
 * without showing them, until terminal_close() or a signal ends the process.
 * `quit` is called on the loop for q and the end of input; never if standard
 * input is no terminal, or one that belongs to another command.
 */
void terminal_open(struct loop *loop, void (*quit)(void *arg), void *arg);
void terminal_close(void);
