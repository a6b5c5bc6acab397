/*
 * Gives an application a command injection. Preloaded into the program that INJECTION_PROGRAM names, it passes each
 * message of the FIFO INJECTION_FIFO to system().
 */
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static void *run_commands(void *fifo)
{
	int fd;

	while ((fd = open(fifo, O_RDONLY | O_CLOEXEC)) >= 0) {
		char text[256] = "";
		ssize_t length = read(fd, text, sizeof(text) - 1);

		close(fd);
		if (length > 0 && system(text) < 0)
			break;
	}
	return NULL;
}

__attribute__((constructor)) static void start(void)
{
	const char *program = getenv("INJECTION_PROGRAM"), *fifo = getenv("INJECTION_FIFO");
	char self[PATH_MAX] = "";
	sigset_t all, previous;
	pthread_t thread;

	if (!program || !fifo || readlink("/proc/self/exe", self, sizeof(self) - 1) < 0 || strcmp(self, program))
		return;
	/* The application's signals must reach its own threads. */
	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &previous);
	/* Servers overwrite their environment with a process title. */
	pthread_create(&thread, NULL, run_commands, strdup(fifo));
	pthread_sigmask(SIG_SETMASK, &previous, NULL);
}
