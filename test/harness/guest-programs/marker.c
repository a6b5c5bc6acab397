/* Reports on standard output that it ran, and exits with 0: the target of an attack. */
#include "bare.h"

static const char ran[] = "marker: ran\n";

void _start(void)
{
	bare_call(BARE_WRITE, 1, (long)ran, sizeof(ran) - 1);
	bare_call(BARE_EXIT, 0, 0, 0);
	__builtin_unreachable();
}
