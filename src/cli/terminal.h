/* Terminal support for commands: full-screen output, confirmation prompts, and
 * quitting with the q key. */

#pragma once

#include <stdio.h>

#include "runtime/loop/loop.h"

/* Returns the width of the terminal, or 0 if `f` is not a terminal. */
unsigned terminal_columns(FILE *f);

/* Clears the screen and prints `lines`, truncated to the terminal's width and
 * height. */
void terminal_show(FILE *f, const char *lines);

/* Returns whether both `f` and standard input are terminals. */
bool terminal_can_ask(FILE *f);
/* Prints `sentence` and asks whether to continue.  Returns true for yes. */
bool terminal_agrees(FILE *f, const char *sentence);

/*
 * Reads single key presses from standard input, without echo, until
 * terminal_close() or a fatal signal restores the terminal.  Calls `quit` on
 * the loop when q is pressed or the input ends.  Does nothing if standard input
 * is not a terminal, or if the process is not in the foreground.
 */
void terminal_open(struct loop *loop, void (*quit)(void *arg), void *arg);
void terminal_close(void);
