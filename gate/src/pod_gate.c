#include "pod_gate.h"
#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>
#include "installation.h"
#include "opening.h"
#include "owner.h"
#include "paths.h"
#include "records.h"
#include "serving.h"
#include "succession.h"
#include "system.h"

// How long a deleted pod's gate waits for the next gate. That is longer than the agent takes to find out
// whether it is being uninstalled, and shorter than the pod's grace period.
#define LEAVING_LIMIT_S 45
// If no next gate can come, the node has no agent during that wait. So the gate waits only as long as the
// agent usually takes to notice an uninstallation.
#define SHORT_LEAVING_LIMIT_S 10
// How often the connected gate looks after its file on the host, and renews its state file. The agent takes a
// state file that is ten seconds old for that of a disconnected gate.
#define MAINTENANCE_INTERVAL_S 5
#define POLL_US 100000
// A registration holds up the node's pods for a moment. So after a failed one, the gate waits before it tries
// again.
#define REGISTRATION_PAUSE_MAX_S 30

static struct pod own_pod;
// This file exists while the preStop hook waits for the gate to leave.
static char leaving_file[2 * NAME_SIZE];

static void set_own_pod(struct pod pod)
{
	own_pod = pod;
	snprintf(leaving_file, sizeof leaving_file, LEAVING_PREFIX "%s", pod.name);
}

// Does the work that the gate of a pod has whether or not it is connected, and returns the list's settings.
static struct list maintain(void)
{
	struct list list = read_list(NULL);
	feed_watchdog();
	maintain_host_file(&list, is_owner_in_pod(own_pod.namespace, own_pod.name));
	return list;
}

static bool tick(int queue, const struct plugin *plugin)
{
	// The gate reads its files again for each container, so no decision depends on this work.
	static long next_maintenance_s;
	bool is_leaving = file_exists(leaving_file);
	long now_s = seconds_since_boot();
	if (!is_leaving && now_s < next_maintenance_s)
		return false;
	next_maintenance_s = now_s + MAINTENANCE_INTERVAL_S;
	struct list list = maintain();
	record_state(false, find_opening(&list));
	return is_leaving && (pass_connection(queue, plugin) || list.state == LIST_MISSING);
}

// Waits in the queue until the connected gate leaves or dies, or until this gate is asked to leave.
static bool wait_for_connection(int place, struct plugin *plugin, int *queue)
{
	while (!wait_readable(place, TICK_MS) && !file_exists(leaving_file))
		maintain();
	bool is_taken = take_connection(place, plugin);
	if (is_taken)
		*queue = open_queue();
	close(place);
	return is_taken;
}

// Gets a connection from another gate or from the runtime, and opens the queue. Returns false if there is
// none to be had now.
static bool get_connection(struct plugin *plugin, int *queue)
{
	struct list list = maintain();
	int place = join_queue();
	if (place >= 0)
		return wait_for_connection(place, plugin, queue);
	// Without a list, the gate would only let everything pass.
	if (list.state == LIST_MISSING) {
		usleep(TICK_MS * 1000);
		return false;
	}
	int fd = connect_to(NRI_SOCKET);
	if (fd < 0) {
		usleep(POLL_US);
		return false;
	}
	// The runtime may have started just now. It has then launched the file on the host before it began to
	// listen.
	place = join_or_open_queue(queue);
	if (place >= 0) {
		close(fd);
		return wait_for_connection(place, plugin, queue);
	}
	*plugin = (struct plugin){.connection.fd = fd};
	return true;
}

_Noreturn static void work(void)
{
	// The kernel then reaps the processes that install the file on the host.
	signal(SIGCHLD, SIG_IGN);
	for (unsigned pause_s = 0; !file_exists(leaving_file);) {
		struct plugin plugin;
		int queue;
		if (!get_connection(&plugin, &queue))
			continue;
		if (serve(&plugin, queue, tick))
			break;
		fputs("the connection to the container runtime has ended\n", stderr);
		pause_s = plugin.is_synchronized ? 0 : 2 * pause_s + 1;
		if (pause_s > REGISTRATION_PAUSE_MAX_S)
			pause_s = REGISTRATION_PAUSE_MAX_S;
		alarm(0);
		sleep(pause_s);
	}
	alarm(0);
	unlink(leaving_file);
	for (;;)
		pause();
}

static void exit_at_once(int signal_number)
{
	(void)signal_number;
	_exit(0);
}

void run_pod_gate(struct pod pod)
{
	set_own_pod(pod);
	unlink(leaving_file);
	// If no gate runs on the host, none has seen this container start.
	note_agent_pod_started();
	// Without a handler, the first process of a PID namespace would ignore the signal.
	signal(SIGTERM, exit_at_once);
	for (pid_t supervisor = getpid();; sleep(1)) {
		pid_t worker = fork();
		if (worker == 0) {
			prctl(PR_SET_PDEATHSIG, SIGKILL);
			if (getppid() != supervisor)
				_exit(0);
			work();
		}
		int status;
		if (worker > 0 && waitpid(worker, &status, 0) == worker)
			fprintf(stderr, "the gate has ended with the wait status %d, and starts again\n",
				status);
	}
}

void leave_node(struct pod pod, bool expects_successor)
{
	long limit_s = expects_successor ? LEAVING_LIMIT_S : SHORT_LEAVING_LIMIT_S;
	set_own_pod(pod);
	replace_file(leaving_file, "");
	for (long end_s = seconds_since_boot() + limit_s;
	     file_exists(leaving_file) && seconds_since_boot() < end_s;)
		usleep(POLL_US);
	unlink(leaving_file);
}
