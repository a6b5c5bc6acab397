#include "serving.h"
#include <fcntl.h>
#include <unistd.h>
#include "system.h"

#define WATCHDOG_S 30

void feed_watchdog(void)
{
	alarm(WATCHDOG_S);
}

bool serve(struct plugin *plugin, int queue, tick_function tick)
{
	int fd = plugin->connection.fd;
	bool is_connected = fcntl(fd, F_SETFL, fcntl(fd, F_GETFL) & ~O_NONBLOCK) == 0 &&
			    (plugin->is_synchronized || send_registration(&plugin->connection));
	bool has_left = false;
	for (long last_tick_s = -1; is_connected && !has_left;) {
		feed_watchdog();
		if (seconds_since_boot() != last_tick_s && plugin->is_synchronized) {
			last_tick_s = seconds_since_boot();
			has_left = tick(queue, plugin);
		} else if (wait_readable(fd, TICK_MS)) {
			is_connected = answer_call(plugin);
		}
	}
	close(fd);
	close(queue);
	return has_left;
}
