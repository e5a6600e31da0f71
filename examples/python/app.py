# SPDX-License-Identifier: Apache-2.0
"""A paid API. Each request makes two calls to Quipu: reserve before the work, and settle after it."""
import asyncio
import logging
import os
from collections import deque, namedtuple
from datetime import date, timedelta
from decimal import Decimal
from hashlib import sha256
from typing import Any

import httpx
import uvicorn
from fastapi import FastAPI, HTTPException, Request
from fastapi.responses import JSONResponse

from generated.quipu import (BudgetAllowanceRequest, BudgetLimit, BudgetMeter, BudgetPeriod, BudgetReserveRequest,
                             BudgetSettleRequest, Usage)
from work import estimate_tokens, run_once, stored_result

Plan = namedtuple("Plan", "allowance requests_per_minute tokens_per_day jobs")
FREE = Plan(allowance="1", requests_per_minute=5, tokens_per_day=10_000, jobs=1)
PRO = Plan(allowance="500", requests_per_minute=6000, tokens_per_day=1_000_000, jobs=20)
CUSTOMERS = {"key-ada": ("ada", FREE), "key-bob": ("bob", PRO)}
TOKEN_PRICE = Decimal("0.0003")

nodes = deque(os.getenv("QUIPU_URLS", "http://localhost:8000,http://localhost:8001,http://localhost:8002").split(","))
client = httpx.AsyncClient(timeout=5)
app = FastAPI()


async def quipu(method: str, path: str, expected: tuple[int, ...] = (), **options: Any) -> httpx.Response:
    """Every call in this file is safe to resend, even if the first attempt took effect."""
    for attempt in range(10):
        node = nodes[0]
        try:
            reply = await client.request(method, node + path, **options)
            if reply.is_success or reply.status_code in expected:
                return reply
            if reply.status_code != 424 and reply.status_code < 500:
                raise RuntimeError(reply.text)
        except httpx.TransportError as error:
            logging.warning("%s: %r", node, error)
        if nodes[0] == node:
            nodes.rotate(-1)
        await asyncio.sleep(0.1 * attempt)
    raise HTTPException(503, "Try again with the same Idempotency-Key")


def customer(request: Request) -> tuple[str, Plan]:
    if found := CUSTOMERS.get(request.headers.get("X-Api-Key", "")):
        return found
    raise HTTPException(401, "Unknown X-Api-Key")


@app.post("/summaries")
async def create_summary(request: Request) -> JSONResponse:
    name, plan = customer(request)
    key = request.headers.get("Idempotency-Key")
    text = (await request.body()).decode(errors="replace")
    if not key or not text.strip() or len(text) > 10_000:
        raise HTTPException(400, "Send an Idempotency-Key and 1 to 10,000 characters")
    job = sha256(f"{name}\n{key}\n{text}".encode()).hexdigest()  # so that a paid key cannot buy other work
    estimate = estimate_tokens(text)
    requests = BudgetLimit(name=f"rate:requests:{name}", limit=plan.requests_per_minute, window="1m")
    tokens = BudgetLimit(name=f"rate:tokens:{name}", limit=plan.tokens_per_day, window="1d", cost=estimate)

    reserve = BudgetReserveRequest(id=job, amount=str(estimate * TOKEN_PRICE), ttl_ms=60_000, max_holds=plan.jobs,
                                   limits=[requests, tokens])
    hold = await quipu("POST", f"/v1/budgets/{name}/reserve", expected=(402, 409, 429), json=reserve.to_dict())
    headers = {h: value for h, value in hold.headers.items() if h.startswith(("ratelimit", "retry-after"))}
    if hold.status_code in (402, 429):
        raise HTTPException(hold.status_code, hold.json()["title"], headers)
    if hold.json().get("state") not in ("held", "settled"):
        raise RuntimeError(hold.text)

    # A request that is already settled gets the result that it paid for, and no more work.
    result = await run_once(job, text) if hold.is_success else stored_result(job)
    if result is None:
        raise HTTPException(410, "The result is gone")
    amount = str(result.tokens * TOKEN_PRICE)
    tokens.cost = result.tokens - estimate
    meters = [BudgetMeter(name=f"usage:{name}:cost", amount=amount),
              BudgetMeter(name=f"usage:{name}:tokens", amount=result.tokens)]
    settle = BudgetSettleRequest(id=job, amount=amount, meters=meters, limits=[tokens])
    await quipu("POST", f"/v1/budgets/{name}/settle", json=settle.to_dict())
    if result.summary is None:
        raise HTTPException(422, "The job failed and cost nothing", headers)
    return JSONResponse(result._asdict(), headers=headers)


@app.get("/invoices/{month}")
async def get_invoice(request: Request, month: str) -> JSONResponse:
    name, _ = customer(request)
    try:
        start = date.fromisoformat(f"{month}-01")
        end = (start + timedelta(days=31)).replace(day=1)
    except (ValueError, OverflowError):
        raise HTTPException(400, "Give the month as YYYY-MM")
    reply = await quipu("GET", f"/v1/meters/usage:{name}:cost?from={start}&to={end}", expected=(400,))
    if reply.status_code == 400:
        raise HTTPException(400, "There is no invoice for that month")
    usage = Usage.from_dict(reply.json())
    return JSONResponse({"month": month, "total": usage.total_string, "final": usage.complete})


async def main() -> None:
    # If-None-Match keeps a restart from undoing a change of plan.
    for name, plan in CUSTOMERS.values():
        body = BudgetAllowanceRequest(allowance=plan.allowance, period=BudgetPeriod.MONTH)
        await quipu("PUT", f"/v1/budgets/{name}", expected=(412,), json=body.to_dict(), headers={"If-None-Match": "*"})
    await uvicorn.Server(uvicorn.Config(app, port=int(os.getenv("PORT", 3000)))).serve()


if __name__ == "__main__":
    asyncio.run(main())
