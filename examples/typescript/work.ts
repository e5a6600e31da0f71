// SPDX-License-Identifier: Apache-2.0
// Stands in for your product and your database. It makes no call to Quipu.
import { DatabaseSync } from "node:sqlite";
import { setTimeout } from "node:timers/promises";

type Result = { summary: string | null; tokens: number };

const running = new Map<string, Promise<Result>>();
const database = new DatabaseSync("results.db", { timeout: 5000 });
database.exec("CREATE TABLE IF NOT EXISTS results (id TEXT PRIMARY KEY, summary TEXT, tokens INTEGER)");

const countTokens = (text: string) => text.match(/\S+/g)?.length ?? 0;

// An upper bound, so that no cost exceeds its hold.
export const estimateTokens = (text: string) => 2 * countTokens(text);

async function summarize(text: string): Promise<Result> {
  await setTimeout(50);
  const summary = text.slice(0, text.indexOf(".") + 1);
  if (!summary) throw new Error("the text has no sentence");
  return { summary, tokens: countTokens(text) + countTokens(summary) };
}

export function storedResult(id: string): Result | undefined {
  return database.prepare("SELECT summary, tokens FROM results WHERE id = ?").get(id) as Result | undefined;
}

// The first stored result wins, so that every attempt settles the same amount.
async function runAndStore(id: string, text: string): Promise<Result> {
  const { summary, tokens } = await summarize(text).catch((error) => {
    console.warn(`job ${id} failed: ${error}`);
    return { summary: null, tokens: 0 };
  });
  database.prepare("INSERT OR IGNORE INTO results VALUES (?, ?, ?)").run(id, summary, tokens);
  return storedResult(id)!;
}

// Concurrent attempts share one hold, so they must also share one job.
export async function runOnce(id: string, text: string): Promise<Result> {
  const stored = storedResult(id);
  if (stored) return stored;
  if (!running.has(id)) running.set(id, runAndStore(id, text).finally(() => running.delete(id)));
  return running.get(id)!;
}
