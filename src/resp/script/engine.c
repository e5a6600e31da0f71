/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/script/engine.h"

#include "base/alloc.h"
#include "command/atomic.h"
#include "command/memory.h"
#include "resp/claims.h"
#include "resp/consistency.h"
#include "resp/locking.h"
#include "resp/script/convert.h"
#include "resp/script/guards.h"
#include "resp/script/missing.h"
#include "resp/script/run.h"
#include "resp/script/sandbox.h"
#include "resp/shared.h"

#define IDLE_STATE_BYTES_MAX (16u << 20) /* a larger state is discarded after the run */
#define IDLE_BUFFER_BYTES_MAX (64u << 10)

/* A userdata in the Lua registry, under the script's ID. */
struct compiled {
    int function; /* registry reference */
    struct shebang shebang;
    struct script_analysis analysis;
};

enum lookup { LOOKUP_FAILED, LOOKUP_MISSING, LOOKUP_COMPILED, LOOKUP_FENCED, LOOKUP_BLOCKED };

struct engine {
    struct engine *next;
    const struct service *service; /* identifies the worker */
    struct vm *vm;
    unsigned flushes;           /* of the cache, when the state was last used */
    int globals, error_handler; /* registry references */
    /* The current run. */
    struct script_run run;
    const struct bytes *source;
    struct buffer cached_source;
    enum lookup lookup;
};

/* --- Under vm_run --- */

/* Turns any error value into the text of the reply, while the failing line is still on the call stack. */
static int describe_error(lua_State *lua)
{
    struct script_run *run = lua_touserdata(lua, lua_upvalueindex(1));
    const bool is_counted = lua_istable(lua, 1) && convert_is_counted(lua);
    if (!lua_istable(lua, 1)) {
        lua_getglobal(lua, "tostring");
        lua_insert(lua, 1);
        lua_call(lua, 1, 1);
        lua_pushfstring(lua, "ERR %s", lua_tostring(lua, 1));
    } else if (!stack_push_field(lua, "err", LUA_TSTRING)) {
        lua_pushliteral(lua, "ERR unknown error");
    }
    lua_Debug frame;
    for (int level = 1; lua_getstack(lua, level, &frame) && lua_getinfo(lua, "Sl", &frame); level++) {
        if (frame.currentline < 0) continue;
        lua_pushliteral(lua, " script: ");
        lua_pushlstring(lua, run->id.hex, sizeof run->id.hex);
        lua_pushfstring(lua, ", on %s:%d.", frame.source, frame.currentline);
        lua_concat(lua, 4);
        break;
    }
    run->is_error_counted = is_counted;
    return 1;
}

static void setup_state(lua_State *lua, void *context)
{
    struct engine *e = context;
    sandbox_open(lua);
    guards_install(lua, &e->run.random);
    script_api_install(lua, &e->run);
    missing_install(lua, &e->run);
    sandbox_seal(lua);
    e->globals = luaL_ref(lua, LUA_REGISTRYINDEX);
    lua_pushlightuserdata(lua, &e->run);
    lua_pushcclosure(lua, describe_error, 1);
    e->error_handler = luaL_ref(lua, LUA_REGISTRYINDEX);
}

static void fail(struct engine *e, const char *text)
{
    vm_defer_aborts();
    convert_put_error(&e->run.session->reply, &e->service->resp->stats, text, e->run.is_error_counted);
    vm_allow_aborts();
}

/* NULL after an error reply. */
static const struct compiled *compile(lua_State *lua, struct engine *e, struct bytes source)
{
    struct compiled *script = lua_newuserdata(lua, sizeof *script);
    vm_defer_aborts();
    const bool is_valid = shebang_parse(source, &e->run.session->reply, &script->shebang);
    vm_allow_aborts();
    if (!is_valid) return NULL;
    const struct bytes code = source.len > 0
                                  ? bytes_of(source.ptr + script->shebang.len, source.len - script->shebang.len)
                                  : bytes_of_text("");
    if (!sandbox_compile(lua, code, "@user_script")) {
        fail(e, lua_pushfstring(lua, "ERR Error compiling script (new function): %s", lua_tostring(lua, -1)));
        return NULL;
    }
    script->function = luaL_ref(lua, LUA_REGISTRYINDEX);
    script->analysis = script_analyze(code);
    lua_pushlstring(lua, e->run.id.hex, sizeof e->run.id.hex);
    lua_insert(lua, -2);
    lua_rawset(lua, LUA_REGISTRYINDEX);
    vm_defer_aborts();
    if (e->source && script_cache_put(&e->service->resp->scripting.cache, &e->run.id, source, false) == ERR_NOMEM)
        vm_abort(VM_OUT_OF_MEMORY);
    vm_allow_aborts();
    return script;
}

