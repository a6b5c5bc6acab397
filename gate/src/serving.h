// The loop of the gate that is connected to the runtime.
#pragma once

#include "plugin.h"

// How often a gate does the work that no call of the runtime triggers.
#define TICK_MS 1000

// Does the regular work of a connected gate, and returns true if the gate wants to give up the connection.
typedef bool (*tick_function)(int queue, const struct plugin *plugin);

// Answers the runtime until the connection ends or `tick` returns true, and closes the connection and the
// queue. Returns true in the second case.
bool serve(struct plugin *plugin, int queue, tick_function tick);

// Ends this process unless the function is called again within half a minute. The gates in the queue wait for
// as long as the connected gate lives, so a gate must not hang.
void feed_watchdog(void);
