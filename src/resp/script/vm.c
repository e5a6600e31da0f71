/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/script/vm.h"

#include "base/alloc_guard.h"

#include <pthread.h>
#include <setjmp.h>
#include <signal.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define RESERVE_BYTES (64u << 10)
#define COLLECT_STEP_BYTES_MIN (2u << 20)
#define STEP_WHOLE_CYCLE 0 /* for LUA_GCSETSTEPMUL */
#define SMALL_STEP_BYTES 16u
#define SMALL_BYTES_MAX 128u
#define SPARE_BYTES_MAX (256u << 10)
#define TICK_MS 20
#define TICK_SIGNAL SIGVTALRM

#ifndef sigev_notify_thread_id /* documented in sigevent(7), but missing from older glibc headers */
#define sigev_notify_thread_id _sigev_un._tid
#endif

struct allocation {
    struct allocation *previous, *next;
};

/* Small blocks that Lua has freed, for its next allocations. They stay on the ring, and count in vm.bytes. */
struct spare_blocks {
    struct spare_block *lists[SMALL_BYTES_MAX / SMALL_STEP_BYTES]; /* by size */
    size_t bytes;
};

struct spare_block {
    struct spare_block *next;
};

struct vm {
    lua_State *lua;
    void (*setup)(lua_State *lua, void *context);
    void *context;
    struct allocation allocations; /* the head of a ring */
    struct spare_blocks spare;
    size_t bytes;
    size_t bytes_low; /* the minimum since the run began or a collection was last requested */
    void *reserve;    /* freed when malloc fails, so that cjson can finish and release its own buffer */
    sigjmp_buf exit;
    volatile sig_atomic_t ticks_left, deferrals, outcome;
    atomic_int activity;
    atomic_uint ticks_used; /* by the current run */
};

static _Thread_local struct vm *volatile running;
/* Each thread that has run a script has a timer. It is always armed, which saves two system calls per run; an idle
 * thread gets no ticks. */
static _Thread_local timer_t timer;
static pthread_key_t timer_key; /* points to it once it exists */

void vm_abort(enum vm_outcome outcome)
{
    struct vm *vm = running;
    running = NULL;
    vm->outcome = (sig_atomic_t)outcome;
    siglongjmp(vm->exit, 1);
}

void vm_defer_aborts(void)
{
    running->deferrals++;
    atomic_signal_fence(memory_order_seq_cst);
}

void vm_allow_aborts(void)
{
    struct vm *vm = running;
    atomic_signal_fence(memory_order_seq_cst);
    if (--vm->deferrals == 0 && vm->outcome != VM_OK) vm_abort((enum vm_outcome)vm->outcome);
}

bool vm_abort_is_pending(void)
{
    return running->outcome != VM_OK;
}

static sig_atomic_t ticks_in(uint32_t ms)
{
    return (sig_atomic_t)((ms + TICK_MS - 1) / TICK_MS);
}

void vm_set_timeout(uint32_t timeout_ms)
{
    running->ticks_left = ticks_in(timeout_ms);
}

static void on_tick(int number)
{
    (void)number;
    struct vm *vm = running;
    if (!vm) return;
    vm_defer_aborts();
    atomic_fetch_add(&vm->ticks_used, 1);
    if (--vm->ticks_left < 0) vm->outcome = VM_TIMED_OUT;
    if (atomic_load(&vm->activity) == VM_DYING) vm->outcome = VM_KILLED;
    vm_allow_aborts();
}

static enum vm_activity stop_reading(struct vm *vm, enum vm_activity next)
{
    int before = VM_READING;
    atomic_compare_exchange_strong(&vm->activity, &before, (int)next);
    return (enum vm_activity)before;
}

enum vm_activity vm_kill(struct vm *vm)
{
    return stop_reading(vm, VM_DYING);
}

bool vm_is_busy(const struct vm *vm)
{
    return atomic_load(&vm->ticks_used) > 1; /* the first tick can come at once */
}

bool vm_begin_writes(void)
{
    if (stop_reading(running, VM_WRITING) != VM_DYING) return true;
    running->outcome = VM_KILLED;
    return false;
}

