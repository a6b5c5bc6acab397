/* Reports the result of an exec: one exit code per outcome, and the errno name on standard output. */
#ifndef EXEC_REPORT_H
#define EXEC_REPORT_H

#include <stdint.h>
#include <sys/types.h>

enum exec_report {
	REPORT_RAN = 0,
	REPORT_USAGE = 2,
	/* The exec was refused with EPERM, as a denied exec is. */
	REPORT_DENIED = 66,
	/* The exec failed with another errno. */
	REPORT_FAILED = 67,
	/* What precedes the exec failed: the attempt proves nothing. */
	REPORT_NOT_ATTEMPTED = 68,
};

/* The errno's symbolic name ("EPERM"), or its number in decimal if the C library knows no name. */
const char *errno_name(int number);

/* To be called right after an exec returned: prints "exec: <errno>" on standard output and returns the exit
 * code. */
int report_exec_failure(void);

/* Prints what could not be prepared, and why, and ends the program with REPORT_NOT_ATTEMPTED. */
void cannot_attempt(const char *what) __attribute__((noreturn));

/* Writes the text to the file in one call, or ends the program with REPORT_NOT_ATTEMPTED. */
void write_text(const char *path, const char *text);

/* Moves the calling process into the cgroup of that directory, or ends the program with REPORT_NOT_ATTEMPTED.
 */
void join_cgroup(const char *directory);

/*
 * Enters a container-like place given by the environment: ENTER_CGROUP is a cgroup's directory, ENTER_PID a
 * process whose mount namespace is entered (either may be missing). What follows happens inside, by a process
 * whose parent is outside, as with a runtime's exec, and with no exec on the way in. To be called first; ends
 * the program with REPORT_NOT_ATTEMPTED where it fails.
 */
void enter_place(void);

/* Gives the next path to exec, or NULL after the last. */
typedef const char *next_path(void *state);
/* Takes what became of it: 0 if it ran and exited with 0, else the errno of the exec or of the vfork
 * before it, or -1. */
typedef void became(void *state, int outcome);

/*
 * Executes the paths in order. A process whose exec fails continues with the next path, which saves a fork.
 * Both functions may be called in a vforked child. With a text, the arguments are -c and that text.
 */
void exec_each(next_path *next, became *on_result, void *state, const char *text);

/* A decimal argument within [low, high], or a message that names it and exit code REPORT_USAGE. */
long number_argument(const char *name, const char *text, long low, long high);

#endif
