// SPDX-License-Identifier: Apache-2.0
// A paid API. Each request makes two calls to Quipu: reserve before the work, and settle after it.
import { hash } from "node:crypto";
import { setTimeout } from "node:timers/promises";
import { serve } from "@hono/node-server";
import { type Context, Hono } from "hono";
import { HTTPException } from "hono/http-exception";
import createClient from "openapi-fetch";
import type { paths } from "./generated/quipu.d.ts";
import { estimateTokens, runOnce, storedResult } from "./work.ts";

const FREE = { allowance: "1", requestsPerMinute: 5, tokensPerDay: 10_000, jobs: 1 };
const PRO = { allowance: "500", requestsPerMinute: 6000, tokensPerDay: 1_000_000, jobs: 20 };
const CUSTOMERS = new Map([["key-ada", { name: "ada", plan: FREE }], ["key-bob", { name: "bob", plan: PRO }]]);
const price = (tokens: number) => `${tokens * 3}e-4`; // 0.0003 a token, without floating-point rounding

const urls = process.env.QUIPU_URLS ?? "http://localhost:8000,http://localhost:8001,http://localhost:8002";
const nodes = urls.split(",");
const quipu = createClient<paths>({ baseUrl: nodes[0], fetch: fetchFromAnyNode });

// Every call in this file is safe to resend, even if the first attempt took effect.
async function fetchFromAnyNode(request: Request): Promise<Response> {
  const { pathname, search } = new URL(request.url);
  const options = { method: request.method, headers: request.headers, body: (await request.text()) || null };
  for (let attempt = 0; attempt < 10; attempt++) {
    const node = nodes[0];
    try {
      const reply = await fetch(node + pathname + search, { ...options, signal: AbortSignal.timeout(5000) });
      const body = await reply.text();
      if (reply.status !== 424 && reply.status < 500) return new Response(body, reply);
    } catch (error) {
      console.warn(`${node}: ${error}`);
    }
    if (nodes[0] === node) nodes.push(nodes.shift()!);
    await setTimeout(100 * attempt);
  }
  fail(503, "Try again with the same Idempotency-Key");
}

function fail(status: HTTPException["status"], detail: string, headers = {}): never {
  throw new HTTPException(status, { res: Response.json({ detail }, { headers }) });
}

const customer = (c: Context) => CUSTOMERS.get(c.req.header("X-Api-Key") ?? "") ?? fail(401, "Unknown X-Api-Key");
const app = new Hono();

app.post("/summaries", async (c) => {
  const { name, plan } = customer(c);
  const key = c.req.header("Idempotency-Key");
  const text = await c.req.text();
  if (!key || !text.trim() || text.length > 10_000) fail(400, "Send an Idempotency-Key and 1 to 10,000 characters");
  const id = hash("sha256", `${name}\n${key}\n${text}`); // so that a paid key cannot buy other work
  const estimate = estimateTokens(text);
  const requests = { name: `rate:requests:${name}`, limit: plan.requestsPerMinute, window: "1m" };
  const tokens = { name: `rate:tokens:${name}`, limit: plan.tokensPerDay, window: "1d", cost: estimate };

  const hold = await quipu.POST("/v1/budgets/{name}/reserve", {
    params: { path: { name } },
    body: { id, amount: price(estimate), ttl_ms: 60_000, max_holds: plan.jobs, limits: [requests, tokens] },
  });
  const headers = Object.fromEntries([...hold.response.headers].filter(([h]) => /^(ratelimit|retry-after)/.test(h)));
  if (hold.error?.status === 402 || hold.error?.status === 429) fail(hold.error.status, hold.error.title, headers);
  if (!hold.data && hold.error?.state !== "settled") throw new Error(hold.error?.detail);

  // A request that is already settled gets the result that it paid for, and no more work.
  const result = hold.data ? await runOnce(id, text) : (storedResult(id) ?? fail(410, "The result is gone"));
  const amount = price(result.tokens);
  const meters = [{ name: `usage:${name}:cost`, amount }, { name: `usage:${name}:tokens`, amount: result.tokens }];
  const bill = await quipu.POST("/v1/budgets/{name}/settle", {
    params: { path: { name } },
    body: { id, amount, meters, limits: [{ ...tokens, cost: result.tokens - estimate }] },
  });
  if (!bill.data) throw new Error(bill.error?.detail);
  return result.summary === null ? fail(422, "The job failed and cost nothing", headers) : c.json(result, 200, headers);
});

app.get("/invoices/:month", async (c) => {
  const path = { name: `usage:${customer(c).name}:cost` };
  const month = c.req.param("month");
  const [, year, number] = /^(\d{4})-(\d\d)$/.exec(month) ?? fail(400, "Give the month as YYYY-MM");
  const query = { from: `${month}-01`, to: String(Date.UTC(Number(year), Number(number))) }; // Date's months start at 0
  const { data, error } = await quipu.GET("/v1/meters/{name}", { params: { path, query } });
  if (error?.status === 400) fail(400, "There is no invoice for that month");
  if (!data) throw new Error(error?.detail);
  return c.json({ month, total: data.total_string, final: data.complete });
});

// If-None-Match keeps a restart from undoing a change of plan.
for (const { name, plan } of CUSTOMERS.values()) {
  const { error } = await quipu.PUT("/v1/budgets/{name}", {
    params: { path: { name }, header: { "If-None-Match": "*" } },
    body: { allowance: plan.allowance, period: "month" },
  });
  if (error && error.status !== 412) throw new Error(error.detail);
}
serve({ fetch: app.fetch, hostname: "127.0.0.1", port: Number(process.env.PORT ?? 3000) });
