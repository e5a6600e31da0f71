-- SPDX-License-Identifier: Apache-2.0
-- Holds: reserve an amount on budgets, do the work, and settle its real cost. See docs/guides/budgets.md.
--
-- KEYS: the request's key, whose name is its id, and then three keys for each budget: NAME:spent, NAME:entries and
-- NAME:sums. `status` takes only the budgets' keys. Every step of one id names the same budgets, in the same order.
--
--   ARGV                            Reply
--   reserve AMOUNT TTL_MS CAP...    [held], [released], [settled] or [refused, the budget's number, its available]
--   renew TTL_MS                    [held], [released], [settled] or [expired]
--   release                         [released] or [settled]
--   settle COST                     [settled]
--   topup AMOUNT                    [credited]; a negative amount takes credit back
--   status CAP...                   [spent, held, available] for each budget
--
-- There is one CAP for each budget, and available = CAP + top-ups - spent - held. Amounts are below 10^15, and are
-- rounded to 12 places. An id with other budgets or another amount fails with IDREUSED. A hold expires by the clock of
-- the node that checks it. The id of a top-up is remembered as long as its budget.
--
-- Two nodes can run steps at once, and a crash can keep only some writes of a step. These rules make that harmless:
--
--  (1) A hold or top-up is one member of the sorted set NAME:entries, so adding or ending it twice changes nothing.
--  (2) NAME:sums only caches their sums. It is rebuilt unless it matches the entries' number and version.
--  (3) A cost is an increment of NAME:spent with an id. A retry repeats every write, whatever it finds.
--  (4) A settled hold counts until the node has its cost.

local RETENTION_MS = 24 * 3600 * 1000 -- of a request's key, after its last step or the end of its hold
local RETRY_MS = 5 * 60 * 1000 -- rules (3) and (4) rely on the server's ids for this long; below --id-window-ms
local CACHE_MS_PER_ENTRY = 10 -- a cache also expires, in case it was built halfway through a merge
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
----   infinite: a top-up; positive: when the hold expires; 0: released; negative: minus the time of the settlement.

local time = redis.call('TIME')
local now_ms = time[1] * 1000 + math.floor(time[2] / 1000)

local function split_entry(budget, entry)
  local amount, id = entry:match('^(%S*) ?(.*)$')
  return parse_stored(amount, budget.entries), id
end

local function sum_entries(budget, min, max)
  local sum = ZERO
  for _, entry in ipairs(redis.call('ZRANGEBYSCORE', budget.entries, min, max)) do
    sum = add(sum, (split_entry(budget, entry)))
  end
  return sum
end

-- Only reads, so that a key of the wrong type fails the step before its first write.
local function open_budget(spent, entries, sums)
  local stored = redis.call('HMGET', sums, 'version', 'cache')
  return {
    spent = spent, entries = entries, sums = sums,
    cost = parse_stored(redis.call('GET', spent) or '0', spent),
    count = redis.call('ZCARD', entries),
    version = tonumber(stored[1] or 0),
    cache = stored[2] or '',
  }
end

-- Increments add up in a merge, but only one node's cache survives it. So concurrent changes invalidate the cache.
local function begin_change(budget)
  if not budget.has_changed then redis.call('HINCRBY', budget.sums, 'version', 1) end
  budget.has_changed = true
end

local function save_sums(budget)
  budget.version = redis.call('HINCRBY', budget.sums, 'version', 1)
  redis.call('HSET', budget.sums, 'cache', string.format('%.0f %.0f %.0f %s %s', budget.version, budget.count,
    budget.summed_ms, format(budget.holds), format(budget.credit)))
end

local function load_sums(budget)
  local version, count, summed_ms, holds, credit = budget.cache:match('^(%d+) (%d+) (%d+) (%S+) (%S+)$')
  if tonumber(version) == budget.version and tonumber(count) == budget.count
    and math.abs(now_ms - summed_ms) < budget.count * CACHE_MS_PER_ENTRY then
    budget.summed_ms = tonumber(summed_ms)
    budget.holds, budget.credit = parse_stored(holds, budget.sums), parse_stored(credit, budget.sums)
  else
    budget.summed_ms = now_ms
    budget.holds, budget.credit = sum_entries(budget, '-inf', '(inf'), sum_entries(budget, 'inf', 'inf')
    budget.is_rebuilt = budget.count > 0
  end
end

local function add_entry(budget, sum, amount, id, score)
  begin_change(budget)
  if redis.call('ZADD', budget.entries, 'GT', score, format(amount) .. ' ' .. id) == 0 then return end
  budget[sum], budget.count = add(budget[sum], amount), budget.count + 1
end

-- The increment of 0 lets is_charged look for the cost without knowing its amount.
local function charge(budget, id, cost)
  redis.call('INCREX', budget.spent, 'BYFLOAT', format(cost), 'ID', id)
  redis.call('INCREX', budget.spent, 'BYFLOAT', 0, 'ID', redis.sha1hex(id))
end

-- The server reports a replay before it checks the bound, which refuses a new increment.
local function is_charged(budget, id)
  return redis.call('INCREX', budget.spent, 'BYFLOAT', 0, 'LBOUND', 'inf', 'ID', redis.sha1hex(id))[3] == 1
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
    -- Removing one entry and adding another would leave their number as it is, and could hide a crash from rule (2).
    if #ended > 1 then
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

local function open_request()
  local request = {id = KEYS[1], budgets = redis.sha1hex(table.concat(KEYS, '\n', 2)):sub(1, 8)}
  local fields = redis.call('HGETALL', request.id)
  for i = 1, #fields, 2 do
    local step, budgets, amount, at_ms = fields[i], fields[i + 1]:match('^(%S*) ?(%S*) ?(%S*)')
    if budgets ~= request.budgets then fail('IDREUSED %s was used with other budgets', request.id) end
    if (step == 'topup') ~= (ARGV[1] == 'topup') then fail('IDREUSED %s was used to %s', request.id, step) end
    request[step] = {amount = amount, at_ms = tonumber(at_ms)}
  end
  request.entry = request.reserve and request.reserve.amount .. ' ' .. request.id
  request.outcome = request.settle and 'settled' or request.release and 'released'
  return request
end

local function check_same_amount(request, step, amount)
  if request[step] and request[step].amount ~= format(amount) then
    fail('IDREUSED %s was used to %s %s, not %s', request.id, step, request[step].amount, format(amount))
  end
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
  check_same_amount(request, 'reserve', amount)
  if request.outcome then return {request.outcome} end
  for number, budget in ipairs(budgets) do
    load_sums(budget)
    if not is_held(budget, format(amount) .. ' ' .. request.id) then
      local available = sweep(budget, caps[number], amount)
      if is_negative(subtract(available, amount)) then return {'refused', number, format(available)} end
    end
  end
  record(request, 'reserve', ttl_ms, format(amount))
  for _, budget in ipairs(budgets) do add_entry(budget, 'holds', amount, request.id, now_ms + ttl_ms) end
  return {'held'}
end

local function renew(budgets, request)
  local ttl_ms = read_ttl_ms(2)
  if request.outcome then return {request.outcome} end
  for _, budget in ipairs(budgets) do
    if not is_held(budget, request.entry) then return {'expired'} end
  end
  retain(request, ttl_ms)
  for _, budget in ipairs(budgets) do redis.call('ZADD', budget.entries, 'GT', now_ms + ttl_ms, request.entry) end
  return {'held'}
end

local function release(budgets, request)
  if request.settle then return {'settled'} end
  record(request, 'release', 0)
  end_hold(request, budgets, 0)
  return {'released'}
end

-- The work has been done, so its cost counts even if the hold was released, has expired or never reached this node.
local function settle(budgets, request)
  local cost = read_amount(2, 'cost')
  check_same_amount(request, 'settle', cost)
  local settled_ms = request.settle and request.settle.at_ms or now_ms
  if now_ms - settled_ms < RETRY_MS then
    for _, budget in ipairs(budgets) do charge(budget, request.id, cost) end
  end
  record(request, 'settle', 0, format(cost), string.format('%.0f', settled_ms))
  end_hold(request, budgets, -settled_ms)
  return {'settled'}
end

-- An increment with an id would count twice after a partition, until the cluster corrects it. An entry never does.
local function topup(budgets, request)
  local amount = read_amount(2, 'amount', true)
  check_same_amount(request, 'topup', amount)
  for _, budget in ipairs(budgets) do load_sums(budget) end
  record(request, 'topup', 0, format(amount))
  for _, budget in ipairs(budgets) do add_entry(budget, 'credit', amount, request.id, 'inf') end
  return {'credited'}
end

local function status(budgets)
  local caps, rows = read_caps(2), {}
  for number, budget in ipairs(budgets) do
    load_sums(budget)
    local available, held = sweep(budget, caps[number])
    rows[number] = {format(budget.cost), format(held), format(available)}
  end
  return rows
end

local STEPS = {
  reserve = {run = reserve, usage = 'reserve AMOUNT TTL_MS CAP...', arguments = 2, has_caps = true},
  renew = {run = renew, usage = 'renew TTL_MS', arguments = 1},
  release = {run = release, usage = 'release', arguments = 0},
  settle = {run = settle, usage = 'settle COST', arguments = 1},
  topup = {run = topup, usage = 'topup AMOUNT', arguments = 1},
  status = {run = status, usage = 'status CAP...', arguments = 0, has_caps = true},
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

local step = STEPS[ARGV[1]] or fail('ERR the first argument must be reserve, renew, release, settle, topup or status')
local first_budget = step.run == status and 1 or 2
check_keys(first_budget)
local budgets = {}
for i = first_budget, #KEYS, 3 do budgets[#budgets + 1] = open_budget(KEYS[i], KEYS[i + 1], KEYS[i + 2]) end
if #ARGV ~= 1 + step.arguments + (step.has_caps and #budgets or 0) then
  fail('ERR the arguments must be: %s%s', step.usage, step.has_caps and ', with one cap for each budget' or '')
end
local reply = step.run(budgets, first_budget == 2 and open_request())
for _, budget in ipairs(budgets) do
  if budget.has_changed or budget.is_rebuilt then save_sums(budget) end
end
return reply
