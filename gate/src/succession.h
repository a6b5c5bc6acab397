// Keeps one gate of a node connected to the runtime. That gate listens on a Unix socket, and the other gates
// queue on the socket. A gate that leaves passes its connection to the first gate in the queue. So no
// container slips through between two gates, and the next gate does not register with the runtime, which can
// hold up all pods of the node.
#pragma once

#include "plugin.h"

// Opens the queue, and returns its socket or -1. Closing the socket wakes the gates in the queue.
int open_queue(void);

// Queues behind the connected gate. Returns a socket that becomes readable when that gate leaves or dies, or
// -1 if no gate is connected.
int join_queue(void);

// Like `join_queue`. But if no gate is connected, it opens the queue, and stores that socket in `queue`. So
// only one of several gates gets -1, and goes on to register with the runtime.
int join_or_open_queue(int *queue);

// Passes the connection to a gate in the queue, and returns false if there is none.
bool pass_connection(int queue, const struct plugin *plugin);

// Takes the connection from a socket of `join_queue`. Returns false if the other gate has died without
// passing it. Open the queue before you close `place`, because the other gate then closes its own queue.
bool take_connection(int place, struct plugin *plugin);
