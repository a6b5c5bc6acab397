# The gate: one static program, so that it runs on any host. Needs gcc and libnanopb-dev.
#   make        build/gate
#   make fuzz   runs the fuzzer for FUZZ_SECONDS; also needs clang and libclang-rt-dev

CLANG ?= clang
FUZZ_SECONDS ?= 60
# The directory into which libnanopb-dev is unpacked.
NANOPB ?= /
# gnu2x is C23, under the only name that Debian 12's cross compilers know.
CFLAGS := -std=gnu2x -D_GNU_SOURCE -O2 -Wall -Wextra -Werror -isystem $(NANOPB)/usr/include/nanopb
HARDENING := -D_FORTIFY_SOURCE=2 -fstack-protector-strong -fPIE -static-pie -Wl,-z,relro,-z,now
LIBRARY := $(NANOPB)/usr/lib/$(shell $(CC) -print-multiarch)/libprotobuf-nanopb.a

SOURCES := $(sort $(wildcard src/*.c))
HEADERS := $(wildcard src/*.h)

build/gate: $(SOURCES) $(HEADERS) Makefile
	@mkdir -p build
	$(CC) $(CFLAGS) $(HARDENING) -s -Wl,--gc-sections $(SOURCES) $(LIBRARY) -o $@.tmp && mv $@.tmp $@

build/fuzz: test/fuzz.c $(SOURCES) $(HEADERS) Makefile
	@mkdir -p build
	$(CLANG) $(CFLAGS) -g -fsanitize=fuzzer,address,undefined -fno-sanitize-recover=all -Isrc $< \
		$(addprefix src/,connection.c list.c messages.c) $(LIBRARY) -o $@

fuzz: build/fuzz
	@mkdir -p build/corpus
	build/fuzz -max_total_time=$(FUZZ_SECONDS) -dict=test/fuzz.dict -artifact_prefix=build/ build/corpus

clean:
	rm -rf build

.PHONY: fuzz clean
