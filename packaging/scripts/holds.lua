-- SPDX-License-Identifier: Apache-2.0
-- Holds: reserve an amount on budgets, do the work, and settle its real cost. See docs/internals/BUDGETS.md.
-- New programs should use QUIPU.BUDGET. This script can share its budgets, unless they have had an allowance or an
-- expiring top-up; it then only ends or renews holds.
--
-- KEYS: the request's key, whose name is its id, and then three keys for each budget: NAME:spent, NAME:entries and
-- NAME:sums. `status` and `balance` take only the budgets' keys. Every step of one id names the same budgets, in the
-- same order. After a reservation, `renew`, `release` and `settle` may name only the first.
--
--   ARGV                            Reply
--   reserve AMOUNT TTL_MS CAP...    [held], [released], [settled] or [refused, the budget's number, its available]
--   renew TTL_MS                    [held], [released], [settled] or [expired]
--   release                         [released] or [settled]
--   settle COST                     [settled]
--   topup AMOUNT                    [credited]; a negative amount takes credit back
--   refund AMOUNT                   [refunded]; its id may be that of a settled request
--   status CAP...                   [spent, held, available] for each budget
--   balance CAP                     [spent, held, available, cap]; it never writes. An empty CAP is the latest one used
--
-- There is one CAP for each budget, and available = CAP + top-ups - spent - held, where spent = costs - refunds.
-- Amounts are below 10^15, and are rounded to 12 places. An id with other budgets or another amount fails with
-- IDREUSED. A hold expires by the clock of the node that checks it. The id of a top-up or refund is remembered as long
-- as its budget.
--
-- The keys and their rules are those of the built-in calls, which src/command/budget/balance.h in Quipu's source
-- describes. A script is not always atomic across nodes, so it adds two precautions:
--
--  * A retry repeats every write, whatever it finds, because a crash under 0.5.0 can keep part of a step.
--  * A settled hold counts until the node has its cost. Checking that takes a write, so `balance` assumes it.
--
-- The script of release 0.5.0 can share a budget with this one. It takes a refund for a top-up.

local RETENTION_MS = 24 * 3600 * 1000 -- of a request's key, after its last step or the end of its hold
local RETRY_MS = 5 * 60 * 1000 -- both precautions rely on the server's ids for this long; below --id-window-ms
local CACHE_MS_PER_ENTRY = 10 -- the sum of the holds also expires, in case it was built halfway through a merge
local PAGE = 100 -- entries that are read at once

local function fail(message, ...)
  error(redis.error_reply(string.format(message, ...)))
end

---- Decimals: three digits in base 10^12, of which the first has the sign and the last is the fraction.
---- Lua's numbers are exact for integers of that size.

local BASE = 1e12
local ZERO = {0, 0, 0}

local function add(a, b, sign)
  local sum, carry = {0, 0, 0}, 0
  for i = 3, 1, -1 do
    local digit = a[i] + (sign or 1) * b[i] + carry
    carry = i > 1 and math.floor(digit / BASE) or 0
    sum[i] = digit - carry * BASE
  end
  return sum
end

local function subtract(a, b)
  return add(a, b, -1)
end

local function is_negative(a)
  return a[1] < 0
end

local function format(a)
  if is_negative(a) then return '-' .. format(subtract(ZERO, a)) end
  local whole = string.format('%.0f%012.0f', a[1], a[2]):match('^0*(%d+)$')
  local fraction = string.format('%012.0f', a[3]):match('^(.-)0*$')
  return fraction == '' and whole or whole .. '.' .. fraction
end

-- Accepts an exponent and rounds half to even, as INCRBYFLOAT does. Returns nil unless the text is a number with at
-- most this many whole digits.
local function parse(text, whole_digits_max)
  if #text > 400 then return nil end
  local sign, whole, fraction, suffix = text:match('^([+-]?)(%d*)%.?(%d*)(.*)$')
  local exponent = suffix == '' and 0 or tonumber(suffix:match('^[eE]([+-]?%d%d?%d?)$') or '')
  local digits = whole .. fraction
  if digits == '' or not exponent then return nil end
  local kept = #whole + exponent + 12
  if kept < 0 then return ZERO end
  digits = digits .. string.rep('0', kept - #digits)
  local units, rest = digits:sub(1, kept):match('^0*(.*)$'), digits:sub(kept + 1)
  if #units > whole_digits_max + 12 then return nil end
  units = string.rep('0', 36 - #units) .. units
  local number = {tonumber(units:sub(1, 12)), tonumber(units:sub(13, 24)), tonumber(units:sub(25))}
  if rest:find('^[6-9]') or rest:find('^50*[1-9]') or (rest:find('^5') and number[3] % 2 == 1) then
    number = add(number, {0, 0, 1})
  end
  return sign == '-' and subtract(ZERO, number) or number
end

local function parse_stored(text, key)
  return parse(text, 24) or fail('ERR %s holds %q instead of an amount', key, text:sub(1, 40))
end

---- Budgets. An entry is named "AMOUNT ID", and its score is one of these:
----   infinite: a credit; positive: when the hold expires; 0: released; negative: minus the time of the settlement.
---- A credit is a top-up, or a refund, whose amount starts with a plus sign. NAME:sums has these fields:
----   version; cache: "VERSION ENTRIES TIME HOLDS CREDIT"; credits: "NUMBER CREDIT REFUNDS"; cap: the latest one;
----   "topup ID" and "refund ID": the amount.

local time = redis.call('TIME')
local now_ms = time[1] * 1000 + math.floor(time[2] / 1000)

local is_read_only = false

local function split_entry(budget, entry)
  local amount, id = entry:match('^(%S*) ?(.*)$')
  return parse_stored(amount, budget.entries), id
end

local function sum_holds(budget)
  local sum = ZERO
  for _, entry in ipairs(redis.call('ZRANGEBYSCORE', budget.entries, '-inf', '(inf')) do
    sum = add(sum, (split_entry(budget, entry)))
  end
  return sum
end

local function count_credit(budget, step, amount)
  budget.credits, budget.credit = budget.credits + 1, add(budget.credit, amount)
  if step == 'refund' then budget.refunds = add(budget.refunds, amount) end
  budget.has_new_credits = true
end

-- Also records their ids, which the script of release 0.5.0 does not. Equal amounts are adjacent, and parsed once.
local function sum_credits(budget)
  budget.credits, budget.credit, budget.refunds, budget.has_new_credits = 0, ZERO, ZERO, true
  local parsed, amount
  repeat
    local page = redis.call('ZRANGEBYSCORE', budget.entries, 'inf', 'inf', 'LIMIT', budget.credits, PAGE)
    for _, entry in ipairs(page) do
      local plus, text, id = entry:match('^(%+?)(%S*) ?(.*)$')
      local step = plus == '' and 'topup' or 'refund'
      if text ~= parsed then parsed, amount = text, parse_stored(text, budget.entries) end
      count_credit(budget, step, amount)
      if not is_read_only then redis.call('HSETNX', budget.sums, step .. ' ' .. id, text) end
    end
  until #page < PAGE
end

-- Only reads, so that a key of the wrong type fails the step before its first write.
local function open_budget(spent, entries, sums)
  local stored = redis.call('HMGET', sums, 'version', 'cache', 'credits', 'cap', 'terms')
  return {
    spent = spent, entries = entries, sums = sums,
    cost = parse_stored(redis.call('GET', spent) or '0', spent),
    count = redis.call('ZCARD', entries),
    version = tonumber(stored[1] or 0),
    cache = stored[2] or '',
    credit_cache = stored[3] or '0 0 0',
    cap = stored[4] or '0',
    has_terms = stored[5],
  }
end

-- Increments add up in a merge, but only one node's cache survives it. So concurrent changes invalidate the cache.
local function begin_change(budget)
  if not budget.has_changed then redis.call('HINCRBY', budget.sums, 'version', 1) end
  budget.has_changed = true
end

local function save_sums(budget)
  budget.version = redis.call('HINCRBY', budget.sums, 'version', 1)
  local credit = format(budget.credit)
  local fields = {'cache', string.format('%.0f %.0f %.0f %s %s', budget.version, budget.count, budget.summed_ms,
    format(budget.holds), credit)}
  if budget.has_new_credits then
    fields[3], fields[4] = 'credits', string.format('%.0f %s %s', budget.credits, credit, format(budget.refunds))
  end
  redis.call('HSET', budget.sums, unpack(fields))
end

-- The plus sign sorts before the digits and the minus sign.
local function has_refunds(budget)
  local first = redis.call('ZRANGEBYSCORE', budget.entries, 'inf', 'inf', 'LIMIT', 0, 1)[1]
  return first and first:find('^%+')
end

local function load_sums(budget)
  if budget.has_terms then fail('ERR %s has an allowance or an expiring top-up; use QUIPU.BUDGET', budget.sums) end
  local version, count, summed_ms, holds, cached_credit = budget.cache:match('^(%d+) (%d+) (%d+) (%S+) (%S+)$')
  local is_current = tonumber(version) == budget.version and tonumber(count) == budget.count
  budget.credits = redis.call('ZCOUNT', budget.entries, 'inf', 'inf')
  local holds_count = budget.count - budget.credits
  if is_current and math.abs(now_ms - summed_ms) < holds_count * CACHE_MS_PER_ENTRY then
    budget.summed_ms, budget.holds = tonumber(summed_ms), parse_stored(holds, budget.sums)
  else
    budget.summed_ms, budget.holds, budget.is_rebuilt = now_ms, sum_holds(budget), holds_count > 0
  end
  local credits, credit, refunds = budget.credit_cache:match('^(%d+) (%S+) (%S+)$')
  if tonumber(credits) == budget.credits and (credit == cached_credit or not is_current) then
    budget.credit, budget.refunds = parse_stored(credit, budget.sums), parse_stored(refunds, budget.sums)
  elseif is_read_only and is_current and not has_refunds(budget) then -- a reader could not save a new sum
    budget.credit, budget.refunds = parse_stored(cached_credit, budget.sums), ZERO
  else
    sum_credits(budget)
  end
end

-- Returns whether the entry is new.
local function add_entry(budget, entry, score)
  begin_change(budget)
  local added = redis.call('ZADD', budget.entries, 'GT', score, entry)
  budget.count = budget.count + added
  return added == 1
end

-- If the node has the id but lacks the entry, the cached sum may include it already.
local function add_credit(budget, step, amount, id)
  local is_known = redis.call('HSETNX', budget.sums, step .. ' ' .. id, format(amount)) == 0
  if not add_entry(budget, (step == 'refund' and '+' or '') .. format(amount) .. ' ' .. id, 'inf') then return end
  if is_known then sum_credits(budget) else count_credit(budget, step, amount) end
end

-- A granted hold can be settled without memory. Release 0.5.0 lacks FORCE, so it is sent only when needed.
local function increment_spent(budget, ...)
  local reply = redis.pcall('INCREX', budget.spent, ...)
  if not reply.err then return reply end
  if not reply.err:find('^OOM') then error(reply) end
  return redis.call('INCREX', budget.spent, 'FORCE', ...)
end

-- The increment of 0 lets is_charged look for the cost without knowing its amount.
local function charge(budget, id, cost)
  increment_spent(budget, 'BYFLOAT', format(cost), 'ID', id)
  increment_spent(budget, 'BYFLOAT', 0, 'ID', redis.sha1hex(id))
end

-- The server reports a replay before it checks the bound, which refuses a new increment.
local function is_charged(budget, id)
  return is_read_only or increment_spent(budget, 'BYFLOAT', 0, 'LBOUND', 'inf', 'ID', redis.sha1hex(id))[3] == 1
end

-- Changes nothing, but fails if the node has no room for a new id, or for the keys of a new request.
local function require_memory(budget, id)
  redis.call('INCREX', budget.spent, 'BYFLOAT', 0, 'LBOUND', 'inf', 'ID', redis.sha1hex(id))
end

-- Returns the available amount and the held one. It removes a page of the holds that have ended, and further pages
-- until `wanted` is available; without `wanted`, all.
local function sweep(budget, cap, wanted)
  local balance = subtract(add(cap, budget.credit), budget.cost)
  local skipped, ended_but_kept = 0, ZERO
  while true do
    local page = redis.call('ZRANGEBYSCORE', budget.entries, '-inf', now_ms, 'WITHSCORES', 'LIMIT', skipped, PAGE)
    local ended, sum = {}, ZERO
    for i = 1, #page, 2 do
      local amount, id = split_entry(budget, page[i])
      local settled_ms = -tonumber(page[i + 1])
      if settled_ms <= 0 or now_ms - settled_ms >= RETRY_MS or is_charged(budget, id) then
        ended[#ended + 1], sum = page[i], add(sum, amount)
      end
    end
    -- Removing one entry and adding another would leave their number as it is, and could hide a crash from the cache.
    if #ended > 1 and not is_read_only then
      begin_change(budget)
      redis.call('ZREM', budget.entries, unpack(ended))
      budget.holds, budget.count = subtract(budget.holds, sum), budget.count - #ended
      skipped = skipped + #page / 2 - #ended
    else
      ended_but_kept, skipped = add(ended_but_kept, sum), skipped + #page / 2
    end
    local held = subtract(budget.holds, ended_but_kept)
    local available = subtract(balance, held)
    if #page / 2 < PAGE or (wanted and not is_negative(subtract(available, wanted))) then return available, held end
  end
end

---- Requests. The key is a hash, and each step has its own field, so that a merge loses none:
----   reserve, topup: "BUDGETS AMOUNT"; settle: "BUDGETS COST TIME"; release: "BUDGETS". BUDGETS is a digest.
----   others: "BUDGETS KEYS", with the keys of a reservation's further budgets in JSON.

-- Appends the reservation's further budgets to `keys`, if the step has left them out.
local function open_request(keys, may_omit_others)
  local others = may_omit_others and #keys == 3 and redis.call('HGET', KEYS[1], 'others')
  for _, key in ipairs(others and cjson.decode(others:match(' (.*)$')) or {}) do keys[#keys + 1] = key end
  local request = {id = KEYS[1], budgets = redis.sha1hex(table.concat(keys, '\n')):sub(1, 8)}
  local fields = redis.call('HGETALL', request.id)
  for i = 1, #fields, 2 do
    local step, budgets, amount, at_ms = fields[i], fields[i + 1]:match('^(%S*) ?(%S*) ?(%S*)')
    if budgets ~= request.budgets then fail('IDREUSED %s was used with other budgets', request.id) end
    if step ~= 'others' and (step == 'topup') ~= (ARGV[1] == 'topup') then
      fail('IDREUSED %s was used to %s', request.id, step)
    end
    request[step] = {amount = amount, at_ms = tonumber(at_ms)}
  end
  request.entry = request.reserve and request.reserve.amount .. ' ' .. request.id
  request.outcome = request.settle and 'settled' or request.release and 'released'
  return request
end

local function check_same_amount(id, step, earlier, amount)
  if earlier and earlier ~= format(amount) then
    fail('IDREUSED %s was used to %s %s, not %s', id, step, earlier, format(amount))
  end
end

local function check_request(request, step, amount)
  check_same_amount(request.id, step, request[step] and request[step].amount, amount)
end

-- Returns whether the budget has seen this credit.
local function check_credit(budget, step, amount, id)
  local earlier = redis.call('HGET', budget.sums, step .. ' ' .. id)
  check_same_amount(id, step, earlier, amount)
  return earlier
end

-- A granted hold can end at --max-memory: a script that first renews a TTL runs until the reserve is full.
local function bypass_memory_limit(request)
  if request.reserve then redis.call('PEXPIRE', request.id, RETENTION_MS, 'GT') end
end

local function retain(request, ttl_ms)
  if redis.call('PTTL', request.id) < ttl_ms + RETENTION_MS then
    redis.call('PEXPIRE', request.id, ttl_ms + RETENTION_MS)
  end
end

local function record(request, step, ttl_ms, ...)
  redis.call('HSETNX', request.id, step, table.concat({request.budgets, ...}, ' '))
  retain(request, ttl_ms)
end

local function is_held(budget, entry)
  return entry and tonumber(redis.call('ZSCORE', budget.entries, entry) or 0) > now_ms
end

local function end_hold(request, budgets, score)
  if not request.entry then return end
  for _, budget in ipairs(budgets) do redis.call('ZADD', budget.entries, 'XX', score, request.entry) end
end

---- Arguments

local function read_amount(index, name, may_be_negative)
  local amount = parse(ARGV[index], 15)
  if not amount then fail('ERR the %s must be a decimal number below 10^15, not %q', name, ARGV[index]:sub(1, 40)) end
  if is_negative(amount) and not may_be_negative then fail('ERR the %s must not be negative: %s', name, ARGV[index]) end
  return amount
end

local function read_caps(first)
  local caps = {}
  for index = first, #ARGV do caps[#caps + 1] = read_amount(index, 'cap') end
  return caps
end

local function read_ttl_ms(index)
  local text = ARGV[index]
  if not text:find('^[1-9]%d*$') or #text > 12 then
    fail('ERR the TTL must be a whole number of milliseconds from 1 to 999999999999, not %q', text:sub(1, 40))
  end
  return tonumber(text)
end

---- Steps

local function reserve(budgets, request)
  local amount, ttl_ms, caps = read_amount(2, 'amount'), read_ttl_ms(3), read_caps(4)
  local entry = format(amount) .. ' ' .. request.id
  check_request(request, 'reserve', amount)
  if request.outcome then return {request.outcome} end
  if is_held(budgets[1], entry) then bypass_memory_limit(request) else require_memory(budgets[1], request.id) end
  for number, budget in ipairs(budgets) do
    load_sums(budget)
    if budget.cap ~= format(caps[number]) then redis.call('HSET', budget.sums, 'cap', format(caps[number])) end
    if not is_held(budget, entry) then
      local available = sweep(budget, caps[number], amount)
      if is_negative(subtract(available, amount)) then return {'refused', number, format(available)} end
    end
  end
  if #budgets > 1 then record(request, 'others', ttl_ms, cjson.encode({unpack(KEYS, 5)})) end
  record(request, 'reserve', ttl_ms, format(amount))
  for _, budget in ipairs(budgets) do
    if add_entry(budget, entry, now_ms + ttl_ms) then budget.holds = add(budget.holds, amount) end
  end
  return {'held'}
end

local function renew(budgets, request)
  local ttl_ms = read_ttl_ms(2)
  if request.outcome then return {request.outcome} end
  for _, budget in ipairs(budgets) do
    if not is_held(budget, request.entry) then return {'expired'} end
  end
  bypass_memory_limit(request)
  retain(request, ttl_ms)
  for _, budget in ipairs(budgets) do redis.call('ZADD', budget.entries, 'GT', now_ms + ttl_ms, request.entry) end
  return {'held'}
end

local function release(budgets, request)
  if request.settle then return {'settled'} end
  bypass_memory_limit(request)
  record(request, 'release', 0)
  end_hold(request, budgets, 0)
  return {'released'}
end

-- The work has been done, so its cost counts even if the hold was released, has expired or never reached this node.
local function settle(budgets, request)
  local cost = read_amount(2, 'cost')
  check_request(request, 'settle', cost)
  bypass_memory_limit(request)
  local settled_ms = request.settle and request.settle.at_ms or now_ms
  if now_ms - settled_ms < RETRY_MS then
    if not request.reserve then require_memory(budgets[1], request.id) end
    for _, budget in ipairs(budgets) do charge(budget, request.id, cost) end
  end
  record(request, 'settle', 0, format(cost), string.format('%.0f', settled_ms))
  end_hold(request, budgets, -settled_ms)
  return {'settled'}
end

-- An increment with an id would count twice after a partition, until the cluster corrects it. An entry never does.
local function topup(budgets, request)
  local amount = read_amount(2, 'amount', true)
  check_request(request, 'topup', amount)
  for _, budget in ipairs(budgets) do
    load_sums(budget)
    check_credit(budget, 'topup', amount, request.id)
  end
  record(request, 'topup', 0, format(amount))
  for _, budget in ipairs(budgets) do add_credit(budget, 'topup', amount, request.id) end
  return {'credited'}
end

-- The id may be that of a request, which limits the refund to its cost, or one of the refund's own.
local function refund(budgets)
  local amount, id = read_amount(2, 'amount'), KEYS[1]
  local steps = redis.pcall('HMGET', id, 'settle', 'reserve', 'release') -- an id of its own may name any key
  local cost = steps[1] and parse_stored(steps[1]:match('^%S* ?(%S*)'), id) or (steps[2] or steps[3]) and ZERO
  for number, budget in ipairs(budgets) do
    load_sums(budget)
    local spent = subtract(budget.cost, budget.refunds)
    local is_new = not check_credit(budget, 'refund', amount, id)
    if is_new and is_negative(subtract(spent, amount)) then
      fail('ERR cannot refund %s, since budget %d has spent only %s', format(amount), number, format(spent))
    elseif is_new and cost and is_negative(subtract(cost, amount)) then
      fail('ERR cannot refund %s, since the request with this id was charged %s', format(amount), format(cost))
    end
  end
  for _, budget in ipairs(budgets) do add_credit(budget, 'refund', amount, id) end
  return {'refunded'}
end

local function status_of(budget, cap)
  load_sums(budget)
  local available, held = sweep(budget, cap)
  return {format(subtract(budget.cost, budget.refunds)), format(held), format(available)}
end

local function status(budgets)
  local caps, rows = read_caps(2), {}
  is_read_only = not redis.acl_check_cmd('INCR', budgets[1].spent)
  for number, budget in ipairs(budgets) do rows[number] = status_of(budget, caps[number]) end
  return rows
end

local function balance(budgets)
  if #budgets > 1 then fail('ERR balance takes one budget, not %d', #budgets) end
  local cap = ARGV[2] == '' and parse_stored(budgets[1].cap, budgets[1].sums) or read_amount(2, 'cap')
  is_read_only = true
  local row = status_of(budgets[1], cap)
  row[4] = format(cap)
  return row
end

-- `request` says what the first key is: a `new` request, one that `follows` a reservation, or `only an id`.
local STEPS = {
  reserve = {run = reserve, usage = 'reserve AMOUNT TTL_MS CAP...', arguments = 2, has_caps = true, request = 'new'},
  renew = {run = renew, usage = 'renew TTL_MS', arguments = 1, request = 'follows'},
  release = {run = release, usage = 'release', arguments = 0, request = 'follows'},
  settle = {run = settle, usage = 'settle COST', arguments = 1, request = 'follows'},
  topup = {run = topup, usage = 'topup AMOUNT', arguments = 1, request = 'new'},
  refund = {run = refund, usage = 'refund AMOUNT', arguments = 1, request = 'only an id'},
  status = {run = status, usage = 'status CAP...', arguments = 0, has_caps = true},
  balance = {run = balance, usage = 'balance CAP', arguments = 1},
}

local function check_keys(first_budget)
  if #KEYS < first_budget + 2 or (#KEYS - first_budget + 1) % 3 ~= 0 then
    fail('ERR %s takes %sthree keys for each budget, not %d keys', ARGV[1],
      first_budget == 2 and "the request's key and " or '', #KEYS)
  end
  if first_budget == 2 and #KEYS[1] > 255 then fail("ERR the request's key has %d bytes, over 255", #KEYS[1]) end
  local seen = {}
  for _, key in ipairs(KEYS) do
    if seen[key] then fail('ERR the key %s is given twice', key) end
    seen[key] = true
  end
end

local step = STEPS[ARGV[1]]
  or fail('ERR the first argument must be reserve, renew, release, settle, topup, refund, status or balance')
local first_budget = step.request and 2 or 1
check_keys(first_budget)
local keys, budgets, request = {unpack(KEYS, first_budget)}, {}, nil
if #ARGV ~= 1 + step.arguments + (step.has_caps and #keys / 3 or 0) then
  fail('ERR the arguments must be: %s%s', step.usage, step.has_caps and ', with one cap for each budget' or '')
end
if step.request and step.request ~= 'only an id' then request = open_request(keys, step.request == 'follows') end
for i = 1, #keys, 3 do budgets[#budgets + 1] = open_budget(keys[i], keys[i + 1], keys[i + 2]) end
local reply = step.run(budgets, request)
for _, budget in ipairs(is_read_only and {} or budgets) do
  if budget.has_changed or budget.is_rebuilt or budget.has_new_credits then save_sums(budget) end
end
return reply
