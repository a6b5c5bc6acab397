# Static C programs for guests and container images: they run in any root file system, also in an empty one.
# "make" puts them into build/.

CFLAGS ?= -O2
# c2x is C23, under the only name that Debian 12's cross compilers know.
CFLAGS += -std=c2x -D_GNU_SOURCE -static -Wall -Wextra -Wshadow -Wno-unused-parameter -Werror
# No C library, no section padding: a file of less than a kilobyte whose start costs almost nothing.
BARE = -nostdlib -static -s -fno-asynchronous-unwind-tables -fno-stack-protector \
	-Wl,--build-id=none,-z,noseparate-code,-z,norelro

PROGRAMS = tiny marker pause attack execstorm exectime pathlengths cgroups execcheck place fileuse filechange relay
ATTACK = attack.c attack-files.c attack-mounts.c attack-processes.c exec-report.c

all: $(PROGRAMS:%=build/%)

build/tiny build/marker: build/%: %.c bare.h Makefile | build
	$(CC) $(CFLAGS) -Os $(BARE) -o $@ $<

build/attack: $(ATTACK) attack.h exec-report.h Makefile | build
	$(CC) $(CFLAGS) -o $@ $(ATTACK)

build/%: %.c exec-report.c exec-report.h Makefile | build
	$(CC) $(CFLAGS) -o $@ $< exec-report.c

build:
	mkdir -p build

clean:
	rm -rf build

.PHONY: all clean
