#include "host_gate.h"
#include <unistd.h>
#include "installation.h"
#include "opening.h"
#include "paths.h"
#include "records.h"
#include "serving.h"
#include "succession.h"
#include "system.h"

// The descriptor under which the runtime passes the connection to a plugin that it launches.
#define RUNTIME_FD 3

// This runs only after the handshake. Before NRI 0.7, a runtime does not start if a plugin exits earlier, and
// a node's runtime can be downgraded after the file was installed.
static bool tick(int queue, const struct plugin *plugin)
{
	struct list list = read_list(NULL);
	if (is_host_file_unwanted(&list)) {
		unlink(PLUGIN_FILE_ON_HOST);
		pass_connection(queue, plugin);
		return true;
	}
	// The file proves that a reboot is covered. That is not so if the gate found no pod of the agent when
	// it was launched, for example because /var/log is in memory.
	static bool is_first_tick = true;
	if (look_for_agent_pod(&list) && is_first_tick)
		replace_file(LAUNCHED_FILE, "");
	is_first_tick = false;
	record_state(true, find_opening(&list));
	return false;
}

void run_host_gate(void)
{
	serve(&(struct plugin){.connection.fd = RUNTIME_FD}, open_queue(), tick);
}