static void *resize(struct vm *vm, void *memory, size_t size)
{
    void *resized = memory ? mem_resize(memory, size) : mem_alloc(size);
    if (resized) return resized;
    vm->outcome = VM_OUT_OF_MEMORY;
    mem_free(vm->reserve);
    vm->reserve = NULL;
    resized = mem_resize(memory, size);
    if (!resized) vm_abort(VM_OUT_OF_MEMORY);
    return resized;
}

/* Lua 5.1 does a fixed amount of collection per allocation, however large, and has no emergency collection. So whenever
 * half of the remaining room is used up, this makes the collector finish a whole cycle at its next safe point, and at
 * every step for the rest of the run. Both calls only set a field, which is safe inside the allocator. */
static void pace_collector(struct vm *vm)
{
    if (vm->bytes < vm->bytes_low) vm->bytes_low = vm->bytes;
    const size_t growth = vm->bytes - vm->bytes_low;
    if (growth < COLLECT_STEP_BYTES_MIN || vm->bytes + growth < VM_BYTES_MAX) return;
    vm->bytes_low = vm->bytes;
    lua_gc(vm->lua, LUA_GCSETSTEPMUL, STEP_WHOLE_CYCLE);
    lua_gc(vm->lua, LUA_GCRESTART, 0);
}

/* Asks alloc_guard whenever the heap passes a multiple of a MiB. vm->bytes excludes the resized allocation. */
static bool may_grow(const struct vm *vm, size_t old_size, size_t size)
{
    const size_t step = 1u << 20;
    const size_t before = vm->bytes + (old_size > 0 ? sizeof(struct allocation) + old_size : 0);
    const size_t after = vm->bytes + sizeof(struct allocation) + size;
    return after / step <= before / step || alloc_guard_allows(size + step);
}

/* As lua_Alloc, with sizes from block_size. */
static void *reallocate(struct vm *vm, void *memory, size_t old_size, size_t size)
{
    if (size > VM_BYTES_MAX) vm_abort(VM_OUT_OF_MEMORY);
    vm_defer_aborts();
    struct allocation *a = memory ? (struct allocation *)memory - 1 : NULL;
    const struct allocation links = a ? *a : (struct allocation){ &vm->allocations, vm->allocations.next };
    if (a) vm->bytes -= sizeof *a + old_size;
    if (size == 0) {
        links.previous->next = links.next;
        links.next->previous = links.previous;
        mem_free(a);
        a = NULL;
    } else {
        if (!may_grow(vm, old_size, size)) vm->outcome = VM_OUT_OF_MEMORY;
        a = resize(vm, a, sizeof *a + size);
        *a = links;
        links.previous->next = links.next->previous = a;
        vm->bytes += sizeof *a + size;
        if (vm->bytes > VM_BYTES_MAX) vm->outcome = VM_OUT_OF_MEMORY;
    }
    pace_collector(vm);
    vm_allow_aborts();
    return a ? a + 1 : NULL;
}

static size_t block_size(size_t size)
{
    return size > SMALL_BYTES_MAX ? size : (size + SMALL_STEP_BYTES - 1) / SMALL_STEP_BYTES * SMALL_STEP_BYTES;
}

/* These two need not defer aborts: an abort discards the lists, and frees their blocks through the ring. */

static void *take_small(struct vm *vm, size_t size)
{
    struct spare_block **list = &vm->spare.lists[size / SMALL_STEP_BYTES - 1], *block = *list;
    if (!block) return reallocate(vm, NULL, 0, size);
    *list = block->next;
    vm->spare.bytes -= size;
    return block;
}

static void give_small(struct vm *vm, struct spare_block *block, size_t size)
{
    if (vm->spare.bytes >= SPARE_BYTES_MAX) {
        (void)reallocate(vm, block, size, 0);
        return;
    }
    struct spare_block **list = &vm->spare.lists[size / SMALL_STEP_BYTES - 1];
    block->next = *list;
    *list = block;
    vm->spare.bytes += size;
}

static void *allocate(void *context, void *memory, size_t old_size, size_t size)
{
    struct vm *vm = context;
    old_size = block_size(old_size);
    size = block_size(size);
    if (size == old_size) return memory;
    if (size > SMALL_BYTES_MAX || old_size > SMALL_BYTES_MAX) return reallocate(vm, memory, old_size, size);
    void *block = size > 0 ? take_small(vm, size) : NULL;
    if (block && memory) memcpy(block, memory, size < old_size ? size : old_size);
    if (memory) give_small(vm, memory, old_size);
    return block;
}

