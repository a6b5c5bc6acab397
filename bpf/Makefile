# The kernel program. One object for every kernel (CO-RE); clang 14 and libbpf's headers are enough.
#   make           build/enforcer.bpf.o, build/probe.bpf.o
#   make variants  the same program as another build, and with another ABI, for the tests of replacement

CLANG ?= clang
STRIP ?= llvm-strip
BUILD ?= build
# No __TARGET_ARCH_*: the object runs on every architecture, whichever host built it. With __TARGET_ARCH_arm64,
# bpf_tracing.h also defines a type of kernel_types.h.
# gnu2x is C23 under the only name that clang 14 knows.
CFLAGS := -std=gnu2x -O2 -g -Wall -Wextra -Werror -Wno-unused-parameter -target bpf -mcpu=v3 \
	-I/usr/include/$(shell uname -m)-linux-gnu -fdebug-compilation-dir=.
HEADERS := $(wildcard *.h)

all: $(BUILD)/enforcer.bpf.o $(BUILD)/probe.bpf.o
variants: build/enforcer-other-build.bpf.o build/enforcer-other-abi.bpf.o

$(BUILD)/%.bpf.o: %.bpf.c $(HEADERS) Makefile
	@mkdir -p $(BUILD)
	$(CLANG) $(CFLAGS) -c $< -o $@.tmp && $(STRIP) -g $@.tmp && mv $@.tmp $@

build/enforcer-other-build.bpf.o: VARIANT := -DBUILD_NUMBER=2
build/enforcer-other-abi.bpf.o: VARIANT := -DBUILD_NUMBER=3 -DABI_VERSION=1000
build/enforcer-other-%.bpf.o: enforcer.bpf.c $(HEADERS) Makefile
	@mkdir -p build
	$(CLANG) $(CFLAGS) $(VARIANT) -c $< -o $@.tmp && $(STRIP) -g $@.tmp && mv $@.tmp $@

clean:
	rm -rf build

.PHONY: all variants clean
