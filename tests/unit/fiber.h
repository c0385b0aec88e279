/* Fibers: blocking code whose steps a test interleaves. One file: included by the test only. */
#pragma once

#include <stdint.h>
#include <stdlib.h>
#include <ucontext.h>

#if defined(__SANITIZE_ADDRESS__)
#include <sanitizer/common_interface_defs.h>
#define FIBER_LEAVE(save, bottom, size) __sanitizer_start_switch_fiber(save, bottom, size)
#define FIBER_ENTER(save, bottom, size) __sanitizer_finish_switch_fiber(save, bottom, size)
#else
#define FIBER_LEAVE(save, bottom, size) ((void)(save))
#define FIBER_ENTER(save, bottom, size) ((void)(save))
#endif

#define FIBER_STACK (256 * 1024)

struct fiber {
	void (*script)(void *data);
	void *data;
	bool done;
	ucontext_t context;
	void *stack, *fake_stack;
};

/* The test itself, which resumes the fibers. */
static struct {
	ucontext_t context;
	void *fake_stack;
	const void *bottom;
	size_t size;
} fiber_home;

/* Returns to the test until it resumes this fiber. */
static void fiber_yield(struct fiber *f)
{
	FIBER_LEAVE(&f->fake_stack, fiber_home.bottom, fiber_home.size);
	swapcontext(&f->context, &fiber_home.context);
	FIBER_ENTER(f->fake_stack, NULL, NULL);
}

static void fiber_resume(struct fiber *f)
{
	FIBER_LEAVE(&fiber_home.fake_stack, f->stack, FIBER_STACK);
	swapcontext(&fiber_home.context, &f->context);
	FIBER_ENTER(fiber_home.fake_stack, NULL, NULL);
}

static void fiber_main(unsigned low, unsigned high)
{
	struct fiber *f = (struct fiber *)((uintptr_t)low | (uintptr_t)high << 32);

	FIBER_ENTER(NULL, &fiber_home.bottom, &fiber_home.size);
	f->script(f->data);
	f->done = true;
	for (;;)
		fiber_yield(f);
}

/* f: stays where it is until fiber_free(). */
static void fiber_make(struct fiber *f, void (*script)(void *data), void *data)
{
	*f = (struct fiber){.script = script, .data = data, .stack = malloc(FIBER_STACK)};
	getcontext(&f->context);
	f->context.uc_stack.ss_sp = f->stack;
	f->context.uc_stack.ss_size = FIBER_STACK;
	makecontext(&f->context, (void (*)(void))fiber_main, 2, (unsigned)(uintptr_t)f, (unsigned)((uintptr_t)f >> 32));
}

static void fiber_free(struct fiber *f)
{
	free(f->stack);
}