static void delete_timer(void *own)
{
    REQUIRE(timer_delete(*(timer_t *)own) == 0);
}

static void create_timer_key(void)
{
    REQUIRE(pthread_key_create(&timer_key, delete_timer) == 0);
}

static bool ensure_timer(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    REQUIRE(pthread_once(&once, create_timer_key) == 0);
    if (pthread_getspecific(timer_key)) return true;
    /* SA_NODEFER: the handler may not return, and must not leave the signal blocked. */
    const struct sigaction action = { .sa_handler = on_tick, .sa_flags = SA_RESTART | SA_NODEFER };
    sigset_t tick;
    REQUIRE(sigemptyset(&tick) == 0 && sigaddset(&tick, TICK_SIGNAL) == 0);
    REQUIRE(sigaction(TICK_SIGNAL, &action, NULL) == 0 && pthread_sigmask(SIG_UNBLOCK, &tick, NULL) == 0);
    struct sigevent event = { .sigev_notify = SIGEV_THREAD_ID, .sigev_signo = TICK_SIGNAL };
    event.sigev_notify_thread_id = (pid_t)syscall(SYS_gettid);
    if (timer_create(CLOCK_THREAD_CPUTIME_ID, &event, &timer) != 0) return false;
    const struct timespec period = { .tv_nsec = TICK_MS * 1000000L };
    REQUIRE(timer_settime(timer, 0, &(struct itimerspec){ period, period }, NULL) == 0);
    REQUIRE(pthread_setspecific(timer_key, &timer) == 0);
    return true;
}

struct vm *vm_new(void (*setup)(lua_State *lua, void *context), void *context)
{
    struct vm *vm = mem_alloc_zero(1, sizeof *vm);
    if (!vm) return NULL;
    vm->setup = setup;
    vm->context = context;
    vm->allocations.previous = vm->allocations.next = &vm->allocations;
    return vm;
}

void vm_reset(struct vm *vm)
{
    for (struct allocation *a = vm->allocations.next, *next; a != &vm->allocations; a = next) {
        next = a->next;
        mem_free(a);
    }
    vm->allocations.previous = vm->allocations.next = &vm->allocations;
    mem_free(vm->reserve);
    vm->reserve = NULL;
    vm->spare = (struct spare_blocks){ 0 };
    vm->bytes = 0;
    vm->lua = NULL;
}

void vm_free(struct vm *vm)
{
    vm_reset(vm);
    mem_free(vm);
}

size_t vm_bytes(const struct vm *vm)
{
    return vm->bytes;
}

enum vm_outcome vm_run(struct vm *vm, uint32_t timeout_ms, void (*body)(lua_State *lua, void *context))
{
    REQUIRE(!running);
    const volatile bool has_timer = ensure_timer();
    vm->ticks_left = ticks_in(timeout_ms);
    vm->bytes_low = vm->bytes;
    vm->deferrals = 0;
    vm->outcome = VM_OK;
    atomic_store_explicit(&vm->activity, VM_READING, memory_order_relaxed);
    if (sigsetjmp(vm->exit, 0) == 0) {
        running = vm;
        if (!has_timer) vm_abort(VM_OUT_OF_MEMORY);
        if (!vm->lua) {
            vm_defer_aborts();
            vm->reserve = resize(vm, NULL, RESERVE_BYTES);
            vm->lua = lua_newstate(allocate, vm);
            vm->setup(vm->lua, vm->context);
            vm_allow_aborts();
        }
        lua_gc(vm->lua, LUA_GCSETSTEPMUL, LUAI_GCMUL);
        lua_settop(vm->lua, 0);
        body(vm->lua, vm->context);
        running = NULL;
    }
    atomic_store_explicit(&vm->activity, VM_IDLE, memory_order_relaxed);
    atomic_store_explicit(&vm->ticks_used, 0, memory_order_relaxed);
    if (vm->outcome != VM_OK) vm_reset(vm);
    return (enum vm_outcome)vm->outcome;
}