static const struct compiled *find_or_compile(lua_State *lua, struct engine *e)
{
    lua_pushlstring(lua, e->run.id.hex, sizeof e->run.id.hex);
    lua_rawget(lua, LUA_REGISTRYINDEX);
    const struct compiled *script = lua_touserdata(lua, -1);
    if (script) return script;
    if (e->source) return compile(lua, e, *e->source);
    vm_defer_aborts();
    const bool is_cached = script_cache_get(&e->service->resp->scripting.cache, &e->run.id, &e->cached_source);
    vm_allow_aborts();
    if (e->cached_source.failed) vm_abort(VM_OUT_OF_MEMORY);
    if (is_cached) return compile(lua, e, buffer_view(&e->cached_source));
    e->lookup = LOOKUP_MISSING;
    return NULL;
}

static void set_array(lua_State *lua, const char *name, const struct request *q, uint32_t first, uint32_t end)
{
    lua_createtable(lua, (int)(end - first), 0);
    for (uint32_t i = first; i < end; i++) {
        stack_push_bytes(lua, request_arg(q, i));
        lua_rawseti(lua, -2, (int)(i - first + 1));
    }
    lua_setfield(lua, -2, name);
}

/* False if the script has to wait for its keys. */
static bool begin_run(struct script_run *run, const struct compiled *script)
{
    struct resp_session *s = run->session;
    run->shebang = script->shebang;
    run->analysis = script->analysis;
    run->version = 2;
    run->has_memory = false;
    run->budget = (struct script_budget){ 0 };
    run->is_read_only = script->shebang.no_writes || run->request->command->flags & COMMAND_READONLY;
    vm_defer_aborts();
    random_init(&run->random, random_u64(s->service->random));
    const lock_set keys =
        script->analysis.is_confined ? request_key_locks(s, run->request, run->request->command) : LOCKS_ALL;
    const bool is_in_transaction = s->context.is_atomic;
    if (!is_in_transaction) REQUIRE(command_atomic_begin(&s->context, keys, NULL, NULL) == ERR_OK);
    const bool runs = is_in_transaction || !claims_defer_request(s, run->request, run->request->command);
    vm_set_timeout(s->service->resp->scripting.timeout_ms); /* waiting for the locks used CPU time */
    vm_allow_aborts();
    return runs;
}

static void compile_and_call(lua_State *lua, void *context)
{
    struct engine *e = context;
    const struct request *q = e->run.request;
    const struct compiled *script = find_or_compile(lua, e);
    if (script) e->lookup = LOOKUP_COMPILED;
    if (!script || !q) return;
    if (q->command->flags & COMMAND_READONLY && script->shebang.len > 0 && !script->shebang.no_writes) {
        fail(e, "ERR Can not execute a script with write flag using *_ro command.");
        return;
    }
    const struct key_range keys = request_keys(q, q->command);
    lua_rawgeti(lua, LUA_REGISTRYINDEX, e->globals);
    set_array(lua, "KEYS", q, keys.first, keys.end);
    set_array(lua, "ARGV", q, keys.end, q->argc);
    lua_rawgeti(lua, LUA_REGISTRYINDEX, e->error_handler);
    lua_rawgeti(lua, LUA_REGISTRYINDEX, script->function);
    if (!begin_run(&e->run, script)) return;
    const int status = lua_pcall(lua, 0, 1, -2);
    if (status == 0)
        convert_to_reply(lua, &e->run.session->reply, &e->service->resp->stats, e->run.version);
    else
        fail(e, status == LUA_ERRRUN ? lua_tostring(lua, -1) : "ERR script failed while handling an error");
}

/* --- Around vm_run --- */

static struct engine *engine_of(const struct service *service)
{
    struct scripting *scripting = &service->resp->scripting;
    struct engine *e = scripting->engines;
    while (e && e->service != service) e = e->next;
    if (e) return e;
    e = mem_alloc_zero(1, sizeof *e);
    if (e) e->vm = vm_new(setup_state, e);
    if (!e || !e->vm) {
        mem_free(e);
        return NULL;
    }
    e->service = service;
    while (!atomic_compare_exchange_weak(&scripting->engines, &e->next, e)) {
    }
    return e;
}

static void release_buffers(struct engine *e)
{
    buffer_release(&e->cached_source);
    buffer_release(&e->run.arguments);
    buffer_release(&e->run.spans);
    buffer_release(&e->run.reply);
}

static void report_abort(const struct script_run *run, enum vm_outcome outcome)
{
    struct resp_session *s = run->session;
    const char *writes = run->has_written ? "; its writes so far remain" : "";
    if (outcome == VM_KILLED)
        reply_error(&s->reply, "ERR Script killed by user with SCRIPT KILL...");
    else if (outcome == VM_TIMED_OUT)
        reply_errorf(&s->reply, "ERR script exceeded the time limit of %u ms (--script-timeout-ms)%s",
                     s->service->resp->scripting.timeout_ms, writes);
    else if (outcome == VM_OUT_OF_MEMORY)
        reply_errorf(&s->reply, "ERR script exceeded the memory limit of %u MiB%s%s", VM_BYTES_MAX >> 20,
                     command_is_capped(&s->context) ? " or the free address space (ulimit -v)" : "", writes);
    else
        reply_errorf(&s->reply, "ERR script reply exceeds %u MiB or %u levels of nesting%s",
                     SCRIPT_REPLY_BYTES_MAX >> 20, SCRIPT_REPLY_DEPTH_MAX, writes);
    const struct bytes id = bytes_of(run->id.hex, sizeof run->id.hex);
    command_audit(&s->context, AUDIT_SCRIPT_ABORTED, &id, 1);
}

/* q is NULL to compile only. */
static enum lookup enter(struct resp_session *s, const struct request *q, const struct script_id *id,
                         const struct bytes *source)
{
    const struct scripting *scripting = &s->service->resp->scripting;
    struct engine *e = engine_of(s->service);
    if (!e) {
        reply_error(&s->reply, "ERR cannot start the script engine: out of memory or timers (ulimit -i)");
        return LOOKUP_FAILED;
    }
    const unsigned flushes = scripting->cache.flushes;
    if (e->flushes != flushes) vm_reset(e->vm);
    e->flushes = flushes;
    e->source = source;
    e->lookup = LOOKUP_FAILED;
    e->run.session = s;
    e->run.request = q;
    e->run.id = *id;
    e->run.has_written = e->run.was_fenced = e->run.is_blocked = e->run.is_error_counted = false;
    const size_t reply_start = s->reply.out->len;
    const enum vm_outcome outcome = vm_run(e->vm, scripting->timeout_ms, compile_and_call);
    if (outcome != VM_OK) {
        s->reply.out->len = reply_start;
        if (!e->run.is_blocked) report_abort(&e->run, outcome);
        e->lookup = e->run.is_blocked ? LOOKUP_BLOCKED : LOOKUP_FAILED;
    }
    if (e->run.was_fenced) e->lookup = LOOKUP_FENCED;
    if (vm_bytes(e->vm) > IDLE_STATE_BYTES_MAX) vm_reset(e->vm);
    if (outcome != VM_OK || e->cached_source.ptr || e->run.arguments.cap + e->run.reply.cap > IDLE_BUFFER_BYTES_MAX)
        release_buffers(e);
    return e->lookup;
}

bool engine_compile(struct resp_session *s, const struct script_id *id, struct bytes source)
{
    return enter(s, NULL, id, &source) == LOOKUP_COMPILED;
}

bool engine_run(struct resp_session *s, const struct request *q, const struct script_id *id, const struct bytes *source)
{
    const bool is_in_transaction = s->context.is_atomic;
    const uint32_t db = s->context.db;
    const size_t reply_start = s->reply.out->len;
    const enum lookup lookup = enter(s, q, id, source);
    s->context.db = db; /* SELECT lasts until the script ends */
    if (!is_in_transaction) command_atomic_end(&s->context);
    if (lookup == LOOKUP_FENCED && consistency_retries_fenced(s)) s->reply.out->len = reply_start;
    if (lookup == LOOKUP_BLOCKED) consistency_repeat_later(s);
    if (!is_in_transaction && !s->pause.repeats) command_drop_pages(&s->context);
    return lookup != LOOKUP_MISSING;
}

enum err scripting_kill(struct scripting *scripting)
{
    enum err err = ERR_NOT_FOUND;
    for (struct engine *e = scripting->engines; e; e = e->next) {
        const enum vm_activity activity = vm_kill(e->vm);
        if (activity != VM_IDLE && err != ERR_OK) err = activity == VM_WRITING ? ERR_LOCKED : ERR_OK;
    }
    return err;
}

bool scripting_is_busy(const struct scripting *scripting, const void *worker)
{
    const struct engine *e = scripting->engines;
    while (e && e->service->worker != worker) e = e->next;
    return e && vm_is_busy(e->vm);
}

void scripting_release(struct scripting *scripting)
{
    for (struct engine *e = scripting->engines, *next; e; e = next) {
        next = e->next;
        vm_free(e->vm);
        release_buffers(e);
        mem_free(e);
    }
    script_cache_flush(&scripting->cache);
}
